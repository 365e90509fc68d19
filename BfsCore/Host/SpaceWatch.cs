using BfsCore.Hosting.Storage;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// How full a replica's disk is, and what follows from that: what the service may have in use, and how much may gather
/// before it is saved. Log and journal shrink with what is free, so that they never keep the image from growing.
/// </summary>
/// <param name="votes">Null where there is none.</param>
internal sealed class SpaceWatch(StorageHost host, StateFile file, VoteLogFile? votes)
{
    /// <summary>Left to what else the replica writes, as its log for people.</summary>
    private const long MarginBytes = 4 << 20;

    private const long LeastBytes = 2 << 20;

    /// <summary>One part in so many of what is free may gather before it is saved; half of it at most.</summary>
    private const int GatheredPart = 16;
    private const int MostGathered = 8;
    private const int LongLogTimes = 4;

    /// <summary>
    /// Removed files take no memory, and make the fewer holes the more of them is saved at once: so much more of them
    /// may gather.
    /// </summary>
    private const int ClearedPart = 4;

    // What the service had in use when the image was saved that is on disk, and when the save under way began.
    private long? _usedOnDisk;
    private long? _usedBySave;

    /// <summary>This replica's share of what is free on the disk.</summary>
    public long FreeBytes { get; private set; } = host.FreeBytes();

    private long UsualBytes => Math.Min(Math.Max(FreeBytes / GatheredPart, LeastBytes), host.SaveAfterBytes);

    /// <summary>It is time to save.</summary>
    public bool HasGathered => file.UnsavedBytes + (file.ClearedBytes / ClearedPart) > UsualBytes || IsLogLong;

    /// <summary>It is time to begin the log anew.</summary>
    public bool IsLogLong => votes?.Bytes > LongLogTimes * UsualBytes;

    /// <summary>So much has gathered that the save under way is waited for.</summary>
    public bool HasGatheredTooMuch =>
        file.UnsavedBytes > MostGathered * UsualBytes || votes?.Bytes > MostGathered * UsualBytes;

    /// <summary>What the service may have in use as far as this disk is concerned.</summary>
    public long LimitBytes => (_usedOnDisk ?? 0) + Math.Max(0, FreeBytes - MarginBytes) + (votes?.ExcessBytes ?? 0)
        + file.JournalExcessBytes;

    /// <param name="used">What the service has in use now.</param>
    public void BeginSave(long? used) => _usedBySave = used;

    public void EndSave() => _usedOnDisk = _usedBySave;

    /// <summary>To be called every second, and when a save has ended; not while one is under way.</summary>
    /// <param name="used">What the service has in use now.</param>
    public void Look(long used)
    {
        file.KeepReserve();
        try
        {
            FreeBytes = host.FreeBytes();
        }
        catch (IOException)
        {
            // Its disk is away; whoever writes to it finds out.
        }
        file.JournalBytes = Math.Clamp(FreeBytes / 4, StateFile.ReserveBytes, StateFile.BusyJournalBytes);
        if (votes is not null)
        {
            votes.KeptBytes = Math.Clamp(FreeBytes / 4, VoteLogFile.ReserveBytes, VoteLogFile.BusyBytes);
        }
        // At first nothing was saved by this process: what it took up from the log may need room.
        _usedOnDisk ??= used - file.UnsavedBytes;
    }
}
