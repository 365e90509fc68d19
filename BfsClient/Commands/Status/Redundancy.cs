using BfsClient.Commands.Terminal;
using BfsCore.Net.Calls;
using static System.FormattableString;

namespace BfsClient.Commands.Status;

/// <summary>The chunks whose fragments a replica lacks. Sizes are of the chunks' content.</summary>
/// <param name="Micros">For how long; null if that is unknown.</param>
internal readonly record struct Lack(long Bytes, long? Micros);

/// <summary>How many replicas have the fragments of the drive's chunks. One that is down lacks them all.</summary>
internal sealed class Redundancy(ClusterStatus status)
{
    /// <summary>What writes in flight may leave behind for a moment.</summary>
    private const long GraceBytes = 128L << 20;

    /// <summary>A repair retries twice within this time.</summary>
    private const long StallMicros = 60_000_000;

    public ChunkCensus Census { get; } =
        new(status.Config, [.. status.Figures.Select((figures, id) => status.Answers[id] is null ? null : figures)]);

    public bool HasChunks => Census.DataFragments > 0;

    /// <summary>
    /// The replicas that lack fragments, other than for a moment's lag or for the restart of a timely recovery.
    /// </summary>
    public IReadOnlyList<int> Lacking => [.. Ids.Where(id => LackOf(id) is { Bytes: > 0 } lack
        && (status.Answers[id] is null ? !status.IsRecoveringOnTime(id)
            : lack.Bytes > GraceBytes || lack.Micros >= FragmentReport.GraceMicros))];

    /// <summary>The replicas that answer, but cannot say what they lack.</summary>
    public IReadOnlyList<int> Unknown => [.. Ids.Where(id => LackOf(id) is null)];

    /// <summary>An upper bound on the chunks that some replica lacks; null if their total is unknown.</summary>
    public long? DegradedBytes => Census.Bytes is { } all ? Math.Min(all, LackingBytes) : null;

    /// <summary>For how long; null if nothing is degraded, or that is unknown.</summary>
    public long? DegradedMicros => Lacking.Max(id => LackOf(id)?.Micros);

    /// <summary>How many more replicas may lose their fragments, if all that lack some lack the same ones.</summary>
    public int LeastSpare => status.Config.N - Lacking.Count - Census.DataFragments;

    /// <summary>The same, if they lack different ones as far as the amounts allow.</summary>
    public int MostSpare => status.Config.N - Census.DataFragments
        - (Census.Bytes is > 0 and { } all ? (int)((LackingBytes + all - 1) / all) : 0);

    /// <summary><see cref="LeastSpare"/> without relying on unknown replicas; null without chunks.</summary>
    public int? FaultsTolerated => HasChunks ? Math.Max(0, LeastSpare - Unknown.Count) : null;

    private IEnumerable<int> Ids => Enumerable.Range(0, status.Config.N);

    private long LackingBytes => Lacking.Sum(id => LackOf(id)?.Bytes ?? 0);

    /// <returns>Null if it is unknown. The lost chunks are not included.</returns>
    public Lack? LackOf(int id)
    {
        if (Census.Bytes is not { } all)
        {
            return null;
        }
        if (status.Answers[id] is null)
        {
            return new Lack(all, all > 0 ? SilenceMicros(id) : 0);
        }
        return Census.Reports[id] is { } report && (report.IsComplete || report is { IsKnown: true, MissingBytes: > 0 })
            ? new Lack(Math.Min(all, report.MissingBytes), report.MissingBytes > 0 ? report.LagMicros : 0) : null;
    }

    public bool IsStalled(int id) => Census.Reports[id]?.StalledMicros >= StallMicros;

    /// <summary>As in "12 GiB of 40 GiB left (70 % done), 110.0 MB/s, 2 min to go".</summary>
    /// <returns>Null unless the replica is known to rebuild fragments.</returns>
    public string? RepairOf(int id)
    {
        if (Census.Reports[id] is not { IsKnown: true, MissingBytes: > 0 } report)
        {
            return null;
        }
        long all = Math.Max(report.ChunkBytes, report.MissingBytes);
        string text = $"{ByteSize.Text(report.MissingBytes)} of {ByteSize.Text(all)} left "
            + $"({Claimed.Percent(all - report.MissingBytes, all)} % done)";
        if (IsStalled(id))
        {
            return $"{text}, no progress for {TimeText.Of(report.StalledMicros ?? 0)}";
        }
        return report.BytesPerSecond is > 0 and { } rate
            ? text + Invariant($", {rate / 1e6:F1} MB/s, ")
                + $"{TimeText.Of((long)Math.Min(report.MissingBytes * 1e6 / rate, Claimed.Max))} to go"
            : text;
    }

    /// <summary>A time for which a correct replica has not heard it.</summary>
    private long? SilenceMicros(int id) => status.Reports.OfType<HealthReport>()
        .Select(report => (long?)Claimed.Count(report.Peers[id].SilenceMicros)).OrderDescending()
        .ElementAtOrDefault(status.Liars);
}
