using BfsCore;

namespace BfsSim.Checkers;

/// <summary>
/// Checks that a history is linearizable in the order that the replicas report. Every completed operation appears at
/// most once and has the result that a single instance gives there or, if it was answered read-only, after some prefix;
/// and the order respects real-time precedence (§2.2). Unlike a search, this works for any service in linear time. All
/// operations of a history must differ. Clients outside the history are unconstrained.
/// </summary>
internal sealed class WitnessChecker
{
    private readonly List<HistoryEntry> _history;
    private readonly List<WitnessedOperation> _order;

    // Of an operation in the order: how many operations have been executed once it is.
    private readonly Dictionary<string, long> _placeOf = [];

    // Of the others, which have been answered read-only: after how many operations the result was right.
    private readonly Dictionary<HistoryEntry, List<long>> _rightAfter = [];
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];

    public WitnessChecker(List<HistoryEntry> history, List<WitnessedOperation> order)
    {
        (_history, _order) = (history, order);
        HashSet<int> known = [.. history.Select(entry => entry.Client)];
        HashSet<(int, string)> asked = [.. history.Select(entry => (entry.Client, Key(entry.Operation)))];
        for (int i = 0; i < order.Count; i++)
        {
            if (!known.Contains(order[i].Client.Value))
            {
                continue;
            }
            SimulationException.Require(_placeOf.TryAdd(Key(order[i].Operation), i + 1),
                $"operation {i} was executed twice");
            SimulationException.Require(asked.Contains((order[i].Client.Value, Key(order[i].Operation))),
                $"operation {i} was never asked for by its client");
        }
    }

    /// <param name="service">A fresh instance. In the end its state is the one that the order leads to.</param>
    public void Check(IService service)
    {
        CheckResults(service);
        CheckOrder();
    }

    private static string Key(byte[] operation) => Convert.ToHexString(operation);

    private static bool Completed(HistoryEntry entry) => entry.Result is not null;

    private void CheckResults(IService service)
    {
        var ordered = new Dictionary<string, HistoryEntry>();
        var reads = new List<WindowedRead>();
        foreach (HistoryEntry entry in _history.Where(Completed))
        {
            if (_placeOf.ContainsKey(Key(entry.Operation)))
            {
                ordered.Add(Key(entry.Operation), entry);
            }
            else
            {
                SimulationException.Require(service.IsReadOnly(entry.Operation),
                    "a completed operation was never executed");
                reads.Add(Window(entry));
                _rightAfter[entry] = [];
            }
        }
        TryReads(service, reads, 0);
        for (int i = 0; i < _order.Count; i++)
        {
            WitnessedOperation next = _order[i];
            int length = service.Execute(new ExecutionContext(next.Client, next.TimeNanos, false)
            {
                SpaceLimit = next.SpaceLimit,
                Version = next.Version,
                ClockNanos = next.ClockNanos,
                StepBackNanos = next.StepBackNanos,
                ElapsedNanos = next.ElapsedNanos,
                IsLargeStep = next.IsLargeStep,
            }, next.Operation, _result);
            if (ordered.TryGetValue(Key(next.Operation), out HistoryEntry? entry))
            {
                SimulationException.Require(_result.AsSpan(0, length).SequenceEqual(entry.Result),
                    $"operation {i} of the order has another result than its client was given");
            }
            TryReads(service, reads, i + 1);
        }
    }

    /// <summary>Executes the reads that may have taken place after this many operations.</summary>
    private void TryReads(IService service, List<WindowedRead> reads, long executed)
    {
        foreach ((HistoryEntry read, long earliest, long latest) in reads)
        {
            if (executed < earliest || executed > latest)
            {
                continue;
            }
            // The replicas may have gone over to a later version since the last operation.
            int before = executed > 0 ? _order[(int)executed - 1].Version : 0;
            int after = executed < _order.Count ? _order[(int)executed].Version : ProtocolVersion.Latest;
            if (IsRight(service, read, before) || (after != before && IsRight(service, read, after)))
            {
                _rightAfter[read].Add(executed);
            }
        }
    }

    private bool IsRight(IService service, HistoryEntry read, int version)
    {
        var context = new ExecutionContext(new ClientId(read.Client), 0, true) { Version = version };
        int length = service.Execute(context, read.Operation, _result);
        return _result.AsSpan(0, length).SequenceEqual(read.Result);
    }

    /// <summary>A read, and the range of positions that preceding and following ordered operations leave it.</summary>
    private readonly record struct WindowedRead(HistoryEntry Entry, long Earliest, long Latest);

    private WindowedRead Window(HistoryEntry read)
    {
        (long earliest, long latest) = (0, _order.Count);
        foreach (HistoryEntry other in _history)
        {
            if (_placeOf.TryGetValue(Key(other.Operation), out long place))
            {
                if (other.Returned < read.Invoked)
                {
                    earliest = Math.Max(earliest, place);
                }
                if (other.Invoked > read.Returned)
                {
                    latest = Math.Min(latest, place - 1);
                }
            }
        }
        return new WindowedRead(read, earliest, latest);
    }

    /// <summary>
    /// Walks through real time: an operation takes effect after all that had returned at its invocation. A read takes
    /// its earliest valid position, which constrains the others least.
    /// </summary>
    private void CheckOrder()
    {
        var moments = new List<(long Moment, HistoryEntry Entry)>();
        foreach (HistoryEntry entry in _history.Where(Completed))
        {
            moments.Add((entry.Invoked, entry));
            moments.Add((entry.Returned, entry));
        }
        moments.Sort((a, b) => a.Moment.CompareTo(b.Moment));
        var notBefore = new Dictionary<HistoryEntry, long>();
        long reached = 0;
        foreach ((long moment, HistoryEntry entry) in moments)
        {
            if (moment == entry.Invoked)
            {
                notBefore[entry] = reached;
                continue;
            }
            if (_placeOf.TryGetValue(Key(entry.Operation), out long place))
            {
                SimulationException.Require(place > notBefore[entry],
                    $"operation {place - 1} of the order was invoked when later ones had been seen already");
            }
            else
            {
                place = _rightAfter[entry].FirstOrDefault(after => after >= notBefore[entry], -1);
                SimulationException.Require(place >= 0,
                    $"a read-only result of client {entry.Client} fits no state of its time");
            }
            reached = Math.Max(reached, place);
        }
    }
}
