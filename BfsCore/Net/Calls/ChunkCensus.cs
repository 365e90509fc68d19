using BfsCore.Model.Configuration;

namespace BfsCore.Net.Calls;

/// <summary>
/// What the replicas' figures say of the drive's chunks. A figure of the drive is one that a correct replica reaches,
/// and a replica's word never counts for another one.
/// </summary>
/// <param name="figures">By replica; null if it sent none.</param>
internal sealed class ChunkCensus(ClusterConfig config, IReadOnlyList<ReplicaFigures?> figures)
{
    private readonly int _answerCount = figures.Count(one => one is not null);

    /// <summary>By replica; null if it reports no chunk store.</summary>
    public IReadOnlyList<FragmentReport?> Reports { get; } = [.. figures.Select(FragmentReport.Of)];

    /// <summary>Of new data; null if too few replicas agree on one.</summary>
    public DataLayout? Layout => Reported.Where(report => report.Layout is not null).GroupBy(report => report.Layout)
        .Where(same => same.Count() > config.Quorums.Lying).MaxBy(same => same.Count())?.Key;

    /// <summary>The most fragments that a chunk needs; 0 if the drive has no chunks, or too few replicas say.</summary>
    public int DataFragments => (int)(Vouched(Reported.Select(report => (long)report.DataFragments)) ?? 0);

    /// <summary>For guards: while too few replicas send figures, the drive may have chunks of its layout.</summary>
    public int NeededFragments => _answerCount > config.Quorums.Lying ? DataFragments : config.DataFragments;

    /// <summary>Of all chunks; null if too few replicas know.</summary>
    public long? Bytes => Vouched(Known.Select(report => report.ChunkBytes));

    /// <summary>
    /// Of the chunks that too few replicas have; null if too few know. More than f correct replicas lack each of those.
    /// </summary>
    public long? LostBytes => Vouched(Known.Select(report => report.LostBytes));

    private IEnumerable<FragmentReport> Reported => Reports.OfType<FragmentReport>();

    private IEnumerable<FragmentReport> Known => Reported.Where(report => report.IsKnown);

    /// <summary>
    /// Replicas report amounts, not chunks, so only those that lack nothing count. No liar is needed for k of them.
    /// </summary>
    /// <returns>Why some chunk might be unreadable without a replica, and what to do; null if none would be.</returns>
    public string? Without(ReplicaId spared)
    {
        int[] others = [.. Enumerable.Range(0, config.N).Where(id => id != spared.Value)];
        int[] lacking = Array.FindAll(others, id => Reports[id] is not { IsComplete: true });
        int needed = NeededFragments;
        if (others.Length - lacking.Length >= needed)
        {
            return null;
        }
        IEnumerable<string> reasons = lacking.Select(id => $"replica {id} {Lack(Reports[id])}");
        return $"large files might be unreadable without replica {spared.Value}: they need the fragments of {needed} "
            + $"replica{(needed == 1 ? "" : "s")}, and "
            + string.Join(", ", reasons.DefaultIfEmpty("there is no other"))
            + ". Wait for their repair; bfs status --wait 600 returns when all have their fragments";
    }

    private static string Lack(FragmentReport? report) => report switch
    {
        null => "does not report its fragments",
        { IsKnown: true, MissingBytes: > 0 } => "lacks some",
        _ => "is still checking which it has",
    };

    private long? Vouched(IEnumerable<long> claims) =>
        claims.OrderDescending().Cast<long?>().ElementAtOrDefault(config.Quorums.Lying);
}
