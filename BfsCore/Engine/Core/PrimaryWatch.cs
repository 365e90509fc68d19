using System.Numerics;
using System.Runtime.InteropServices;

namespace BfsCore.Engine.Core;

/// <summary>
/// Detects a primary that is slower than it could be, such as one that delays every batch to just within the timeout
/// (pitfall 9). A window is slow if most clients wait for the primary, and their throughput is below half of the best
/// observed. A change of load meets only one condition: fewer clients lower throughput but not latency, and more
/// clients raise both. Slow windows add to a deficit that other windows pay off only gradually, so a primary gains
/// nothing by being fast now and then.
///
/// The baseline is reset when latency between the backups rises. If the workload has changed, the next primaries are no
/// faster, and it is reset after f+1 of them, one of which is correct. So a false positive costs a view change or two,
/// at least <see cref="GraceMicros"/> apart.
/// </summary>
internal sealed class PrimaryWatch(int n)
{
    /// <summary>The minimum length of a throughput measurement window.</summary>
    private const long MinWindowMicros = 1_000_000;

    /// <summary>A window's length in response times: on a slow network a short window would be empty.</summary>
    private const int WindowResponses = 4;

    /// <summary>A window with fewer requests is noise. It is extended until it has this many, up to a bound.</summary>
    private const int WindowRequests = 32;
    private const long MaxWindowMicros = 16 * MinWindowMicros;

    /// <summary>The grace period of a new view, in microseconds; longer if windows are longer.</summary>
    public const long GraceMicros = GraceWindows * MinWindowMicros;
    private const int GraceWindows = 5;

    /// <summary>
    /// The slow windows and the deficit that end a view: message loss and key refreshes occasionally delay any primary.
    /// The deficit is the time that the missing requests would take at half of the best throughput.
    /// </summary>
    private const int SlowWindows = 3;
    private const long MaxDeficitMicros = 2_500_000;

    /// <summary>A window that is not slow reduces the deficit by one part in so many of its length.</summary>
    private const int PayoffPart = 8;

    /// <summary>Requests of at least this size are measured in bytes; smaller ones are counted.</summary>
    private const int LargeBytes = 8 << 10;

    /// <summary>The fixed-point scale of throughput ratios.</summary>
    private const long Scale = 1 << 10;

    /// <summary>
    /// A client counts as delayed after two complaints in a window, some time apart: one may be due to a lost message
    /// or a stalled process. Its requests must also have waited for the primary for a third of the window in
    /// total: otherwise its low throughput is due to low demand.
    /// </summary>
    private const int Complaints = 2;
    private const long ComplaintMicros = 200_000;

    /// <summary>
    /// The network counts as slower once round trips have doubled and grown by this much more. Busy machines can cause
    /// a smaller increase.
    /// </summary>
    private const long SlowerNetworkMicros = 5_000;

    // The clients that had a request executed in this window, or complained.
    private readonly Dictionary<int, Client> _clients = [];

    // The baseline: the best rates of small requests and of large requests' bytes, and the round-trip time then. And a
    // bit for each primary that was found slow since the last that was not.
    private long _bestSmall;
    private long _bestBytes;
    private long _roundTripMicros;
    private ulong _slowPrimaries;
    private int _slowWindows;
    private long _goodWindows;
    private long _deficitMicros;
    private View _view;
    private long _enteredMicros;
    private long _windowStartMicros;
    private Work _work;
    private long _pacedBytes;
    private bool _hasCaughtUp;

    /// <summary>
    /// The round-trip time to replicas other than the given primary, which must not be able to influence it.
    /// </summary>
    public Func<ReplicaId, long> RoundTripMicros { get; init; } = _ => 0;

    /// <summary>f.</summary>
    internal int MaxFaulty { get; init; } = (n - 1) / 3;

    /// <summary>
    /// The window length for a response time. Bounded, so that a slow primary cannot stretch it at will.
    /// </summary>
    public static long WindowMicros(long responseMicros) =>
        Math.Clamp(WindowResponses * responseMicros, MinWindowMicros, GraceMicros);

