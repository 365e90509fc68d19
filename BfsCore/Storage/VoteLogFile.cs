namespace BfsCore.Hosting.Storage;

/// <summary>
/// The vote log in two files that take turns, one generation in each (<see cref="VoteLogPart"/>): what was appended is
/// the system's, and outlives the process. <see cref="Sync(bool)"/> brings it to the disk. Linux only.
/// </summary>
public sealed partial class VoteLogFile : IVoteLog, IDisposable
{
    /// <summary>
    /// What each of the two files takes of the disk in any case: enough to go on voting when others have filled it.
    /// </summary>
    public const long ReserveBytes = 24L << 20;

    /// <summary>More than the batches between two checkpoints have, unless files are being written.</summary>
    private const long SmallBytes = 16L << 20;

    /// <summary>What a file keeps at most once there is nothing to do.</summary>
    public const long UsualBytes = 96L << 20;

    /// <summary>
    /// What <see cref="KeptBytes"/> is on a disk with room: all that large writes need, as the replica waits while
    /// blocks are given back, a tenth of a second where the file system tells the disk of it.
    /// </summary>
    internal const long BusyBytes = 256L << 20;

    private readonly IStorageSystem _system;
    private readonly string _directory;
    private readonly VoteLogPart[] _parts = new VoteLogPart[2];
    private Guid _boot;
    private int _current;
    private int _before;

    // The generation that was begun, once appends go to both.
    private VoteLogPart? _beside;
    private IOException? _besideFailure;

    // The last generation of which everything it began with is known to be on the disk.
    private ulong _syncedGeneration;

    private VoteLogFile(IStorageSystem system, string directory) =>
        (_system, _directory, _boot) = (system, directory, system.BootId);

    public long Bytes => _parts[_current].Bytes;

    /// <summary>
    /// In memory nobody waits for the disk, and a power failure may take the last seconds: all that a long log has.
    /// </summary>
    public Durability Durability { get; set; } = Durability.Disk;

    /// <summary>
    /// What a file keeps on disk when it is used again: more than a generation of large writes needs, since giving
    /// blocks back and taking them again costs a replica a third of its time in the system. Without room on the disk
    /// less is better.
    /// </summary>
    public long KeptBytes { get; set; } = BusyBytes;

    /// <summary>What both files take of the disk beyond their reserve; negative if that could not be kept.</summary>
    public long ExcessBytes => _parts[0].Length + _parts[1].Length - (2 * ReserveBytes);

    /// <summary>Otherwise its reserve can be written only once.</summary>
    internal bool IsWrittenInPlace => _parts.All(part => part.IsWrittenInPlace);

    /// <summary>No record was found: the log is new, or it was lost.</summary>
    public bool IsEmpty { get; private set; }

    /// <summary>The system has booted since the log was last written, whether after a clean stop or not.</summary>
    internal bool IsOfEarlierBoot { get; private set; }

    /// <summary>The start found the two files in the middle of changing places.</summary>
    internal bool WasRotating { get; private set; }

    /// <summary>
    /// The end of the log may be lost: the system was started anew after it was last written, and that was no clean
    /// stop; or the disk no longer has all of it.
    /// </summary>
    public bool MayHaveLostItsEnd { get; private set; }

    /// <summary>Opens the files in a directory, or makes them.</summary>
    /// <exception cref="StateFileException">They cannot be opened or made.</exception>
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

    private static string PathOf(string directory, int part) => Path.Combine(directory, $"votes.{part}");

    private void FindEnd()
    {
        _current = _parts[1].Generation > _parts[0].Generation ? 1 : 0;
        _parts[_current].FindEnd();
        bool torn = _parts[_current].IsTorn;
        if (torn && _parts[1 - _current].Generation > 0)
        {
            // The generation before has what this one began with.
            _current = 1 - _current;
            _parts[_current].FindEnd();
        }
        VoteLogPart current = _parts[_current];
        IsEmpty = current.Bytes == 0;
        IsOfEarlierBoot = current.Header.Boot != _boot;
        WasRotating = torn || _parts.Any(p => p.Header.IsOverwritten);
        MayHaveLostItsEnd = torn || _parts.Any(p => p.IsDamaged) || current.Header.MayLackItsEnd(_boot);
        _before = _current;
        if (current.Generation == 0)
        {
            current.Begin(NextGeneration());
            current.MakeValid(_boot);
        }
    }

