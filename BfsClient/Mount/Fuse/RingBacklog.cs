using System.ComponentModel;
using System.Diagnostics;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The calls that found all entries of a <see cref="RingQueue"/> busy. The kernel gives them no new entry, only one
/// whose request was just answered (fuse_uring_do_register, fuse_uring_commit_fetch). If no replies come because all
/// requests wait for locks, this class makes calls that get one.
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

    /// <summary>An entry has got no request after its reply.</summary>
    public void NoteEmpty() => DueMillis = long.MaxValue;

    /// <summary>On the queue's thread: the calls are made on its processor.</summary>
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
            // By another process: a relay that is killed while it waits for itself would never end.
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
