using System.Globalization;
using BfsCore.Messages.Misbehavior;
using Microsoft.Extensions.Logging;

namespace BfsCore.Net.Calls;

/// <summary>
/// Writes accusations to a replica's or a relay's log: each at once, and then at doubling intervals while its count
/// grows. A client's claims share one interval, because it chooses them freely.
/// </summary>
internal sealed class AccusationLog(ILogger logger)
{
    private const long FirstIntervalNanos = 10 * 1_000_000_000L;
    private const long MaxIntervalNanos = 3600 * 1_000_000_000L;

    private readonly Dictionary<Subject, long> _loggedCounts = [];
    private readonly Dictionary<Subject, (long DueNanos, long IntervalNanos)> _schedules = [];

    /// <summary>What this process has seen itself. To be called about once a second.</summary>
    public void Write(IReadOnlyList<Accusation> accusations, long nowNanos)
    {
        for (int i = 0; i < accusations.Count; i++)
        {
            Write(accusations[i], client: null, nowNanos);
        }
    }

    /// <param name="client">Who has reported it; null if this process has seen it.</param>
    public void Write(in Accusation accusation, ClientId? client, long nowNanos)
    {
        var subject = new Subject(client, accusation.Accused, accusation.Offense);
        if (accusation.IsRestored || _loggedCounts.GetValueOrDefault(subject) == accusation.Count
            || !TakeTurn(client is null ? subject : new Subject(client, 0, default), nowNanos))
        {
            return;
        }
        _loggedCounts[subject] = accusation.Count;
        string since = DateTimeOffset.FromUnixTimeSeconds(accusation.FirstNanos / 1_000_000_000).ToLocalTime()
            .ToString("yyyy-MM-dd HH:mm", CultureInfo.InvariantCulture);
        logger.LogWarning("{What} since {Since}, {Who}; bfs status says whether it is confirmed, and what to do",
            accusation.Offense.Describe(accusation.Accused, accusation.Count), since,
            client is null ? "seen here" : $"claims {client}");
    }

    private bool TakeTurn(Subject subject, long nowNanos)
    {
        (long due, long interval) = _schedules.GetValueOrDefault(subject);
        // The clock may have been set back.
        if (nowNanos < due && due - nowNanos <= interval)
        {
            return false;
        }
        interval = nowNanos - due > MaxIntervalNanos
            ? FirstIntervalNanos : Math.Clamp(2 * interval, FirstIntervalNanos, MaxIntervalNanos);
        _schedules[subject] = (nowNanos + interval, interval);
        return true;
    }

    private readonly record struct Subject(ClientId? Client, int Accused, Offense Offense);
}
