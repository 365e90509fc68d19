using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.Storage.Image;
using Microsoft.Extensions.Logging;

namespace BfsCore.Storage.Migrations;

/// <summary>
/// Converts a replica's directory in which release 1.1.0 kept bulk data outside of the vote log
/// (docs/internals/state.md, "Bulk data of release 1.1.0"). Each step is durable before the next one removes anything,
/// and that release can start from each.
/// </summary>
/// <param name="recovers">The monitor has restarted the replica for a recovery, which no forged log may stop.</param>
internal sealed class BulkConversion(IStorageSystem system, string directory, ClusterConfig config, bool recovers,
    ILogger logger)
{
    /// <summary>Whether the state must be converted before it is opened. It does not read the log.</summary>
    public bool IsNeeded => system.Exists(RegionsPath) || system.Exists(SpoolPath) || IsMarkedInMeta();

    private string RegionsPath => Path.Combine(directory, ImageRegions.Name);

    private string SpoolPath => Path.Combine(directory, BulkStub.SpoolName);

    /// <exception cref="StateFileException">It has failed, and may be repeated.</exception>
    public void Run()
    {
        try
        {
            Convert();
        }
        catch (Exception e) when (e is not StateFileException and (IOException or UnauthorizedAccessException))
        {
            throw new StateFileException($"cannot open the state in {directory}: {e.Message}", e);
        }
    }

    private void Convert()
    {
        using var disk = new StateDisk(system, directory);
        bool isMarked = IsMarkedInMeta();
        var image = new FoundImage(disk, Replica.StateBytes(config), config.Identity());
        // A blank image without the mark has replaced a lost one.
        bool isUsable = image.Problem is null && (isMarked || image.Meta.Checkpoint.Value > 0);
        IReadOnlyList<long> logged = ConvertLog(disk, image.Meta.Checkpoint, isUsable);
        system.Delete(SpoolPath);
        // Otherwise the list stays for the right image, or until this one is repaired.
        if (image is { Problem: null, Written: not null })
        {
            new Strays(disk, image.Meta).Remove(ReadRegions(), logged);
            system.Delete(RegionsPath);
        }
        system.SyncDirectory(directory);
    }

    /// <returns>The pages of the image whose content is in the log now.</returns>
    private IReadOnlyList<long> ConvertLog(StateDisk disk, SeqNum checkpoint, bool isImageUsable)
    {
        using VoteLogFile log = VoteLogFile.Open(system, directory);
        if (!log.Parts.Current.HasBulkRecords)
        {
            // After a process crash, the log on the disk may still be the previous one.
            log.Sync();
            return [];
        }
        using IStorageFile? spool = system.Exists(SpoolPath) ? system.Open(SpoolPath, OpenMode.Read) : null;
        var rewrite = new BulkLogRewrite(log, spool, disk.FileOf(StatePart.Image), checkpoint, isImageUsable);
        if (rewrite.LacksImage && !recovers)
        {
            throw new StateFileException($"the vote log in {directory} is of release 1.1.0, and refers to data in a "
                + "state.image that is missing, damaged or not its own: put back the files state.*, or move votes.* "
                + "away so that the replica is rebuilt from the others");
        }
        try
        {
            rewrite.Write(system.BootId, config.Tolerates);
        }
        catch (IOException e) when (DurableFile.IsDiskFull(e))
        {
            throw new StateFileException($"the vote log in {directory} is of release 1.1.0, and its conversion needs "
                + $"up to {(rewrite.MaxBytes >> 20) + 4} MB: make room on the disk, or run that release until the "
                + "drive is idle, and stop it", e);
        }
        logger.LogInformation("converted the vote log of release 1.1.0");
        if (rewrite.IsDamaged)
        {
            logger.LogError("its vote log, or data that it referred to, was damaged: check the disk");
        }
        return rewrite.Pages;
    }

    private bool IsMarkedInMeta()
    {
        Span<byte> meta = stackalloc byte[StateMeta.MaxBytes];
        try
        {
            using IStorageFile file = system.Open(Path.Combine(directory, "state.meta"), OpenMode.Read);
            return StateMeta.VersionOf(meta[..file.ReadSome(0, meta)]) == StateMeta.FormatWithBulkData;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Opening the state deals with that.
            return false;
        }
    }

    private PageRange[] ReadRegions()
    {
        using IStorageFile? file = system.Exists(RegionsPath) ? system.Open(RegionsPath, OpenMode.Read) : null;
        return ImageRegions.Read(file);
    }
}
