using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Signals for programs that wait for a reply.
internal sealed partial class FuseSession
{
    private bool _isSignalPollArmed;

    /// <summary>
    /// Over io_uring the kernel sends no INTERRUPT for a signal that precedes the request's arrival
    /// (fuse_uring_prepare_send), and a later INTERRUPT may overtake the request.
    /// </summary>
    private bool _missesSignals;

    /// <summary>Whether a thread that waits for a reply has got a signal.</summary>
    public Func<uint, bool> IsSignalled { get; init; } = _ => false;

    /// <summary>
    /// A waiting caller got a signal. Programs do not expect a timer or SIGCHLD to interrupt file calls, so a request
    /// is abandoned only if its caller is being killed. The kernel reports only the first signal, so these requests are
    /// polled. A wait for a lock ends by itself at a signal; it is abandoned only if it is still there at the next
    /// poll, as when the replicas do not answer.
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
            // Cancels operations that were not sent yet.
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
