namespace BfsReplica.FileService.Storage;

/// <summary>
/// Bounds a large step of background work. Clearing a page costs little if its neighbours are cleared too: they share
/// a page of the bitmap, of the digests and of the <see cref="VersionTable"/>, and a hole in the image. The numbers
/// are part of <see cref="Feature.LargeSteps"/>.
/// </summary>
/// <param name="replicas">Each asks for steps, so in a larger cluster they are smaller.</param>
internal sealed class FreeingBudget(int replicas)
{
    /// <summary>For 4 096 adjacent blocks, or 271 scattered ones: a few milliseconds.</summary>
    public const int MaxCost = 4608;

    /// <summary>Of anything that may need a read from the disk.</summary>
    public const int CostOfRead = 16;

    private const int GroupPages = 128;
    private const int UsualReplicas = 4;

    private readonly HashSet<long> _groups = [];
    private int _left = MaxCost * UsualReplicas / Math.Max(replicas, UsualReplicas);

    public bool IsSpent => _left <= 0;

    public void Charge(int cost) => _left -= cost;

    /// <summary>A page is freed, or its version is visited.</summary>
    public void ChargePage(long page) => Charge(_groups.Add(page / GroupPages) ? 1 + CostOfRead : 1);
}
