using BfsCore.Model;
using BfsCore.Storage;
using BfsCore.Storage.Log;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// A replica's write-ahead log, rotated between two files that hold one generation each (<see cref="VoteLogPart"/>). An
/// appended record is in the page cache and survives a process crash; <see cref="Sync(bool)"/> makes it durable. Linux
/// only.
/// </summary>
public sealed class VoteLogFile : IVoteLog, IDisposable
{
    /// <summary>
    /// Preallocated for each of the two files: enough to continue voting when others have filled the disk.
    /// </summary>
    public const long ReserveBytes = 24L << 20;

    /// <summary>More than the log grows between two checkpoints, except during bulk writes.</summary>
    private const long ShortLogBytes = 16L << 20;

    /// <summary>The most that each file retains while the replica is idle.</summary>
    public const long UsualBytes = 96L << 20;

    /// <summary>
    /// <see cref="KeptBytes"/> on a disk with free space: enough for bulk writes, because truncating blocks the
    /// replica, for 0.1 s on a file system that discards.
    /// </summary>
    internal const long MaxRetainedBytes = 256L << 20;

    private readonly IStorageSystem _system;
    private readonly string _directory;
    private readonly VoteLogPart[] _parts = new VoteLogPart[2];
    private readonly GroupCommit _commit;
    private Guid _boot;
    private int _current;
    private int _previous;

    // The new generation, while appends go to both.
    private VoteLogPart? _rotatingInto;
    private IOException? _rotationFailure;

    // The latest generation whose initial records are known to be durable.
    private ulong _syncedGeneration;
    private volatile VoteLogPart? _toSync;
    private bool _syncHasFailed;

    private VoteLogFile(IStorageSystem system, string directory) =>
        (_system, _directory, _boot, _commit) = (system, directory, system.BootId, new(system, TrySyncRequested));

    public long Bytes => _parts[_current].Bytes;

    /// <summary>
    /// With <see cref="Durability.Memory"/> a long log rotates without a sync: it holds only the last seconds, which a
    /// power failure may lose.
    /// </summary>
    public Durability Durability { get; set; } = Durability.Disk;

    /// <summary>
    /// The size that a file retains when it is reused. It should exceed a generation of bulk writes: freeing and
    /// reallocating blocks costs a third of a replica's system time. Lowered when the disk is nearly full.
    /// </summary>
    public long KeptBytes { get; set; } = MaxRetainedBytes;

    /// <summary>The size of both files beyond their reserve; negative if the reserve could not be allocated.</summary>
    public long ExcessBytes => _parts[0].Length + _parts[1].Length - (2 * ReserveBytes);

    /// <summary>False on a copy-on-write file system, where the reserve can be written only once.</summary>
    internal bool IsWrittenInPlace => _parts.All(part => part.IsWrittenInPlace);

    /// <summary>No record was found: the log is new, or it was lost.</summary>
    public bool IsEmpty { get; private set; }

    /// <summary>The system has booted since the log was last written, whether after a clean stop or not.</summary>
    internal bool IsOfEarlierBoot { get; private set; }

    /// <summary>The previous process stopped in the middle of a rotation.</summary>
    internal bool WasRotating { get; private set; }

    /// <summary>
    /// The log's tail may be lost: the system rebooted after an unclean stop, or the log is torn or unreadable.
    /// </summary>
    public bool MayHaveLostItsEnd { get; private set; }

    /// <summary>The disk has damaged the log, so it may lack records that were synced.</summary>
    internal bool HasLostRecords { get; private set; }

    /// <summary>The file that holds the log, and the other one.</summary>
    internal (VoteLogPart Current, VoteLogPart Spare) Parts => (_parts[_current], _parts[1 - _current]);

    bool IVoteLog.IsShortOfSpace => KeptBytes <= ReserveBytes;

    /// <summary>Called on the sync thread when <see cref="Synced"/> has changed.</summary>
    public Action? SyncEnded { get => _commit.Ended; set => _commit.Ended = value; }

