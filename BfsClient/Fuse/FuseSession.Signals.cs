using BfsCore.FileProtocol;

namespace BfsClient.Fuse;

// Signals for programs that wait for a reply.
internal sealed partial class FuseSession
{
    private bool _isSignalPollArmed;

    /// <summary>
    /// Over io_uring the kernel does not tell of a signal that comes before the request has arrived
    /// (fuse_uring_prepare_send), and word of a later one may overtake the request.
    /// </summary>
    private bool _missesSignals;

    /// <summary>Whether a thread that waits for a reply has got a signal.</summary>
    public Func<uint, bool> IsSignalled { get; init; } = _ => false;

    /// <summary>
    /// A signal for somebody who waits. Programs do not expect calls on files to end for a timer or a child's end, so
    /// only one that is being killed is heeded: then nobody is left to be told the result. The kernel tells of signals
    /// once only, so these requests are looked at from time to time. A wait for a lock ends by itself at a signal. It
    /// is abandoned only if it is still there at the next look, as when the replicas do not answer.
    /// </summary>
    private void Interrupt(ref FuseReader reader)
    {
        FuseInterruptIn interrupt = reader.Take<FuseInterruptIn>();
        if (!reader.Ok || !_active.TryGetValue(interrupt.Unique, out FuseRequest? request))
        {
            return;
        }
        request.Signalled = true;
        AbandonSignalled(isOverdue: false);
    }

    private void AbandonSignalled(bool isOverdue)
    {
        bool waiting = false;
        FuseRequest[] signalled = [.. _active.Values.Where(r => r is { Signalled: true, Abandoned: false })];
        foreach (FuseRequest request in signalled)
        {
            if (!(isOverdue && request.EndsWithSignal) && !_isKilled(request.Caller.Pid))
            {
                waiting = true;
                continue;
            }
            request.Abandoned = true;
            SendHeader(request, Errno.EINTR);
            // What was not sent to the replicas yet ends now.
            _files.Interrupt(request);
        }
        if (waiting)
        {
            ArmSignalPoll();
        }
    }

    private void ArmSignalPoll()
    {
        if (!_isSignalPollArmed)
        {
            _isSignalPollArmed = true;
            _later(PollSignals);
        }
    }

    private void PollSignals()
    {
        _isSignalPollArmed = false;
        foreach (FuseRequest request in _active.Values.Where(r => r.MayBeSignalled))
        {
            request.MayBeSignalled = false;
            request.Signalled |= IsSignalled(request.Caller.Pid);
        }
        AbandonSignalled(isOverdue: true);
    }
}
