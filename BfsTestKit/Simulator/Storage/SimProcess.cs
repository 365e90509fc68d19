using BfsCore.Storage;

namespace BfsSim.Storage;

/// <summary>Unwinds a simulated process that is killed between two operations on its disk.</summary>
internal sealed class ProcessKilledException : Exception;

/// <summary>
/// The operating system as one process sees it. Background work runs later in virtual time, on the simulation's only
/// thread; if the process dies first, the work stops at a random point.
/// </summary>
/// <param name="slowestSyncMicros">The longest round of a worker; with 0 it runs at once.</param>
internal sealed class SimProcess(SimFileSystem disk, EventQueue events, SimRandom random, long slowestSyncMicros)
    : IStorageSystem
{
    private const long UsualJobMicros = 5_000;
    private const long LongestJobMicros = 300_000;

    private readonly List<Job> _jobs = [];

    /// <summary>A sync covers no later change than this one.</summary>
    private long _syncHorizon = long.MaxValue;

    /// <summary>Disk changes left before the process is killed; null for no limit.</summary>
    public int? ChangesLeft { get; set; }

    /// <summary>False once the process has been stopped, though <see cref="End"/> was not called yet.</summary>
    public Func<bool> IsScheduled { get; init; } = () => true;

    /// <inheritdoc cref="SimOptions.EvictionsPerMille"/>
    public int EvictionsPerMille { get; init; }

    public bool IsRunning => ChangesLeft is not < 0 && IsScheduled();

    public Guid BootId => disk.BootId;

    public long NowMillis => events.NowMicros / 1000;

    public uint NextRandom() => (uint)random.NextUInt64();

    /// <summary>Which of 64 pages are in the page cache. Even what was just read may be gone.</summary>
    public ulong DrawResident() => random.PerMille(EvictionsPerMille) ? random.NextUInt64() : ulong.MaxValue;

    public bool Exists(string path) => disk.Find(Path.GetFileName(path)) is not null;

    public IStorageFile Open(string path, OpenMode mode)
    {
        bool creates = mode is OpenMode.Create or OpenMode.CreatePrivate;
        if (mode != OpenMode.UpdatePrivate && creates == Exists(path))
        {
            throw new IOException(creates ? $"{path} exists" : $"{path} does not exist");
        }
        return OpenSparse(path);
    }

    public ISparseFile OpenSparse(string path)
    {
        string name = Path.GetFileName(path);
        if (!Exists(path))
        {
            BeforeChange();
            disk.Link(name, new SimFile(disk));
        }
        return new SimFileHandle(this, disk.Find(name)!);
    }

    public void ReadAside(string path, long offset, Span<byte> bytes, bool caches)
    {
        using IStorageFile file = Open(path, OpenMode.Read);
        file.ReadExactly(offset, bytes);
    }

    public bool PrepareForOverwriting(string path) => true;

    public void Rename(string from, string to)
    {
        BeforeChange();
        disk.Link(Path.GetFileName(to), disk.Find(Path.GetFileName(from)));
        disk.Link(Path.GetFileName(from), null);
    }

    public void Delete(string path)
    {
        if (Exists(path))
        {
            BeforeChange();
            disk.Link(Path.GetFileName(path), null);
        }
    }

    public void CreateDirectory(string path)
    {
        // There is only one.
    }

    public void SyncDirectory(string path)
    {
        BeforeChange();
        disk.SyncNames();
    }

    public void Sync(SimFile file)
    {
        BeforeChange();
        disk.Sync(file, _syncHorizon);
    }

    public IBackgroundJob Start(Action work, Action<IBackgroundJob>? ended = null)
    {
        var job = new Job(this, work, ended);
        _jobs.Add(job);
        Later(random.Below(slowestSyncMicros + (random.PerMille(200) ? LongestJobMicros : UsualJobMicros)), job.Wait);
        return job;
    }

    public void After(long millis, Action action) => Later(millis * 1000, action);

    public IBackgroundWorker StartWorker(string name, Action round) => new Worker(this, round);

    /// <exception cref="ProcessKilledException">The process does not get so far.</exception>
    public void BeforeChange()
    {
        if (--ChangesLeft < 0)
        {
            throw new ProcessKilledException();
        }
    }

    /// <summary>Kills the process in the middle of its background work. From now on it can only read.</summary>
    public void End()
    {
        foreach (Job job in _jobs.ToArray())
        {
            if (ChangesLeft is not < 0)
            {
                Interrupt(job.Wait, random.Below(1 << random.Between(1, 6)));
            }
        }
        _jobs.Clear();
        ChangesLeft = -1;
    }

    /// <summary>Kills the process if an action exceeds a number of disk changes.</summary>
    /// <returns>Whether it was killed.</returns>
    public bool Interrupt(Action action, int changes)
    {
        ChangesLeft = changes;
        try
        {
            action();
            ChangesLeft = null;
            return false;
        }
        catch (ProcessKilledException)
        {
            _jobs.Clear();
            return true;
        }
    }

    /// <summary>Does something after a delay, unless the process has ended by then.</summary>
    public void Later(long micros, Action action) => events.After(micros, () =>
    {
        if (IsRunning)
        {
            action();
        }
    });

    private void AfterSyncDelay(Action action)
    {
        if (slowestSyncMicros == 0)
        {
            action();
        }
        else
        {
            Later(random.Below(slowestSyncMicros), action);
        }
    }

    private long Stamp => disk.Stamp;

    private sealed class Job(SimProcess process, Action work, Action<IBackgroundJob>? ended) : IBackgroundJob
    {
        public void Wait()
        {
            if (process.ChangesLeft is not < 0 && process._jobs.Remove(this))
            {
                work();
                ended?.Invoke(this);
            }
        }

        public void ThrowIfFailed()
        {
            // An exception has ended the simulation already.
        }
    }

    /// <summary>A round syncs only what was written when it was last woken, though it runs later.</summary>
    private sealed class Worker(SimProcess process, Action round) : IBackgroundWorker
    {
        private long? _wokenAt;
        private bool _isDisposed;

        public void Wake()
        {
            bool isIdle = _wokenAt is null;
            _wokenAt = process.Stamp;
            if (isIdle)
            {
                process.AfterSyncDelay(Run);
            }
        }

        public void Dispose() => _isDisposed = true;

        private void Run()
        {
            if (!_isDisposed)
            {
                (process._syncHorizon, _wokenAt) = (_wokenAt!.Value, null);
                round();
                process._syncHorizon = long.MaxValue;
            }
        }
    }
}
