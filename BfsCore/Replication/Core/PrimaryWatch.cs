using System.Numerics;
using System.Runtime.InteropServices;

namespace BfsCore.Replication;

/// <summary>
/// Judges whether a primary is as fast as it could be (pitfall 9: one that delays every batch to just within the
/// timeout). It is not when less than half gets done of what was possible, and half of the clients find that it takes
/// longer than before. Where only demand has changed, one of the two is not so: with fewer clients less gets done, but
/// no later; with more of them it takes longer, but more gets done. Where messages between the others take longer, what
/// was possible before counts no more. Where the work has changed, the next primaries are no better, and after f+1 of
/// them, one of which is correct, what was possible once is forgotten. So a wrong judgement costs a view change or two,
/// and there is at least <see cref="GraceMicros"/> between them.
/// </summary>
public sealed class PrimaryWatch(int n)
{
    /// <summary>Length of a window in which throughput is measured at least, microseconds.</summary>
    private const long ShortestWindowMicros = 1_000_000;

    /// <summary>Response times in a window: over a slow network nothing at all comes about in a short one.</summary>
    private const int WindowResponses = 4;

    /// <summary>
    /// Requests in a window: fewer may come about by chance. It goes on until there are so many, but not for ever.
    /// </summary>
    private const int WindowRequests = 32;
    private const int LongestWindow = 16;

    /// <summary>What a new view is given before it is judged, microseconds; more if windows are longer.</summary>
    public const long GraceMicros = GraceWindows * ShortestWindowMicros;
    private const int GraceWindows = 5;

    /// <summary>
    /// So many windows in a row have to be slow: lost messages and new keys hold up a primary once in a while.
    /// </summary>
    private const int SlowWindows = 3;

    /// <summary>From so many bytes on a request takes its time by their number, and else by itself.</summary>
    private const int LargeBytes = 8 << 10;

    /// <summary>What was possible, in parts: so finely speed is compared.</summary>
    private const long Whole = 1 << 10;

    /// <summary>
    /// A client finds that something is wrong when it complained twice in a window, and not at once: a message may be
    /// lost, or a process stand still. Its requests must have waited for the primary for half of the window, all
    /// together: who asks for little has little done.
    /// </summary>
    private const int Complaints = 2;
    private const long ComplaintMicros = 200_000;

    /// <summary>
    /// Round trips that are longer than they were by this, and twice as long, are those of a slower network: less may
    /// come of busy machines.
    /// </summary>
    private const long SlowerNetworkMicros = 5_000;

    // Whoever had something executed in this window, or complained.
    private readonly Dictionary<int, Client> _clients = [];

    // The most small requests and the most bytes of large ones a second in a window, the round trips of then, and the
    // primaries, one bit each, that were found too slow since one was not.
    private long _bestSmall;
    private long _bestBytes;
    private long _roundTripMicros;
    private ulong _slow;
    private int _slowWindows;
    private View _view;
    private long _enteredMicros;
    private long _windowStartMicros;
    private long _bytes;
    private int _small;
    private int _requests;

    /// <summary>
    /// How long messages to others than this primary and back take; it must not be able to change that.
    /// </summary>
    public Func<ReplicaId, long> RoundTripMicros { get; init; } = _ => 0;

    /// <summary>
    /// How long a window is while requests take so long; what a slow primary can add to it is bounded.
    /// </summary>
    public static long WindowMicros(long responseMicros) =>
        Math.Clamp(WindowResponses * responseMicros, ShortestWindowMicros, GraceMicros);

    /// <summary>A request of an unspecified client was executed.</summary>
    public void Executed(int operationBytes) => Executed(operationBytes, 0);

    /// <summary>A request of a batch was executed.</summary>
    public void Executed(int operationBytes, int client = 0)
    {
        _requests++;
        if (operationBytes < LargeBytes)
        {
            _small++;
        }
        else
        {
            _bytes += operationBytes;
        }
        CollectionsMarshal.GetValueRefOrAddDefault(_clients, client, out _).Requests++;
    }

    /// <summary>A client sent a request to all replicas, since it waits for longer than usual.</summary>
    public void Complained(int client, long nowMicros) => Complained(client, nowMicros, ComplaintMicros);

