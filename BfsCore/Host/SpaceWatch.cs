using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage.Image;

namespace BfsCore.Host;

/// <summary>
/// Derives two limits from a disk's free space: how much the service may use, and how much may be unsaved. Log and
/// journal shrink with the free space, so they never keep the image from growing.
/// </summary>
/// <param name="votes">Null if there is no log.</param>
/// <param name="libraryBytes">The start of the state, which is not the service's.</param>
internal sealed class SpaceWatch(StorageHost host, StateFile file, VoteLogFile? votes, long libraryBytes)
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

    /// <summary>Larger saves punch fewer holes, so the bytes of removed files count only 1/n towards one.</summary>
    private const int ClearedPart = 4;

    /// <summary>A cleared page takes 1/n of its size in memory: in undo records, and in the journal's table.</summary>
    private const int ClearedMemoryPart = 32;

    /// <summary>Large steps of background work pause well before writers do.</summary>
    private const int LargeStepFactor = 2;

    // The service's usage as of the image on disk, and as of the save in progress.
    private long? _usedOnDisk;
    private long? _usedBySave;

    /// <summary>What the library's pages take of the image; null until it is measured after a save.</summary>
    private long? _libraryOnDisk;

    /// <summary>What is in use and takes no space yet: pages of zeros are holes until they are written.</summary>
    private long _claimedBytes;

    /// <summary>What the chunk store takes of the disk, as far as the state counts it: the rest may stay.</summary>
    private long _chunkBytes;

    /// <summary>This replica's share of the free disk space.</summary>
    public long FreeBytes { get; private set; } = host.FreeBytes();

    public long SaveThresholdBytes =>
        Math.Min(Math.Max(FreeBytes / UnsavedPart, MinThresholdBytes), host.SaveAfterBytes);

    private long ClearedMemoryBytes => file.ClearedBytes / ClearedMemoryPart;

    private long UnsavedMemoryBytes => file.UnsavedBytes + ClearedMemoryBytes;

    public bool IsSaveDue => file.UnsavedBytes + (file.ClearedBytes / ClearedPart) > SaveThresholdBytes || IsLogLong;

    /// <summary>A save would return so much space that it is worth a checkpoint on an idle drive.</summary>
    public bool HasSpaceToReturn => file.ClearedBytes > SaveThresholdBytes / ClearedPart;

    /// <summary>Whether the saves keep up with the pages that background work clears.</summary>
    public bool HasRoomForLargeStep =>
        ClearedMemoryBytes < LargeStepFactor * SaveThresholdBytes && UnsavedRoomBytes > 0;

    /// <summary>It is time to rotate the log.</summary>
    public bool IsLogLong => votes?.Bytes > LongLogFactor * SaveThresholdBytes;

    /// <summary>How much more may be unsaved before paced requests wait for the save in progress.</summary>
    public long UnsavedRoomBytes => Math.Min((PacingFactor * SaveThresholdBytes) - UnsavedMemoryBytes,
        (LogPacingFactor * SaveThresholdBytes) - (votes?.Bytes ?? 0));

    /// <summary>So much is unsaved that checkpoints must wait for the save in progress.</summary>
    public bool NeedsBackpressure =>
        UnsavedMemoryBytes > BackpressureFactor * SaveThresholdBytes
        || votes?.Bytes > BackpressureFactor * SaveThresholdBytes;

    /// <summary>How much the service may use, as far as this disk is concerned.</summary>
    public long LimitBytes => (_usedOnDisk ?? 0) + Math.Max(0, FreeBytes - MarginBytes) + (votes?.ExcessBytes ?? 0)
        + file.JournalExcessBytes - _claimedBytes + _chunkBytes;

    /// <param name="used">The service's current usage.</param>
    public void BeginSave(long? used) => _usedBySave = used;

    public void EndSave() => (_usedOnDisk, _libraryOnDisk) = (_usedBySave, null);

    /// <summary>Call every second and after each save, but not during one.</summary>
    /// <param name="used">The service's current usage.</param>
    /// <param name="fragmentBytes">What the state expects the chunk store to take; not a part of the usage.</param>
    public void Update(long used, long fragmentBytes = 0)
    {
        // This process has not saved yet, and what it replayed from the log may need space.
        _usedOnDisk ??= used - file.UnsavedBytes;
        KeepLogReserve();
        // What a start has freed is for the log too, which cannot take it back from the journal.
        if (votes is not { ExcessBytes: < 0 })
        {
            file.KeepReserve();
        }
        try
        {
            FreeBytes = host.FreeBytes();
            _chunkBytes = Math.Min(host.ChunkBytes(), fragmentBytes);
            _claimedBytes = MeasureClaim(_usedOnDisk.Value);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The disk is unavailable; the next write reports it.
        }
        file.JournalBytes = Math.Clamp(FreeBytes / 4, StateFile.ReserveBytes, StateFile.BusyJournalBytes);
        LimitLog();
    }

    /// <summary>In place of <see cref="Update"/>, while the state is not whole and its usage is unknown.</summary>
    public void UpdateFreeBytes()
    {
        try
        {
            FreeBytes = host.FreeBytes();
        }
        catch (IOException)
        {
            // As in Update.
        }
    }

    /// <summary>Tells the log how much it may retain. A start needs that too, because it logs batches.</summary>
    public void LimitLog()
    {
        if (votes is not null)
        {
            votes.KeptBytes = Math.Clamp(FreeBytes / 4, VoteLogFile.ReserveBytes, VoteLogFile.MaxRetainedBytes);
        }
    }

    /// <summary>Restores what a start on a full disk has spent, once that leaves enough for the image.</summary>
    public void KeepLogReserve()
    {
        if (FreeBytes > 2 * VoteLogFile.ReserveBytes)
        {
            votes?.KeepReserve();
        }
    }

    /// <param name="expectedBytes">What the service's pages would take of the image if none were zero.</param>
    private long MeasureClaim(long expectedBytes)
    {
        if (host.ImageBytes() is not { } imageBytes)
        {
            return 0;
        }
        long holes = expectedBytes - imageBytes;
        // Finding the library's share may wait for the disk, and matters only when space is short.
        if (FreeBytes - Math.Max(0, holes) < libraryBytes + StateFile.LargeBytes)
        {
            holes += _libraryOnDisk ??= file.DataBytesBelow(libraryBytes);
        }
        holes = Math.Max(0, holes);
        // Their digests are holes too.
        return holes + (holes / PagedState.PageBytes * Digest.SizeBytes);
    }
}
