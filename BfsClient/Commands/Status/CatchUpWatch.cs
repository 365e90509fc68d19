using BfsCore.Hosting;

namespace BfsClient.Commands.Status;

/// <summary>
/// Finds out from repeated samples whether some replicas have caught up, and for how long they have made no progress.
/// One has caught up when it takes part, has its state on disk, and has committed what a correct replica had at the
/// start. Waiting for equal numbers would never end under load, as the answers are not simultaneous.
/// </summary>
/// <param name="began">On the clock of <see cref="Add"/>.</param>
/// <param name="countsProgress">Otherwise <see cref="Stalled"/> is the whole time, whatever the replicas claim.</param>
internal sealed class CatchUpWatch(IReadOnlyList<int> replicas, TimeSpan began, bool countsProgress)
{
    private ClusterStatus? _last;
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
        if (countsProgress && replicas.Any(id => Advances(sample, id)))
        {
            (_advancedAt, HasAdvanced) = (now, true);
        }
        Stalled = now - _advancedAt;
        HasCaughtUp = replicas.All(id => IsUpToDate(sample, id));
        IsTransferring = replicas.Any(id => sample.TransferOf(id) is not null);
        Text = string.Join("; ", replicas.Where(id => !IsUpToDate(sample, id))
            .Select(id => $"replica {id}: {Describe(sample, id)}"));
        _last = sample;
    }

    private static string Describe(ClusterStatus sample, int id)
    {
        if (sample.TransferOf(id) is { } transfer)
        {
            return transfer.Text;
        }
        if (sample.SaveOf(id) is { IsSaved: false } save)
        {
            return save.Text;
        }
        return sample.Answers[id] is null ? "does not answer" : "catching up";
    }

    private bool IsUpToDate(ClusterStatus sample, int id) => sample.Answers[id] is { } answer
        && ClusterStatus.TakesPart(answer) && answer.LastCommitted >= _target
        && sample.SaveOf(id) is not { IsSaved: false };

    private bool Advances(ClusterStatus sample, int id)
    {
        if (sample.TransferOf(id) is { } transfer)
        {
            // Earlier releases report only the pages.
            return transfer.StalledMicros == 0 || transfer.Pages > _last?.TransferOf(id)?.Pages;
        }
        // Batches beyond the target bring it no nearer.
        return _last?.Answers[id] is MonitorAnswer before && before.LastCommitted < _target
            && sample.Answers[id]?.LastCommitted > before.LastCommitted;
    }
}