    /// <summary>Records an executed request of an unspecified client.</summary>
    public void Executed(int operationBytes) => Executed(operationBytes, 0);

    /// <summary>Records an executed request.</summary>
    public void Executed(int operationBytes, int client = 0)
    {
        _work.Add(operationBytes);
        CollectionsMarshal.GetValueRefOrAddDefault(_clients, client, out _).Work.Add(operationBytes);
    }

    /// <summary>This replica has executed a batch late, so the window's throughput sets no record.</summary>
    internal void CaughtUp() => _hasCaughtUp = true;

    /// <summary>Executed bytes for which the primary may wait for a slow backup: half of the rate is due.</summary>
    internal void Paced(long bytes) => _pacedBytes += bytes;

    /// <summary>Records a complaint: a client multicast its request because the reply is overdue.</summary>
    public void Complained(int client, long nowMicros) => Complained(client, nowMicros, ComplaintMicros);

    /// <param name="client">The client's index.</param>
    /// <param name="nowMicros">The monotonic time.</param>
    /// <param name="waitedMicros">How long this replica has seen the request wait for the primary.</param>
    public void Complained(int client, long nowMicros, long waitedMicros)
    {
        ref Client own = ref CountComplaint(client, nowMicros);
        own.Waits++;
        own.WaitedMicros += waitedMicros;
    }

    /// <summary>
    /// Records a complaint whose request has not executed yet. Otherwise a slower primary would leave fewer complaints,
    /// and none in most of the windows that an accomplice's requests fill.
    /// </summary>
    internal void StillWaits(int client, long nowMicros, long waitedMicros)
    {
        if (waitedMicros >= ComplaintMicros)
        {
            ref Client own = ref CountComplaint(client, nowMicros);
            own.LongestMicros = Math.Max(own.LongestMicros, waitedMicros);
        }
    }

    public void EnterView(View view, long nowMicros)
    {
        (_view, _enteredMicros, _slowWindows, _deficitMicros) = (view, nowMicros, 0, 0);
        StartWindow(nowMicros);
    }

    /// <summary>Evaluates the current window if it has ended.</summary>
    /// <param name="waiting">Whether this replica is a backup that waits for the primary.</param>
    /// <param name="othersLeft">Whether another replica has left this view, which raises the threshold.</param>
    /// <param name="responseMicros">The average response time.</param>
    /// <returns>True when the primary was too slow in the window that has ended.</returns>
    public bool IsTooSlow(long nowMicros, bool waiting, bool othersLeft, long responseMicros)
    {
        long length = nowMicros - _windowStartMicros;
        long minLength = WindowMicros(responseMicros);
        if (length < minLength || (_work.Requests < WindowRequests && length < MaxWindowMicros))
        {
            return false;
        }
        UpdateBaseline(length);
        bool isTooSlow = waiting && nowMicros - _enteredMicros >= GraceWindows * minLength
            && AddToDeficit(length, dueThroughput: (othersLeft ? 5 : 4) * Scale / 8) && TryAnotherPrimary(length);
        StartWindow(nowMicros);
        return isTooSlow;
    }

    private ref Client CountComplaint(int client, long nowMicros)
    {
        ref Client own = ref CollectionsMarshal.GetValueRefOrAddDefault(_clients, client, out _);
        if (own.Complaints == 0 || nowMicros - own.LastMicros >= ComplaintMicros)
        {
            own.Complaints++;
            own.LastMicros = nowMicros;
        }
        return ref own;
    }

    private void UpdateBaseline(long windowMicros)
    {
        long roundTripMicros = RoundTripMicros(_view.Primary(n));
        if (roundTripMicros > (2 * _roundTripMicros) + SlowerNetworkMicros)
        {
            // This window may have begun before the network slowed down.
            _roundTripMicros = roundTripMicros;
            ResetBaseline(small: 0, bytes: 0);
            return;
        }
        (long small, long bytes) = (PerSecond(_work.Small, windowMicros), PerSecond(_work.Bytes, windowMicros));
        if (!_hasCaughtUp && (small > _bestSmall || bytes > _bestBytes))
        {
            _roundTripMicros = roundTripMicros;
            (_bestSmall, _bestBytes) = (Math.Max(_bestSmall, small), Math.Max(_bestBytes, bytes));
        }
    }