    /// <summary>
    /// Called on the sync thread when a sync fails. Unsynced records are lost, even if a retry seems to succeed.
    /// </summary>
    public Action<IOException>? SyncFailed { get; set; }

    public long Synced => _commit.Synced;

    /// <summary>How long the requested syncs took.</summary>
    internal LatencyHistogram SyncLatency => _commit.Latency;

    /// <summary>Opens or creates the files in a directory.</summary>
    /// <exception cref="StateFileException">They cannot be opened or created.</exception>
    public static VoteLogFile Open(string directory) => Open(SystemStorage.Instance, directory);

    internal static VoteLogFile Open(IStorageSystem system, string directory)
    {
        var log = new VoteLogFile(system, directory);
        try
        {
            for (int i = 0; i < 2; i++)
            {
                log._parts[i] = VoteLogPart.Open(system, PathOf(directory, i), ReserveBytes);
            }
            system.SyncDirectory(directory);
            log.FindEnd();
            return log;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            log.Dispose();
            throw new StateFileException($"cannot open the vote log in {directory}: {e.Message}", e);
        }
    }

    /// <summary>
    /// Runs a step of a replica's start. If the disk is too full for it, frees the log's spare file and runs it again.
    /// </summary>
    /// <param name="step">Must leave the log closed if it fails.</param>
    internal static T WithSpareSpace<T>(IStorageSystem system, string directory, Func<T> step)
    {
        try
        {
            return step();
        }
        catch (IOException e) when (DurableFile.IsDiskFull(e) && system.Exists(PathOf(directory, 1)))
        {
            using VoteLogFile log = Open(system, directory);
            if (!log.TryFreeSpare())
            {
                throw;
            }
        }
        return step();
    }

    /// <summary>Makes room in a full log file. Otherwise the replica would exit again at its first vote.</summary>
    internal void MakeRoomForStart()
    {
        VoteLogPart current = _parts[_current];
        if (!current.TryMakeRoom() && TryFreeSpare())
        {
            _ = current.TryMakeRoom();
        }
    }

    /// <summary>Preallocates what the files lack of their reserve, if the disk has space.</summary>
    internal void KeepReserve() => Array.ForEach(_parts, part => part.TryGrow(ReserveBytes));

    /// <summary>Truncates the file of the previous generation, unless that may still be needed.</summary>
    internal bool TryFreeSpare()
    {
        (VoteLogPart current, VoteLogPart spare) = Parts;
        // Keep the spare file if it has a later generation, which is then torn, or the generation just before, which
        // VoteLogRepair may need.
        bool isNeeded = _rotatingInto is not null || _current != _previous || HasLostRecords || current.IsTorn
            || (spare.Header.Generation > 0 && spare.Header.Generation + 1 >= current.Generation);
        if (isNeeded || spare.IsSmallest)
        {
            return false;
        }
        if (current.Generation != Volatile.Read(ref _syncedGeneration))
        {
            SyncAsFound();
        }
        spare.Invalidate();
        spare.Begin(generation: 0);
        spare.Truncate(0);
        spare.Sync();
        return true;
    }

    private static string PathOf(string directory, int part) => Path.Combine(directory, $"votes.{part}");

    private void FindEnd()
    {
        _current = _parts[1].Generation > _parts[0].Generation ? 1 : 0;
        _parts[_current].FindEnd();
        HasLostRecords = _parts[_current].HasLostRecords(_boot) || _parts[1 - _current].IsDamaged;
        bool torn = _parts[_current].IsTorn;
        if (torn && _parts[1 - _current].Generation > 0)
        {
            // The previous generation still holds this one's initial records.
            _current = 1 - _current;
            _parts[_current].FindEnd();
        }
        VoteLogPart current = _parts[_current];
        IsEmpty = current.Bytes == 0;
        IsOfEarlierBoot = current.Header.Boot != _boot;
        WasRotating = torn || _parts.Any(p => p.Header.IsOverwritten);
        MayHaveLostItsEnd = torn || _parts.Any(p => p.IsDamaged) || current.Header.MayLackItsEnd(_boot);
        _previous = _current;
        if (current.Generation == 0)
        {
            current.Begin(NextGeneration());
            current.MakeValid(_boot);
        }
    }

