namespace BfsDrive.Chunks.Fragments;

/// <summary>
/// Decides which replicas a reader avoids as sources, or a writer as forwarders, and how long an answer may take. Both
/// depend on the median of the replicas' response times, which the faulty minority cannot raise.
/// </summary>
internal sealed class ReplicaRanking(IChunkHost host, int replicas)
{
    private const long InitialMicros = 250_000;
    private const long MinTimeoutMicros = 250_000, MaxTimeoutMicros = 30_000_000;

    /// <summary>A replica is slow if its response time exceeds the median times this factor, plus the margin.</summary>
    private const long SlowFactor = 4, SlowMarginMicros = 30_000;

    private const long FirstAvoidanceMicros = 2_000_000, MaxAvoidanceMicros = 64_000_000;
    private const int Smoothing = 4;

    private readonly Source[] _sources = new Source[replicas];

    private struct Source
    {
        /// <summary>Its smoothed response time; 0 if unknown.</summary>
        public long Micros;
        public long AvoidedUntilMicros;

        /// <summary>The length of its last period of avoidance; 0 after a timely answer.</summary>
        public long AvoidanceMicros;
        public long DistrustedUntilMicros;
    }

    public long TimeoutMicros => Math.Clamp(SlowFactor * MedianMicros, MinTimeoutMicros, MaxTimeoutMicros);

    /// <summary>Called when a replica is avoided again without a timely answer in between.</summary>
    public Action<int>? Withholds { get; set; }

    private long MedianMicros =>
        _sources.Select(source => source.Micros == 0 ? InitialMicros : source.Micros).Order().ElementAt(replicas / 2);

    public bool IsAvoided(int replica) =>
        host.NowMicros < Math.Max(_sources[replica].AvoidedUntilMicros, _sources[replica].DistrustedUntilMicros);

    /// <summary>Records the response time of a correct answer.</summary>
    public void OnAnswer(int replica, long tookMicros)
    {
        ref Source source = ref _sources[replica];
        bool isFresh = source.Micros == 0 || source.AvoidanceMicros > 0;
        source.Micros = Math.Max(1, isFresh ? tookMicros : source.Micros + ((tookMicros - source.Micros) / Smoothing));
        if (source.Micros > (SlowFactor * MedianMicros) + SlowMarginMicros)
        {
            OnLate(replica);
        }
        else
        {
            (source.AvoidedUntilMicros, source.AvoidanceMicros) = (0, 0);
        }
    }

    public void OnLate(int replica)
    {
        ref Source source = ref _sources[replica];
        if (host.NowMicros < source.AvoidedUntilMicros)
        {
            return;
        }
        bool isRepeated = source.AvoidanceMicros > 0;
        source.AvoidanceMicros = Math.Clamp(2 * source.AvoidanceMicros, FirstAvoidanceMicros, MaxAvoidanceMicros);
        source.AvoidedUntilMicros = host.NowMicros + source.AvoidanceMicros;
        if (isRepeated)
        {
            Withholds?.Invoke(replica);
        }
    }

    public void OnFalseAnswer(int replica) =>
        _sources[replica].DistrustedUntilMicros = host.NowMicros + MaxAvoidanceMicros;
}
