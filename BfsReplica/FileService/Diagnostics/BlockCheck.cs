using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>The part of <see cref="ConsistencyCheck"/> for blocks: each used one has exactly one reference.</summary>
internal sealed class BlockCheck(Volume volume, UsedPages used, Workspace workspace, Inconsistencies problems)
{
    private readonly LargeSet _referenced = new(workspace);

    /// <summary>The blocks referenced so far.</summary>
    public long Count => _referenced.Count;

    /// <returns>Whether this is the first reference to a valid block.</returns>
    public bool Reference(string what, long block, Reach reach = Reach.Narrow)
    {
        if (block > 0 && block <= volume.Zones.Blocks && volume.Zones.Of(block) < (int)reach
            && _referenced.Add(block))
        {
            return true;
        }
        problems.Add($"{what} refers to block {block}, which is already referenced or out of reach");
        return false;
    }

    public void Reference(string what, in MapRoots roots, BlockMap map) =>
        map.Visit(roots, (block, _, _) => Reference(what, block, map.Reach));

    public void Reference(string what, in SystemFile file)
    {
        long before = Count;
        Reference(what, file.Map, volume.SystemMap(Reach.Wide));
        problems.Compare($"blocks of {what}", file.Blocks, Count - before);
    }

    /// <summary>Call after the last reference.</summary>
    public void CheckBitmap()
    {
        (Zones zones, long zoneBlocks) = (volume.Zones, volume.Layout.ZoneBlocks);
        long[] free = [.. Enumerable.Range(0, zones.Count)
            .Select(zone => zone < zones.Count - 1 ? zoneBlocks : zones.Blocks - (zone * zoneBlocks))];
        foreach (long bit in used.SetBits(Part.BlockBitmap, zones.Blocks))
        {
            free[zones.Of(bit + 1)]--;
            if (!_referenced.Contains(bit + 1))
            {
                problems.Add($"block {bit + 1} is marked used but belongs to nothing");
            }
        }
        foreach (long block in _referenced.Members)
        {
            if (!zones.IsUsed(block))
            {
                problems.Add($"block {block} is in use but marked free");
            }
        }
        for (int zone = 0; zone < free.Length; zone++)
        {
            problems.Compare($"free blocks of zone {zone}", volume.Super.GetZone(zone).Free, free[zone]);
        }
    }
}