    /// <summary>
    /// The number seeds the checksums, so it must differ from that of an interrupted rotation. Such a rotation leaves
    /// records but no header, hence the random step.
    /// </summary>
    internal ulong NextGeneration() =>
        Math.Max(_parts[0].Generation, _parts[1].Generation) + 1 + _system.NextRandom();

    /// <summary>
    /// Whether a power failure may have cut the tail of the log in a directory (<see cref="MayHaveLostItsEnd"/>). Reads
    /// only the headers.
    /// </summary>
    /// <exception cref="IOException">It cannot be read.</exception>
    public static bool MayLackItsEnd(string directory) => MayLackItsEnd(SystemStorage.Instance, directory);

    internal static bool MayLackItsEnd(IStorageSystem system, string directory)
    {
        VoteLogHeader last = default;
        for (int i = 0; i < 2; i++)
        {
            string path = PathOf(directory, i);
            if (system.Exists(path))
            {
                using IStorageFile file = system.Open(path, OpenMode.Read);
                VoteLogHeader header = VoteLogHeader.Read(file);
                if (header.Generation > last.Generation)
                {
                    last = header;
                }
            }
        }
        return last.MayLackItsEnd(system.BootId);
    }

    /// <summary>
    /// Whether <see cref="Begin"/> can rotate without blocking on a sync. The file that it overwrites is the only
    /// durable copy of the current generation's initial records until that generation is synced.
    /// </summary>
    public bool MayBegin => Durability == Durability.Memory
        || _parts[_current].Generation == Volatile.Read(ref _syncedGeneration);

    public Span<byte> Reserve(int bytes)
    {
        try
        {
            return _parts[_current].Reserve(bytes);
        }
        catch (IOException e) when (DurableFile.IsDiskFull(e) && _parts.Any(part => part.Length < ReserveBytes))
        {
            // A start has spent part of the reserve. After a rotation, the rest may be in the spare file.
            if (!TryFreeSpare())
            {
                throw;
            }
        }
        return _parts[_current].Reserve(bytes);
    }

    public void Append()
    {
        ReadOnlySpan<byte> record = _parts[_current].Append();
        if (_rotatingInto is { } beside)
        {
            try
            {
                record.CopyTo(beside.Reserve(record.Length));
                _ = beside.Append();
            }
            catch (IOException e)
            {
                // The valid generation has the record. The rotation fails and must be retried.
                (_rotatingInto, _rotationFailure) = (null, e);
            }
        }
    }

    public void Begin()
    {
        BfsAssert.That(_rotatingInto == null);
        _previous = _current;
        VoteLogPart old = _parts[_current];
        bool isRecent = Durability == Durability.Memory && old.Bytes >= ShortLogBytes;
        if (old.Generation != Volatile.Read(ref _syncedGeneration) && !isRecent)
        {
            old.Sync();
            _syncedGeneration = old.Generation;
        }
        VoteLogPart part = _parts[1 - _current];
        part.Invalidate();
        part.Begin(NextGeneration());
        part.Truncate(KeptBytes);
        _current = 1 - _current;
    }

    /// <summary>Truncates the space that only bulk writes need; called when the replica is idle.</summary>
    internal void TruncateIdle()
    {
        foreach (VoteLogPart part in _parts)
        {
            part.Truncate(UsualBytes);
        }
    }

    public void KeepBoth()
    {
        (_rotatingInto, _rotationFailure) = (_parts[_current], null);
        _current = _previous;
    }

