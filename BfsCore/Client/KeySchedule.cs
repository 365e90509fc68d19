using BfsCore.Model.Configuration;

namespace BfsCore.Client;

/// <summary>
/// When a client refreshes its session keys: every T_k (§4.3.1), when a replica demands it, or early to regain the
/// replicas' trust after it was told to sign. An idle client does not refresh.
/// </summary>
/// <param name="links">Null where the network monitors no links.</param>
internal sealed class KeySchedule(ClusterConfig config, ClientClock clock, LinkSurvey? links)
{
    private const long AnswerIntervalMicros = 50_000;

    /// <summary>The minimum age of keys that a replica, or anybody in its name, can have replaced.</summary>
    private const long MinDemandAgeMicros = 250_000;

    /// <summary>How long a refresh waits for what is in transit on a slow link.</summary>
    private const long DrainMicros = 4_000_000;

    /// <summary>How soon a client that must sign refreshes; doubled each time, up to T_k.</summary>
    private const long TrustMicros = 500_000;
    private const int MaxTrustDoublings = 10;

    private readonly bool _unreplicated = config.Mode == ClusterMode.NoRep;
    private readonly long[] _answeredMicros = [.. Enumerable.Repeat(-AnswerIntervalMicros, config.N)];
    private long _periodMicros = PeriodOf(config);
    private long _refreshedMicros;
    private long _demandedMicros = long.MaxValue;
    private long _trustDeadlineMicros = long.MaxValue;
    private int _timesToldToSign;

    /// <summary>Ordered requests are signed until the next refresh (§3.2.2).</summary>
    public bool MustSign { get; private set; }

    public bool IsDue => !_unreplicated && LateMicros >= 0;

    /// <summary>The refresh no longer waits for requests in flight.</summary>
    public bool IsOverdue => LateMicros >= GraceMicros;

    private long LifetimeMicros => Math.Min(_periodMicros, _trustDeadlineMicros - _refreshedMicros);

    private long LateMicros =>
        Math.Max(clock.Micros - _refreshedMicros - LifetimeMicros, clock.Micros - _demandedMicros);

    /// <summary>New keys void all that is in transit: on a slow link nothing would complete between two.</summary>
    private long GraceMicros => Math.Max(_demandedMicros == long.MaxValue ? LifetimeMicros / 4 : 0,
        links?.AreBusy == true ? Math.Min(_periodMicros / 4, DrainMicros) : 0);

    /// <summary>Takes T_k from the settings in force.</summary>
    public void Follow(ClusterConfig inForce) => _periodMicros = PeriodOf(inForce);

    public void OnRefreshed()
    {
        (_refreshedMicros, _demandedMicros) = (clock.Micros, long.MaxValue);
        (MustSign, _trustDeadlineMicros) = (false, long.MaxValue);
    }

    public void OnToldToSign()
    {
        if (!MustSign)
        {
            MustSign = true;
            _trustDeadlineMicros = clock.Micros + Math.Min(_periodMicros, TrustMicros << _timesToldToSign);
            _timesToldToSign = Math.Min(_timesToldToSign + 1, MaxTrustDoublings);
        }
    }

    /// <summary>The rate limit of answers to one replica's KEY-REQUESTs.</summary>
    public bool TryAnswer(int replica)
    {
        if (clock.Micros - _answeredMicros[replica] < AnswerIntervalMicros)
        {
            return false;
        }
        _answeredMicros[replica] = clock.Micros;
        return true;
    }

    /// <summary>A replica wants new keys.</summary>
    /// <returns>Whether to refresh at once. Behind a busy link the refresh only becomes due.</returns>
    public bool Demand()
    {
        if (clock.Micros - _refreshedMicros < MinDemandAgeMicros)
        {
            return false;
        }
        _demandedMicros = Math.Min(_demandedMicros, clock.Micros);
        return links?.AreBusy != true;
    }

    private static long PeriodOf(ClusterConfig settings) =>
        settings.KeyRefreshMillis > 0 ? settings.KeyRefreshMillis * 1000L : long.MaxValue;
}
