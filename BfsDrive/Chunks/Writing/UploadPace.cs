using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Writing;

/// <summary>What a writer has learned from its uploads: how many fit the path, and which replicas take part.</summary>
internal sealed class UploadPace(ChunkPort port)
{
    private const int MinWindow = 4, MaxWindow = 12;

    /// <summary>
    /// Replaces <see cref="MinWindow"/> while the path is unknown, or a quorum takes longer than
    /// <see cref="SlowMicros"/>.
    /// </summary>
    private const int SlowWindow = 2;
    private const long SlowMicros = 1_500_000;

    /// <summary>
    /// The window grows by one for each upload that has ended within this time, so queues hold about this much time.
    /// </summary>
    private const long QueueMicros = 400_000;

    private const long InitialTimeoutMicros = 3_000_000, MinTimeoutMicros = 1_000_000, MaxTimeoutMicros = 60_000_000;
    private const int TimeoutFactor = 4, Smoothing = 4;

    /// <summary>
    /// A replica counts as absent when it has missed this many uploads, and has been silent for a timeout.
    /// </summary>
    private const int MissesOfAbsent = 3;

    /// <summary>How often an absent replica still gets a fragment.</summary>
    private const long ProbeMicros = 500_000;

    private readonly Peer[] _peers = new Peer[port.Replicas];
    private readonly Queue<long> _endedMicros = new();

    /// <summary>
    /// The numbers of the uploads that wait for a quorum, and the highest number that has reached one.
    /// </summary>
    private readonly SortedSet<long> _waiting = [];
    private long _lastWithQuorum;
    private long _lastNumber;
    private long _lastGivenUp;
    private long _quorumMicros;
    private long _probeMicros;
    private int _lastRelay;

    private struct Peer
    {
        /// <summary>Uploads that have ended without its answer, since its last one.</summary>
        public int Misses;
        public long FirstMissMicros;
    }

    /// <summary>
    /// Ranks the replicas as forwarders, by how long a chunk sent through each takes to reach a quorum.
    /// </summary>
    public ReplicaRanking Relays { get; } = new(port.Host, port.Replicas);

    /// <summary>How many uploads may be in flight.</summary>
    public int Window
    {
        get
        {
            while (_endedMicros.TryPeek(out long ended) && port.Host.NowMicros - ended > QueueMicros)
            {
                _endedMicros.Dequeue();
            }
            return Math.Min((_quorumMicros is 0 or > SlowMicros ? SlowWindow : MinWindow) + _endedMicros.Count,
                MaxWindow);
        }
    }

    public long TimeoutMicros => _quorumMicros == 0 ? InitialTimeoutMicros
        : Math.Clamp(TimeoutFactor * _quorumMicros, MinTimeoutMicros, MaxTimeoutMicros);

    /// <summary>The replicas that no upload waits for.</summary>
    public ulong Absent => port.In(port.All).Where(replica => _peers[replica].Misses >= MissesOfAbsent
            && port.Host.NowMicros - _peers[replica].FirstMissMicros > TimeoutMicros)
        .Aggregate(0UL, (set, replica) => set | ChunkPort.BitOf(replica));

    /// <summary>The replicas that the next upload goes to. Absent ones repair what they miss.</summary>
    /// <param name="mayOmit">How many can be left out.</param>
    public ulong NextTargets(int mayOmit)
    {
        ulong absent = Absent;
        if (port.Host.NowMicros < _probeMicros && ulong.PopCount(absent) <= (ulong)mayOmit)
        {
            return port.All & ~absent;
        }
        _probeMicros = port.Host.NowMicros + ProbeMicros;
        return port.All;
    }

    /// <summary>The replica that forwards the next chunk; null if the writer sends the fragments itself.</summary>
    public int? NextRelay()
    {
        for (int tried = 0; tried < _peers.Length && !port.Host.IsOnOneMachine; tried++)
        {
            _lastRelay = (_lastRelay + 1) % _peers.Length;
            if (_peers[_lastRelay].Misses == 0 && !Relays.IsAvoided(_lastRelay))
            {
                return _lastRelay;
            }
        }
        return null;
    }

    /// <returns>The number of a new upload.</returns>
    public long Begin()
    {
        _waiting.Add(++_lastNumber);
        return _lastNumber;
    }

    /// <summary>
    /// Whether a late upload is probably lost. One that only queues behind others must not be sent again, which would
    /// make a slow link slower.
    /// </summary>
    public bool MayRepeat(long upload) => upload == _waiting.Min || upload < _lastWithQuorum;

    /// <summary>
    /// Gives up all uploads in flight, because one has used up its attempts, and the others would follow one by one.
    /// </summary>
    public void GiveUp() => _lastGivenUp = _lastNumber;

    public bool IsGivenUp(long upload) => upload <= _lastGivenUp;

    public void OnAnswer(int replica) => _peers[replica].Misses = 0;

    public void OnQuorum(long upload, long tookMicros)
    {
        _waiting.Remove(upload);
        _lastWithQuorum = Math.Max(_lastWithQuorum, upload);
        _quorumMicros =
            Math.Max(1, _quorumMicros == 0 ? tookMicros : _quorumMicros + ((tookMicros - _quorumMicros) / Smoothing));
    }

    /// <param name="silent">The replicas that were sent a fragment, and have not answered.</param>
    public void OnEnded(long upload, ulong silent)
    {
        _waiting.Remove(upload);
        _endedMicros.Enqueue(port.Host.NowMicros);
        foreach (int replica in port.In(silent))
        {
            if (_peers[replica].Misses++ == 0)
            {
                _peers[replica].FirstMissMicros = port.Host.NowMicros;
            }
        }
    }
}