    private void ResetBaseline(long small, long bytes) =>
        (_bestSmall, _bestBytes, _slowPrimaries, _slowWindows, _deficitMicros) = (small, bytes, 0, 0, 0);

    /// <returns>Whether the deficit has become too large.</returns>
    private bool AddToDeficit(long windowMicros, long dueThroughput)
    {
        long throughput = dueThroughput;
        if (MostAreDelayed(windowMicros, out Work work))
        {
            throughput = RelativeThroughput(PerSecond(work.Small, windowMicros),
                PerSecond(work.Bytes + _pacedBytes, windowMicros));
        }
        if (throughput < dueThroughput)
        {
            _deficitMicros += windowMicros * (dueThroughput - throughput) / dueThroughput;
            _goodWindows = 0;
            return ++_slowWindows >= SlowWindows && _deficitMicros >= MaxDeficitMicros;
        }
        _deficitMicros = Math.Max(0, _deficitMicros - (windowMicros / PayoffPart));
        if (_deficitMicros == 0)
        {
            _slowWindows = 0;
        }
        if (++_goodWindows >= PayoffPart)
        {
            // This primary is better than the slow ones, so the search has succeeded.
            _slowPrimaries = 0;
        }
        return false;
    }

    /// <summary>Ends the search for a faster primary after f+1 slow ones.</summary>
    private bool TryAnotherPrimary(long windowMicros)
    {
        _slowPrimaries |= 1UL << _view.Primary(n).Value;
        if (BitOperations.PopCount(_slowPrimaries) <= MaxFaulty)
        {
            return true;
        }
        ResetBaseline(PerSecond(_work.Small, windowMicros), PerSecond(_work.Bytes, windowMicros));
        return false;
    }

    private static long PerSecond(long amount, long micros) => amount * 1_000_000 / micros;

    /// <summary>
    /// Throughput relative to the baseline. The cost of a request and that of a byte differ between networks, so each
    /// rate is divided by its own best, and the fractions are added.
    /// </summary>
    private long RelativeThroughput(long small, long bytes) =>
        (small * Scale / Math.Max(_bestSmall, 1)) + (bytes * Scale / Math.Max(_bestBytes, 1));

    private void StartWindow(long nowMicros)
    {
        _windowStartMicros = nowMicros;
        _clients.Clear();
        (_work, _pacedBytes, _hasCaughtUp) = (default, 0, false);
    }

    /// <summary>Whether more clients are delayed than have no complaint at all.</summary>
    /// <param name="work">That of the clients with complaints: an accomplice's does not make up for theirs.</param>
    private bool MostAreDelayed(long windowMicros, out Work work)
    {
        int delayed = 0, content = 0;
        work = default;
#pragma warning disable RS0030 // Sums do not depend on the order.
        foreach (Client client in _clients.Values)
#pragma warning restore RS0030
        {
            if (client.Complaints == 0)
            {
                content++;
                continue;
            }
            work.Add(client.Work);
            long estimated = client.WaitedMicros / Math.Max(client.Waits, 1) * client.Work.Requests;
            if (client.Complaints >= Complaints && Math.Max(estimated, client.LongestMicros) >= windowMicros / 3)
            {
                delayed++;
            }
        }
        return delayed > content;
    }

    /// <summary>Executed requests: all of them, the small ones, and the bytes of the others.</summary>
    private struct Work
    {
        public int Requests;
        public int Small;
        public long Bytes;

        public void Add(int operationBytes)
        {
            Requests++;
            if (operationBytes < LargeBytes)
            {
                Small++;
            }
            else
            {
                Bytes += operationBytes;
            }
        }

        public void Add(Work other) =>
            (Requests, Small, Bytes) = (Requests + other.Requests, Small + other.Small, Bytes + other.Bytes);
    }

    private struct Client
    {
        public Work Work;
        public int Complaints;
        public long LastMicros;
        public int Waits;
        public long WaitedMicros;
        public long LongestMicros;
    }
}
