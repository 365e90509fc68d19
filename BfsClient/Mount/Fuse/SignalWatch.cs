using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Ends the requests of programs that get a signal while they wait for a reply.</summary>
/// <param name="isKilled">Whether a thread is about to die of a signal.</param>
/// <param name="isSignalled">Whether a thread has got a signal.</param>
/// <param name="later">Runs an action after about a second.</param>
internal sealed class SignalWatch(FileOperations files, RequestTable requests, Func<uint, bool> isKilled,
    Func<uint, bool> isSignalled, Action<Action> later)
{
    private bool _isSignalPollArmed;

    /// <summary>
    /// Over io_uring the kernel sends no INTERRUPT for a signal that precedes the request's arrival
    /// (fuse_uring_prepare_send), and a later INTERRUPT may overtake the request.
    /// </summary>
    public bool MissesSignals { get; set; }

    public void NoteArrival(FuseRequest request)
    {
        request.MayBeSignalled = MissesSignals;
        if (MissesSignals)
        {
            ArmSignalPoll();
        }
    }

    /// <summary>
    /// Handles an INTERRUPT. Programs do not expect a timer or SIGCHLD to interrupt file calls, so a request is
    /// abandoned only if its caller is being killed. The kernel reports only the first signal, so such callers are
    /// polled. A wait for a lock ends by itself at a signal; it is abandoned only if it is still pending at the next
    /// poll, as when the replicas do not answer.
    /// </summary>
    public void Interrupt(ref FuseReader reader)
    {
        FuseInterruptIn interrupt = reader.Take<FuseInterruptIn>();
        if (!reader.Ok || requests.Find(interrupt.Unique) is not { } request)
        {
            return;
        }
        request.Signalled = true;
        AbandonSignalled(isOverdue: false);
    }

    private void AbandonSignalled(bool isOverdue)
    {
        bool waiting = false;
        FuseRequest[] signalled = [.. requests.All.Where(r => r is { Signalled: true, Abandoned: false })];
        foreach (FuseRequest request in signalled)
        {
            if (!(isOverdue && request.EndsWithSignal) && !isKilled(request.Caller.Pid))
            {
                waiting = true;
                continue;
            }
            requests.Abandon(request, Errno.EINTR);
            // Cancels operations that were not sent yet.
            files.Interrupt(request);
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
            later(PollSignals);
        }
    }

    private void PollSignals()
    {
        _isSignalPollArmed = false;
        foreach (FuseRequest request in requests.All.Where(r => r.MayBeSignalled))
        {
            request.MayBeSignalled = false;
            request.Signalled |= isSignalled(request.Caller.Pid);
        }
        AbandonSignalled(isOverdue: true);
    }
}
