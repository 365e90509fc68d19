using System.Net;

namespace BfsCore.Hosting.Net;

// What is known of the ways to other parties: keys, addresses, loss; and what tests do to them.
public sealed partial class UdpTransport : ILinkMonitor
{
    /// <summary>Between the loop's clock and the one that channels read.</summary>
    private long _loopClockMicros;

    /// <summary>
    /// What is known of the way to each replica; zeros where datagrams go without being followed, as on one machine.
    /// </summary>
    public IReadOnlyList<LinkReport> Links =>
        [.. Enumerable.Range(0, _config.N).Select(i => LinkTo(new ReplicaId(i)))];

    public long RoundTripMicros(ReplicaId replica) => LinkTo(replica).RoundTripMicros;

    /// <summary>One of <see cref="Links"/>.</summary>
    public LinkReport LinkTo(ReplicaId replica) => _channels?.To(replica.Value)?.Report ?? default;

    bool ILinkMonitor.MonitorsLinks => _channels is not null;

    LinkState ILinkMonitor.StateOf(ReplicaId replica) =>
        _channels?.To(replica.Value)?.StateAt(WaitSet.ClockMicros) ?? default;

    long ILinkMonitor.MicrosSinceDelivery(ReplicaId replica, int slot) =>
        _channels?.To(replica.Value)?.MicrosSinceDelivery(slot, WaitSet.ClockMicros) ?? long.MaxValue;

    private IEnumerable<IPEndPoint> OtherEndPoints =>
        Enumerable.Range(0, _config.N).Where(i => i != _self).SelectMany(_endPoints.AllOf);

    /// <summary>A replica whose name does not resolve, or whose link is cut, gets no address and no outbox.</summary>
    private void UpdateAddress(int replica)
    {
        SocketAddress? address = _endPoints[replica]?.Serialize();
        _replicaSources[replica] = address is null ? default : Source(address);
        _replicas[replica] = address = replica == _self || _faults?.IsCutTo(replica) == true ? null : address;
        _toReplica[replica] = address is null ? null : new Outbox { To = address };
        _channels?.Reach(replica, address, _replicaSources[replica]);
    }

    private void OnNewAddress(int replica)
    {
        UpdateAddress(replica);
        if (_fromReplicas is not null && !OperatingSystem.IsWindows())
        {
            // If this fails, the replica's datagrams arrive with everybody else's.
            _ = ReplicaLane.TryRoute(_fromReplicas, OtherEndPoints);
        }
    }

    public void Move(ReplicaId replica, string host, int port)
    {
        _channels?.Close(replica.Value);
        _endPoints.Move(replica.Value, host, port);
        OnNewAddress(replica.Value);
    }

    public void UseSecret(int self, int peer, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret)
    {
        if (_channels is not null)
        {
            if (peer < _config.N)
            {
                _channels.Bind(self, peer, _replicas[peer], _replicaSources[peer]);
            }
            _channels.UseSecret(peer, chosenHere, counter, secret);
        }
    }

    /// <summary>
    /// Has the loop call this transport when something is due. On one machine nothing ever is: whoever sends flushes.
    /// </summary>
    public void Join(EventLoop loop)
    {
        if (_channels is not null)
        {
            loop.AddClient(this);
        }
    }

    void ILoopClient.Tick(Instant now) => _loopClockMicros = now.MonotonicMicros - WaitSet.ClockMicros;

    long ILoopClient.NextDeadlineMicros =>
        _channels?.NextDeadlineMicros is { } next and < long.MaxValue ? next + _loopClockMicros : long.MaxValue;

    bool ILoopClient.ExpectsInput => false;

    /// <summary>
    /// Cuts links to other replicas, for tests: what was cut before and is not named now is whole again. Not for a
    /// transport with a multicast group, whose datagrams go to all.
    /// </summary>
    /// <param name="from">One bit for each replica whose datagrams are dropped when they arrive.</param>
    /// <param name="to">One bit for each replica that nothing is sent to.</param>
    public void CutLinks(ulong from, ulong to)
    {
        BfsAssert.That(_multicast is null);
        _faults = from == 0 && to == 0 ? null : new LinkFaults(_replicaSources, from, to);
        for (int i = 0; i < _replicas.Length; i++)
        {
            UpdateAddress(i);
        }
    }
}