    public void Switch()
    {
        BfsAssert.That(_rotatingInto != null || _rotationFailure != null);
        _rotatingInto = null;
        if (_rotationFailure is { } failure)
        {
            _rotationFailure = null;
            throw failure;
        }
        _parts[1 - _current].MakeValid(_boot);
        // If the new file is lost or damaged, the old one must not pass for the whole log.
        MarkEndAsLost(_parts[_current]);
        _previous = _current = 1 - _current;
        if (Durability == Durability.Disk)
        {
            // The next rotation requires this generation to be durable.
            _ = RequestSync();
        }
    }

    public void Abandon()
    {
        (_rotatingInto, _rotationFailure) = (null, null);
        _current = _previous;
    }

    /// <summary>Stamps the log with the current boot, after it has been replayed.</summary>
    public void Adopt()
    {
        _parts[_current].Adopt(_boot);
        if (_parts[1 - _current].Header.Generation > _parts[_current].Generation)
        {
            // That generation is torn, which the next start would mistake for another power failure.
            _parts[1 - _current].Invalidate();
        }
    }

    public long RequestSync()
    {
        // On a full copy-on-write file system, each block can be written only once.
        if (KeptBytes > ReserveBytes)
        {
            _parts[_current].ZeroAhead();
        }
        _toSync = _parts[_current];
        return _commit.Request();
    }

    /// <summary>Syncs what has been appended so far on a pool thread, while appends continue.</summary>
    /// <returns>A task that fails with an <see cref="IOException"/> if the sync fails.</returns>
    public Task SyncBehind()
    {
        VoteLogPart part = _parts[_current];
        ulong generation = part.Generation;
        return Task.Run(() =>
        {
            try
            {
                part.Sync();
            }
            catch (IOException)
            {
                MarkTailAsLost();
                throw;
            }
            Volatile.Write(ref _syncedGeneration, generation);
        });
    }

    private bool TrySyncRequested()
    {
        if (_syncHasFailed)
        {
            return false;
        }
        VoteLogPart part = _toSync!;
        ulong generation = part.Generation;
        try
        {
            part.Sync();
        }
        catch (IOException failure)
        {
            _syncHasFailed = true;
            MarkTailAsLost();
            SyncFailed?.Invoke(failure);
            return false;
        }
        Volatile.Write(ref _syncedGeneration, generation);
        return true;
    }

    /// <summary>Makes everything durable, on the calling thread.</summary>
    /// <param name="clean">Marks a clean stop: nothing will be appended afterwards.</param>
    /// <exception cref="StateFileException">The sync failed.</exception>
    public void Sync(bool clean = false)
    {
        VoteLogPart part = _parts[_current];
        try
        {
            part.Sync();
            _syncedGeneration = part.Generation;
            if (clean)
            {
                part.MarkClean();
                part.Sync();
            }
        }
        catch (IOException e)
        {
            MarkTailAsLost();
            throw new StateFileException($"cannot sync the vote log in {_directory}: {e.Message}", e);
        }
    }

    /// <summary>
    /// Syncs the log during startup. <see cref="Begin"/> still syncs again, for what startup writes afterwards.
    /// </summary>
    private void SyncAsFound()
    {
        Sync();
        _syncedGeneration = 0;
    }

    /// <summary>
    /// A sync failed. The kernel marks the pages clean anyway and reports the error only once, so the next start must
    /// treat the log as after a power failure.
    /// </summary>
    internal void MarkTailAsLost()
    {
        _boot = Guid.Empty;
        Array.ForEach(_parts, MarkEndAsLost);
    }

    private static void MarkEndAsLost(VoteLogPart part)
    {
        try
        {
            part.Adopt(Guid.Empty);
        }
        catch (IOException)
        {
            // The file system rejects all writes, and will have been remounted when it accepts them again.
        }
    }

    public void Read(LogRecordHandler handler) => _parts[_current].Read((_, record) => handler(record));

    public void Dispose()
    {
        _commit.Dispose();
        foreach (VoteLogPart? part in _parts)
        {
            part?.Dispose();
        }
    }
}
