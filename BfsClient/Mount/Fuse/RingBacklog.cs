using System.ComponentModel;
using System.Diagnostics;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The calls that found all entries of a <see cref="RingQueue"/> busy. The kernel never gives them a newly registered
/// entry, only one whose request was just answered (fuse_uring_do_register, fuse_uring_commit_fetch). If all requests
/// wait for locks, none is answered. So this class makes statfs calls, whose replies free entries for the backlog.
/// </summary>
internal sealed class RingBacklog(string mountPoint) : IDisposable
{
    private const long IntervalMillis = 200;
    private const int CallsAtATime = 64;

    private Process? _caller;

    public bool IsPossible => DueMillis != long.MaxValue;

    /// <summary>When <see cref="PullIfDue"/> has something to do, as <see cref="Environment.TickCount64"/>.</summary>
    public long DueMillis { get; private set; } = long.MaxValue;

    public void NotePossible() => DueMillis = Math.Min(DueMillis, Environment.TickCount64 + IntervalMillis);

    /// <summary>An entry got no new request after its reply, so the backlog is empty.</summary>
    public void NoteEmpty() => DueMillis = long.MaxValue;

    /// <summary>Must run on the queue's thread, so that the calls are made on its processor.</summary>
    public void PullIfDue(long nowMillis)
    {
        if (nowMillis < DueMillis)
        {
            return;
        }
        DueMillis = nowMillis + IntervalMillis;
        // The previous process may have joined the backlog itself.
        Dispose();
        try
        {
            // Another process makes the calls: a relay that is killed while it waits for itself would never exit.
            _caller = Process.Start(new ProcessStartInfo("stat",
                ["-f", "-c", "", .. Enumerable.Repeat(mountPoint, CallsAtATime)])
            { RedirectStandardOutput = true, RedirectStandardError = true });
        }
        catch (Win32Exception)
        {
            // Retried later; meanwhile any call of a program has the same effect.
        }
    }

    public void Dispose()
    {
        _caller?.Kill();
        _caller?.Dispose();
        _caller = null;
    }
}
