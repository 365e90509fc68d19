using BfsClient.Commands.Terminal;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>A replica's scrubbing, by its own word.</summary>
/// <param name="PeriodMicros">Null if scrubbing is off.</param>
/// <param name="BeganAgoMicros">Of the current pass; null if unknown.</param>
/// <param name="LastBeganAgoMicros">
/// Of the last complete pass, null if there was none. Damage to unread data may have gone unnoticed for this long.
/// </param>
/// <param name="LastEndedAgoMicros">Of the same pass.</param>
internal sealed record ScrubStatus(long? PeriodMicros, long PagesChecked, long PagesInPass, long? BeganAgoMicros,
    long? LastBeganAgoMicros, long? LastEndedAgoMicros)
{
    /// <summary>Of the current pass; null if its size is unknown.</summary>
    public int? Percent => PagesInPass > 0 ? Claimed.Percent(PagesChecked, PagesInPass) : null;

    /// <summary>For how long no pass has ended.</summary>
    public long? WaitedMicros => LastEndedAgoMicros ?? BeganAgoMicros;

    /// <summary>A pass yields to users and pauses for recoveries, so it gets a quarter of its period more.</summary>
    public bool IsOverdue => WaitedMicros > PeriodMicros + (PeriodMicros / 4);

    /// <summary>Without a subject.</summary>
    public string Text
    {
        get
        {
            string last = LastEndedAgoMicros is { } ago ? $"last completed a scrubbing pass {TimeText.Of(ago)} ago"
                : "has not completed a scrubbing pass";
            if (PeriodMicros is null)
            {
                return $"{last}; scrubbing is off";
            }
            return Percent is { } percent ? $"{last}; the current one is at {percent} %" : last;
        }
    }

    /// <returns>Null if the replica does not report it.</returns>
    public static ScrubStatus? Of(ReplicaFigures? figures)
    {
        if (Claimed.Count(figures, Figure.ScrubPagesChecked) is not { } pages)
        {
            return null;
        }
        return new ScrubStatus(Claimed.Count(figures, Figure.ScrubPeriodMicros), pages,
            Claimed.Count(figures, Figure.ScrubPagesInPass) ?? 0, Claimed.Count(figures, Figure.ScrubBeganAgoMicros),
            Claimed.Count(figures, Figure.LastScrubBeganAgoMicros),
            Claimed.Count(figures, Figure.LastScrubEndedAgoMicros));
    }
}
