using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// Checks a volume's invariants, like fsck: every used block is referenced exactly once, and bitmaps, counts, names,
/// link counts, parents, orphan lists, quotas, chunks and the delegation agree. Slow: it reads all metadata.
/// </summary>
internal static class ConsistencyCheck
{
    /// <summary>How often it visits each inode that is in use.</summary>
    internal const int Passes = 2;

    /// <summary>A description of each inconsistency, up to a thousand; empty if there is none.</summary>
    public static IReadOnlyList<string> Run(DriveService service) =>
        [.. Run(service.Volume, new UsedPages(service.Volume, page => page), pool: null, () => { })
            .Listed.Select(found => found.Text)];

    /// <summary>The volume may hold anything.</summary>
    /// <param name="onInode">Is told of each visit to an inode.</param>
    internal static Inconsistencies Run(Volume volume, UsedPages used, IChunkPool? pool, Action onInode)
    {
        var problems = new Inconsistencies();
        using var workspace = new Workspace(pool);
        new VolumeCheck(volume, used, workspace, problems, onInode).Run();
        return problems;
    }
}
