using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>
/// Finds out from repeated samples whether some replicas have caught up, and for how long they have made no progress.
/// One has caught up when it takes part, has its state on disk, and has committed what a correct replica had at the
/// start. Waiting for equal numbers would never end under load, as the answers are not simultaneous. It must
/// also have the fragments of the chunks that were attached until then, except for those that nobody can rebuild.
/// </summary>
/// <param name="began">On the clock of <see cref="Add"/>.</param>
/// <param name="countsProgress">Otherwise <see cref="Stalled"/> is the whole time, whatever the replicas claim.</param>
internal sealed class CatchUpWatch(IReadOnlyList<int> replicas, TimeSpan began, bool countsProgress)
{
    /// <summary>For each replica that is up to date, a time by which it was.</summary>
    private readonly Dictionary<int, TimeSpan> _upToDateAt = [];
    private ClusterStatus? _last;
    private TimeSpan _lastAt = began;
    private long? _target;
    private TimeSpan _advancedAt = began;

    public bool HasCaughtUp { get; private set; }

    /// <summary>Whether there was any progress.</summary>
    public bool HasAdvanced { get; private set; }

    /// <summary>The time without progress, as of the last sample.</summary>
    public TimeSpan Stalled { get; private set; }

    public bool IsTransferring { get; private set; }

    /// <summary>What is waited for, in one line.</summary>
    public string Text { get; private set; } = "";

    public void Add(ClusterStatus sample, TimeSpan now)
    {
        if (sample.HasQuorum)
        {
            _target ??= sample.CommittedByCorrect;
        }
        if (countsProgress && replicas.Any(id => Advances(sample, id) || RepairAdvances(sample, id)))
        {
            (_advancedAt, HasAdvanced) = (now, true);
        }
        Stalled = now - _advancedAt;
        foreach (int id in replicas)
        {
            if (IsUpToDate(sample, id))
            {
                _upToDateAt.TryAdd(id, now);
            }
            else
            {
                _upToDateAt.Remove(id);
            }
        }
        int[] awaited = [.. replicas.Where(id => !_upToDateAt.ContainsKey(id) || !HasFragments(sample, id))];
        HasCaughtUp = awaited.Length == 0;
        IsTransferring = awaited.Any(id => sample.TransferOf(id) is not null || sample.Redundancy.Lacking
            .Intersect(sample.Answering).Contains(id));
        Text = string.Join("; ", awaited.Select(id => $"replica {id}: {Describe(sample, id)}"));
        (_last, _lastAt) = (sample, now);
    }

    private string Describe(ClusterStatus sample, int id)
    {
        Redundancy redundancy = sample.Redundancy;
        if (sample.TransferOf(id) is { } transfer)
        {
            return redundancy.Census.Bytes is > 0 and { } bytes
                ? $"{transfer.Text}; then its fragments of up to {Findings.Bytes(bytes)}" : transfer.Text;
        }
        if (sample.SaveOf(id) is { IsSaved: false } save)
        {
            return save.Text;
        }
        if (_upToDateAt.ContainsKey(id))
        {
            return redundancy.RepairOf(id) is { } repair ? $"rebuilds fragments: {repair}" : "checks its fragments";
        }
        return sample.Answers[id] is null ? "does not answer" : "catching up";
    }

    /// <summary>A busy replica always lags a little. Its figures are from after the previous sample.</summary>
    private bool HasFragments(ClusterStatus sample, int id)
    {
        Redundancy redundancy = sample.Redundancy;
        if (redundancy.Census.Reports[id] is not { } report)
        {
            return redundancy.Census.NeededFragments == 0;
        }
        return report.IsKnown && report.LagMicros <= Math.Max(0, (_lastAt - _upToDateAt[id]).TotalMicroseconds);
    }

    private bool RepairAdvances(ClusterStatus sample, int id) =>
        FragmentReport.Of(_last?.Figures[id]) is { } before && FragmentReport.Of(sample.Figures[id]) is { } now
        && (now.RepairedBytes > before.RepairedBytes || (!now.IsKnown && now.ChunkBytes > before.ChunkBytes));

    private bool IsUpToDate(ClusterStatus sample, int id) => sample.Answers[id] is { } answer
        && ClusterStatus.TakesPart(answer) && answer.LastCommitted >= _target
        && sample.SaveOf(id) is not { IsSaved: false };

    private bool Advances(ClusterStatus sample, int id)
    {
        if (sample.TransferOf(id) is { } transfer)
        {
            // The pages count too, because the figures may not have arrived.
            return transfer.StalledMicros == 0 || transfer.Pages > _last?.TransferOf(id)?.Pages;
        }
        // Batches beyond the target bring it no nearer.
        return _last?.Answers[id] is MonitorAnswer before && before.LastCommitted < _target
            && sample.Answers[id]?.LastCommitted > before.LastCommitted;
    }
}
