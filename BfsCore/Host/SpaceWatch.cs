using BfsCore.Hosting.Storage;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// Derives two limits from a disk's free space: how much the service may use, and how much may be unsaved. Log and
/// journal shrink with the free space, so they never keep the image from growing.
/// </summary>
/// <param name="votes">Null if there is no log.</param>
internal sealed class SpaceWatch(StorageHost host, StateFile file, VoteLogFile? votes)
{
    /// <summary>Left for the replica's other files, such as replica.log.</summary>
    private const long MarginBytes = 4 << 20;

    private const long MinThresholdBytes = 2 << 20;

    /// <summary>A save starts when 1/n of the free space is unsaved; checkpoints wait at half of it.</summary>
    private const int UnsavedPart = 16;
    private const int PacingFactor = 4;
    private const int BackpressureFactor = 8;
    private const int LongLogFactor = 4;
    private const int LogPacingFactor = 6;

    /// <summary>
    /// Removed files take no memory, and larger saves punch fewer holes, so their bytes count only 1/n.
    /// </summary>
    private const int ClearedPart = 4;

    // The service's usage as of the image on disk, and as of the save in progress.
    private long? _usedOnDisk;
    private long? _usedBySave;
    private long _placedBytes;

    /// <summary>This replica's share of the free disk space.</summary>
    public long FreeBytes { get; private set; } = host.FreeBytes();

    private long SaveThresholdBytes =>
        Math.Min(Math.Max(FreeBytes / UnsavedPart, MinThresholdBytes), host.SaveAfterBytes);

    /// <summary>It is time to save.</summary>
    public bool IsSaveDue => file.UnsavedBytes + (file.ClearedBytes / ClearedPart) > SaveThresholdBytes || IsLogLong;

    /// <summary>It is time to rotate the log.</summary>
    public bool IsLogLong => votes?.Bytes > LongLogFactor * SaveThresholdBytes;

    /// <summary>How much more may be unsaved before paced requests wait for the save in progress.</summary>
    public long UnsavedRoomBytes => Math.Min((PacingFactor * SaveThresholdBytes) - file.UnsavedBytes,
        (LogPacingFactor * SaveThresholdBytes) - (votes?.Bytes ?? 0));

    /// <summary>So much is unsaved that checkpoints must wait for the save in progress.</summary>
    public bool NeedsBackpressure =>
        file.UnsavedBytes > BackpressureFactor * SaveThresholdBytes
        || votes?.Bytes > BackpressureFactor * SaveThresholdBytes;

    /// <summary>How much the service may use, as far as this disk is concerned.</summary>
    public long LimitBytes => (_usedOnDisk ?? 0) + Math.Max(0, FreeBytes - MarginBytes) + (votes?.ExcessBytes ?? 0)
        + file.JournalExcessBytes + _placedBytes;

    /// <param name="used">The service's current usage.</param>
    public void BeginSave(long? used) => _usedBySave = used;

    public void EndSave() => _usedOnDisk = _usedBySave;

    /// <summary>Call every second and after each save, but not during one.</summary>
    /// <param name="used">The service's current usage.</param>
    /// <param name="placedBytes">What bulk data has taken of the disk ahead of its save.</param>
    public void Update(long used, long placedBytes)
    {
        _placedBytes = placedBytes;
        file.KeepReserve();
        try
        {
            FreeBytes = host.FreeBytes();
        }
        catch (IOException)
        {
            // The disk is unavailable; the next write reports it.
        }
        file.JournalBytes = Math.Clamp(FreeBytes / 4, StateFile.ReserveBytes, StateFile.BusyJournalBytes);
        if (votes is not null)
        {
            votes.KeptBytes = Math.Clamp(FreeBytes / 4, VoteLogFile.ReserveBytes, VoteLogFile.MaxRetainedBytes);
        }
        // This process has not saved yet, and what it replayed from the log may need space.
        _usedOnDisk ??= used - file.UnsavedBytes;
    }
}