    /// <param name="client">As above.</param>
    /// <param name="nowMicros">As above.</param>
    /// <param name="waitedMicros">How long this replica has seen the request wait for the primary.</param>
    public void Complained(int client, long nowMicros, long waitedMicros)
    {
        ref Client own = ref CollectionsMarshal.GetValueRefOrAddDefault(_clients, client, out _);
        if (own.Complaints == 0 || nowMicros - own.LastMicros >= ComplaintMicros)
        {
            own.Complaints++;
            own.LastMicros = nowMicros;
            own.WaitedMicros += waitedMicros;
        }
    }

    public void EnterView(View view, long nowMicros)
    {
        (_view, _enteredMicros, _slowWindows) = (view, nowMicros, 0);
        StartWindow(nowMicros);
    }

    /// <summary>What came about in this window says nothing of the primary.</summary>
    public void Disregard(long nowMicros) => StartWindow(nowMicros);

    /// <summary>Time has passed.</summary>
    /// <param name="waiting">Whether this replica waits for the primary, and is not the primary itself.</param>
    /// <param name="othersLeft">Whether another replica has left this view: then more is required.</param>
    /// <param name="responseMicros">How long a request takes, usually.</param>
    /// <returns>True when the primary was too slow in the window that has ended.</returns>
    public bool IsTooSlow(long nowMicros, bool waiting, bool othersLeft, long responseMicros)
    {
        long length = nowMicros - _windowStartMicros;
        long least = WindowMicros(responseMicros);
        if (length < least || (_requests < WindowRequests && length < LongestWindow * least))
        {
            return false;
        }
        bool counts = waiting && _requests >= WindowRequests && nowMicros - _enteredMicros >= GraceWindows * least;
        bool unhappy = MostAreUnhappy(length);
        long small = _small * 1_000_000L / length, bytes = _bytes * 1_000_000 / length;
        StartWindow(nowMicros);
        long roundTripMicros = RoundTripMicros(_view.Primary(n));
        if (roundTripMicros > (2 * _roundTripMicros) + SlowerNetworkMicros)
        {
            // This window may have begun before that.
            (_bestSmall, _bestBytes, _roundTripMicros, _slowWindows) = (0, 0, roundTripMicros, 0);
            return false;
        }
        if (small > _bestSmall || bytes > _bestBytes)
        {
            _roundTripMicros = roundTripMicros;
        }
        (_bestSmall, _bestBytes) = (Math.Max(_bestSmall, small), Math.Max(_bestBytes, bytes));
        if (!counts)
        {
            return false;
        }
        if (!unhappy || 8 * PartOfPossible(small, bytes) >= (othersLeft ? 5 : 4) * Whole)
        {
            (_slow, _slowWindows) = (0, 0);
            return false;
        }
        if (++_slowWindows < SlowWindows)
        {
            return false;
        }
        _slow |= 1UL << _view.Primary(n).Value;
        if (BitOperations.PopCount(_slow) <= (n - 1) / 3)
        {
            return true;
        }
        (_bestSmall, _bestBytes, _slow) = (small, bytes, 0);
        return false;
    }

    /// <summary>
    /// Small requests take their time, and so do the bytes of large ones, on each network another one: what gets done
    /// of both together is compared with what did of each.
    /// </summary>
    private long PartOfPossible(long small, long bytes) =>
        (small * Whole / Math.Max(_bestSmall, 1)) + (bytes * Whole / Math.Max(_bestBytes, 1));

    private void StartWindow(long nowMicros)
    {
        _windowStartMicros = nowMicros;
        _clients.Clear();
        (_bytes, _small, _requests) = (0, 0, 0);
    }

    private bool MostAreUnhappy(long windowMicros)
    {
        int unhappy = 0;
#pragma warning disable RS0030 // A count does not depend on the order.
        foreach (Client client in _clients.Values)
#pragma warning restore RS0030
        {
            unhappy += client.Complaints >= Complaints
                && client.WaitedMicros / client.Complaints * client.Requests >= windowMicros / 2 ? 1 : 0;
        }
        return unhappy > 0 && 2 * unhappy >= _clients.Count;
    }

    private struct Client
    {
        public int Requests;
        public int Complaints;
        public long LastMicros;
        public long WaitedMicros;
    }
}