    /// <summary>
    /// The number seeds the checksums, so it must not be one that an interrupted rotation used. That left records and
    /// no header: hence a random step.
    /// </summary>
    private ulong NextGeneration() => Math.Max(_parts[0].Generation, _parts[1].Generation) + 1 + _system.NextRandom();

    /// <summary>
    /// Whether the power may have taken the end of the log in a directory (<see cref="MayHaveLostItsEnd"/>), without
    /// opening it.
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
                last = header.Generation > last.Generation ? header : last;
            }
        }
        return last.MayLackItsEnd(system.BootId);
    }

    /// <summary>
    /// Whether <see cref="Begin"/> does not wait for the disk: the file that is written anew has what the present
    /// generation began with, until the disk has that from this one.
    /// </summary>
    public bool MayBegin => Durability == Durability.Memory
        || _parts[_current].Generation == Volatile.Read(ref _syncedGeneration);

    public Span<byte> Reserve(int bytes) => _parts[_current].Reserve(bytes);

    public void Append()
    {
        ReadOnlySpan<byte> record = _parts[_current].Append();
        if (_beside is { } beside)
        {
            try
            {
                record.CopyTo(beside.Reserve(record.Length));
                _ = beside.Append();
            }
            catch (IOException e)
            {
                // What counts is written; the next generation will have to be begun anew.
                (_beside, _besideFailure) = (null, e);
            }
        }
    }

    public void Begin()
    {
        BfsAssert.That(_beside == null);
        _before = _current;
        VoteLogPart old = _parts[_current];
        bool isRecent = Durability == Durability.Memory && old.Bytes >= SmallBytes;
        if (old.Generation != Volatile.Read(ref _syncedGeneration) && !isRecent)
        {
            old.Sync();
            _syncedGeneration = old.Generation;
        }
        VoteLogPart part = _parts[1 - _current];
        part.Invalidate();
        part.Begin(NextGeneration());
        part.Shorten(KeptBytes);
        _current = 1 - _current;
    }

    /// <summary>There is nothing to do: what only large writes need is given back.</summary>
    internal void GiveBack()
    {
        foreach (VoteLogPart part in _parts)
        {
            part.Shorten(UsualBytes);
        }
    }

    public void KeepBoth()
    {
        (_beside, _besideFailure) = (_parts[_current], null);
        _current = _before;
    }

    public void Switch()
    {
        BfsAssert.That(_beside != null || _besideFailure != null);
        _beside = null;
        if (_besideFailure is { } failure)
        {
            _besideFailure = null;
            throw failure;
        }
        _parts[1 - _current].MakeValid(_boot);
        // Should the new file be lost or damaged, the old one must not pass for the whole log.
        MarkEndAsLost(_parts[_current]);
        _before = _current = 1 - _current;
        if (Durability == Durability.Disk)
        {
            // So that the next generation can begin.
            _ = RequestSync();
        }
    }

    public void Abandon()
    {
        (_beside, _besideFailure) = (null, null);
        _current = _before;
    }

    /// <summary>The log was taken up: from here on it is written under the present start of the system.</summary>
    public void Adopt()
    {
        _parts[_current].Adopt(_boot);
        if (_parts[1 - _current].Header.Generation > _parts[_current].Generation)
        {
            // It is torn, which the next start would take for another power failure.
            _parts[1 - _current].Invalidate();
        }
    }

    /// <summary>Brings everything to the disk; needed only before the machine may lose power.</summary>
    /// <param name="clean">Nothing will be appended after this.</param>
    /// <exception cref="StateFileException">The disk refuses.</exception>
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
            CountEndAsLost();
            throw new StateFileException($"cannot sync the vote log in {_directory}: {e.Message}", e);
        }
    }

    /// <summary>
    /// The disk refused to take the log. The system counts its pages as written nevertheless, so that no later attempt
    /// tells: the next start is to treat it as after a power failure.
    /// </summary>
    internal void CountEndAsLost()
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
            // The file system takes nothing at all any more, and is not the same once it does again.
        }
    }

    public void Read(LogRecordHandler handler) => _parts[_current].Read(handler);

    public void Dispose()
    {
        _syncer?.Dispose();
        foreach (VoteLogPart? part in _parts)
        {
            part?.Dispose();
        }
    }
}
