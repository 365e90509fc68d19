namespace BfsReplica.Snfsd;

/// <summary>
/// Checks a volume's invariants, like fsck: every used block is referenced exactly once, and bitmaps, counts, names,
/// link counts, parents, orphan lists, quotas and the delegation agree. Slow: it reads all metadata.
/// </summary>
public static class ConsistencyCheck
{
    /// <summary>A description of each inconsistency, up to a thousand; empty if there is none.</summary>
    public static IReadOnlyList<string> Run(FileService service) =>
        [.. Run(service.Volume, new UsedPages(service.Volume, page => page)).Listed.Select(found => found.Text)];

    /// <summary>The volume may hold anything.</summary>
    internal static Inconsistencies Run(Volume volume, UsedPages used)
    {
        var problems = new Inconsistencies();
        using var blocks = new BlockCheck(volume, used, problems);
        new VolumeCheck(volume, used, blocks, problems).Run();
        return problems;
    }
}
