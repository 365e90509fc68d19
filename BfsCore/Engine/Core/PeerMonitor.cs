namespace BfsCore.Engine.Core;

/// <summary>
/// Reports replicas that are no longer heard, and their return. It informs operators only; view changes go by
/// <see cref="FailureDetector"/>.
/// </summary>
internal sealed class PeerMonitor(ReplicaId id, int n, IReplicaEvents events)
{
    /// <summary>An idle replica sends its status every second.</summary>
    public const long LostMicros = 5_000_000;

    private const long CheckMicros = LostMicros / 10;

    private readonly long[] _heardMicros = new long[n];
    private readonly SeqNum[] _committed = new SeqNum[n];
    private ulong _lost;
    private long? _checkedMicros;

    /// <summary>Since when this replica has run without a pause: it cannot tell what it missed before.</summary>
    private long _listeningSinceMicros;

    public long HeardMicros(ReplicaId peer) => _heardMicros[peer.Value];

    public void Heard(ReplicaId peer, long nowMicros)
    {
        if ((_lost & (1UL << peer.Value)) != 0)
        {
            _lost &= ~(1UL << peer.Value);
            events.PeerBack(peer, nowMicros - _heardMicros[peer.Value]);
        }
        _heardMicros[peer.Value] = nowMicros;
    }

    /// <summary>A peer has claimed that a batch has committed, or announced a checkpoint.</summary>
    public void NoteCommitted(ReplicaId peer, SeqNum seq) =>
        _committed[peer.Value] = SeqNum.Max(_committed[peer.Value], seq);

    /// <summary>If so, the peer's proposal for this number is a retransmission, and may be of any age.</summary>
    public bool HasCommitted(ReplicaId peer, SeqNum seq) => seq <= _committed[peer.Value];

    public void Tick(long nowMicros)
    {
        if (_checkedMicros is not { } before)
        {
            _checkedMicros = _listeningSinceMicros = nowMicros;
            Array.Fill(_heardMicros, nowMicros);
            return;
        }
        if (nowMicros - before < CheckMicros)
        {
            return;
        }
        _checkedMicros = nowMicros;
        if (nowMicros - before > LostMicros / 2)
        {
            _listeningSinceMicros = nowMicros;
        }
        for (int i = 0; i < n; i++)
        {
            if (i != id.Value && (_lost & (1UL << i)) == 0
                && nowMicros - Math.Max(_heardMicros[i], _listeningSinceMicros) >= LostMicros)
            {
                _lost |= 1UL << i;
                events.PeerLost(new ReplicaId(i), nowMicros - _heardMicros[i]);
            }
        }
    }
}
