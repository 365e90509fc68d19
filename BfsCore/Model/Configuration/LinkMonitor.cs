namespace BfsCore.Model.Configuration;

/// <summary>The state of the link to one replica; all zero where nothing is known.</summary>
/// <param name="BacklogBytes">What is queued for it beyond the next two congestion windows.</param>
/// <param name="HasRequests">It is responsive, and some of this client's requests are in transit to it.</param>
/// <param name="IsQueueing">The latest packets waited in a queue on the path.</param>
/// <param name="IsReceiving">Fragments of large messages are arriving from it.</param>
/// <param name="TransferMicros">How long 64 KB from it took lately; zero if that is not known.</param>
internal readonly record struct LinkState(long BacklogBytes, bool HasRequests, bool IsQueueing, bool IsReceiving,
    long TransferMicros);

/// <summary>
/// An <see cref="INetwork"/> that knows what is still in transit, so that timers do not take a slow link for loss. A
/// faulty replica controls what is reported about its own link. The simulator's network has no monitor.
/// </summary>
internal interface ILinkMonitor
{
    /// <summary>False where datagrams are not acknowledged, as on one machine.</summary>
    bool MonitorsLinks { get; }

    LinkState StateOf(ReplicaId replica);

    /// <summary>
    /// Since the replica acknowledged the last packet of the requests in a client's slot: zero while one is in transit,
    /// <see cref="long.MaxValue"/> if there was none or the replica is unresponsive.
    /// </summary>
    long MicrosSinceDelivery(ReplicaId replica, int slot);
}

/// <summary>What holds for the links to f+1 replicas: f that lie, or are slow or down, cannot cause it.</summary>
/// <param name="blocking">f+1: every quorum includes one of so many.</param>
internal sealed class LinkSurvey(ILinkMonitor monitor, int n, int blocking)
{
    /// <summary>64 KB at 1 Mbit/s.</summary>
    private const long SlowestTransferMicros = 500_000;

    /// <summary>64 KB at 10 Mbit/s.</summary>
    public const long SlowTransferMicros = 50_000;

    private readonly long[] _values = new long[n];

    /// <returns>Null if the network monitors no links.</returns>
    public static LinkSurvey? Of(INetwork network, ClusterConfig config) =>
        network is ILinkMonitor { MonitorsLinks: true } monitor ? new(monitor, config.N, config.F + 1) : null;

    public LinkState this[int replica] => monitor.StateOf(new ReplicaId(replica));

    public bool AreBacklogged => Count(static link => link.BacklogBytes > 0) >= blocking;

    public bool AreQueueing => Count(static link => link.IsQueueing) >= blocking;

    /// <summary>The least time that 64 KB take from f+1 replicas; zero while fewer have sent large messages.</summary>
    public long TransferMicros
    {
        get
        {
            for (int i = 0; i < n; i++)
            {
                _values[i] = this[i].TransferMicros;
            }
            Array.Sort(_values);
            return _values[n - blocking];
        }
    }

    /// <summary>Like <see cref="TransferMicros"/>, but assumes slow links until they have been measured.</summary>
    public long ExpectedTransferMicros => TransferMicros is > 0 and var micros ? micros : SlowestTransferMicros;

    public bool AnyIsReceiving => Any(static link => link.IsReceiving);

    /// <summary>Whether requests or results spend long in transit.</summary>
    public bool AreBusy => AreQueueing || (AnyIsReceiving && ExpectedTransferMicros > SlowTransferMicros);

    public bool Any(Func<LinkState, bool> condition) => Count(condition) > 0;

    /// <summary>See <see cref="ILinkMonitor.MicrosSinceDelivery"/>.</summary>
    public long MicrosSinceDelivery(int replica, int slot) => monitor.MicrosSinceDelivery(new ReplicaId(replica), slot);

    /// <summary>Since a slot's request has been in transit to no more than f replicas.</summary>
    public long MicrosSinceQuorumDelivery(int slot)
    {
        for (int i = 0; i < n; i++)
        {
            _values[i] = MicrosSinceDelivery(i, slot);
        }
        Array.Sort(_values);
        return _values[blocking - 1];
    }

    private int Count(Func<LinkState, bool> condition)
    {
        int count = 0;
        for (int i = 0; i < n; i++)
        {
            count += condition(this[i]) ? 1 : 0;
        }
        return count;
    }
}
