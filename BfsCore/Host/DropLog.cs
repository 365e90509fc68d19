using BfsCore.Engine.Core;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// Sums up dropped messages in a replica's log. Anybody can send bad messages in any name, so each reason has one
/// warning of its own, which no other can displace, and repeats it at growing intervals: a lasting flood must not
/// rotate the log's history away.
/// </summary>
internal sealed class DropLog(ClusterConfig config, ILogger logger)
{
    /// <summary>An hour, in periods of 10 s. A reason that has been absent this long is reported at once.</summary>
    private const int MaxIntervalPeriods = 360;

    /// <summary>
    /// Every key refresh invalidates the MACs in flight; more than this in a period have another cause.
    /// </summary>
    private const int UsualBadMacs = 1000;

    private readonly Tally[] _tallies =
        [.. Enum.GetValues<DropReason>().Select(reason => new Tally(reason, config.PrincipalCount + 1))];
    private long _period;

    /// <summary>Senders are indexed as replicas, then clients, then this one for all others.</summary>
    private int Unknown => config.PrincipalCount;

    public void Count(DropReason reason, int? sender) => _tallies[(int)reason].InPeriod[IndexOf(sender)]++;

    public void EndPeriod()
    {
        _period++;
        foreach (Tally tally in _tallies)
        {
            Sort(tally);
            if (_period >= tally.DuePeriod && tally.Unreported.AsSpan().ContainsAnyExcept(0))
            {
                Warn(tally);
            }
        }
    }

    /// <summary>A warning if no correct sender causes it. Late and repeated messages are normal.</summary>
    private static (LogLevel Level, string Text) Describe(DropReason reason, bool named, long count) => reason switch
    {
        DropReason.Malformed => (LogLevel.Warning, "malformed"),
        DropReason.UnknownTag => (LogLevel.Warning, "unknown message type"),
        DropReason.UnknownClient => (LogLevel.Warning, "unknown client"),
        DropReason.OtherGeneration => (LogLevel.Warning, "its release of BFS cannot work with this one. Install the "
            + "same release on all machines, then restart the replicas and mount again"),
        DropReason.NotFromPrimary => (LogLevel.Warning, "not from the primary"),
        DropReason.Conflicting => (LogLevel.Warning, "conflicts with an earlier message"),
        // A proposal has no sender unless it suggests a wrong clock.
        DropReason.BadTime => named
            ? (LogLevel.Warning, "proposed time is too far from this clock; unless it was delayed, check the clocks")
            : (LogLevel.Debug, "proposed time is old, or jumps ahead of the last"),
        DropReason.BadCertificate => (LogLevel.Warning, "invalid certificate"),
        DropReason.BadMac => (count > UsualBadMacs ? LogLevel.Warning : LogLevel.Debug, "wrong MAC"),
        // A batch that is no longer needed has no sender, and no expected digest.
        DropReason.BadDigest => (named ? LogLevel.Warning : LogLevel.Debug, "wrong digest"),
        DropReason.BadSignature => (LogLevel.Debug, "invalid signature"),
        DropReason.StaleKey => (LogLevel.Debug, "stale or invalid NEW-KEY"),
        DropReason.WrongView => (LogLevel.Debug, "of another view"),
        DropReason.OutsideWaterMarks => (LogLevel.Debug, "outside the water marks"),
        DropReason.NotReadOnly => (LogLevel.Debug, "not read-only"),
        DropReason.Unsigned => (LogLevel.Debug, "signature required"),
        DropReason.OverBudget => (LogLevel.Debug, "rate limit"),
        DropReason.NotKnown => (LogLevel.Debug, "read could not be answered yet"),
        _ => (LogLevel.Debug, reason.ToString().ToLowerInvariant()),
    };

    private int IndexOf(int? sender) =>
        sender is { } principal && config.PlaceOf(principal) is >= 0 and var place ? place : Unknown;

    /// <summary>Debug lines have no limit but their period: an operator has asked for them.</summary>
    private void Sort(Tally tally)
    {
        for (int i = 0; i <= Unknown; i++)
        {
            long count = tally.InPeriod[i];
            (LogLevel level, string text) = Describe(tally.Reason, i != Unknown, count);
            if (level == LogLevel.Warning)
            {
                tally.Unreported[i] += count;
            }
            if (count > 0 && logger.IsEnabled(LogLevel.Debug))
            {
                logger.LogDebug("dropped {Messages}: {Reason}", Name(count, i), text);
            }
        }
        Array.Clear(tally.InPeriod);
    }

    private void Warn(Tally tally)
    {
        long most = tally.Unreported.Max(), rest = tally.Unreported.Sum() - most;
        logger.LogWarning("dropped {Messages}{Others}: {Reason}", Name(most, Array.IndexOf(tally.Unreported, most)),
            rest == 0 ? "" : $", and {rest} in other names", Describe(tally.Reason, named: true, most).Text);
        Array.Clear(tally.Unreported);
        tally.IntervalPeriods = _period - tally.DuePeriod >= MaxIntervalPeriods
            ? 1 : Math.Clamp(2 * tally.IntervalPeriods, 1, MaxIntervalPeriods);
        tally.DuePeriod = _period + tally.IntervalPeriods;
    }

    private string Name(long count, int sender) => $"{count} message{(count == 1 ? "" : "s")} in the name of "
        + (sender == Unknown ? "an unknown sender" : NameOf(sender));

    private string NameOf(int sender) =>
        sender < config.N ? $"{new ReplicaId(sender)}" : $"{config.Clients[sender - config.N].Id}";

    /// <summary>The counts of one reason, by sender.</summary>
    private sealed class Tally(DropReason reason, int senders)
    {
        public DropReason Reason => reason;
        public long[] InPeriod { get; } = new long[senders];

        /// <summary>What the next warning will report.</summary>
        public long[] Unreported { get; } = new long[senders];
        public long DuePeriod { get; set; }
        public int IntervalPeriods { get; set; }
    }
}
