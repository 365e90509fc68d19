using BfsClient.Mount.Cache;
using BfsClient.Mount.Fuse;

namespace BfsSim.Mounts;

/// <summary>The bounds of a mount's tables. Those of cold attributes and of dentries follow from the first.</summary>
internal sealed record CacheLimits(int Inodes = ClientCache.DefaultMaxInodes,
    int KernelNodes = KernelView.DefaultMaxNodes, int KernelNames = KernelDentries.DefaultMaxEntries)
{
    /// <summary>So low that the few files of a simulation exceed them.</summary>
    public static CacheLimits Draw(SimRandom random) => new(random.Choose(1, 2, 4, 8, 16),
        random.Choose(16, KernelView.DefaultMaxNodes), random.Choose(16, 64, 4096));
}
