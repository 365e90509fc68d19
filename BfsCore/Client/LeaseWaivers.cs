using BfsCore.Messages;

namespace BfsCore.Client;

/// <summary>
/// The parts that a client does not cache for now, so that nobody waits for it to acknowledge their invalidations.
/// It waives a part before those waits would cost it the whole lease (docs/internals/leases.md, "Leases"). Which parts
/// it chooses affects only speed.
/// </summary>
/// <param name="termMicros">How long the client relies on a grant, from its request.</param>
internal sealed class LeaseWaivers(int quorum, long termMicros)
{
    /// <summary>How long LEASE messages name a part after its last invalidation.</summary>
    public const long ListedMicros = 2_000_000;

    /// <summary>Two thirds of what replicas allow, at their rate of decay. Below it, caching is worth more.</summary>
    private const long TotalBudgetMicros = Lease.TermMicros / 6;
    private const int TotalDecayDivisor = 16;

    /// <summary>A part that has caused this much of the delay is contended.</summary>
    private const long PartBudgetMicros = Lease.TermMicros / 16;
    private const int PartDecayDivisor = 32;

    private const int MaxTracked = 1024;

    private readonly List<(int Part, long ListedUntilMicros)> _waived = [];

    // The time that others have waited for this client's acknowledgments of each part, and when that was updated.
    private readonly Dictionary<int, (long Micros, long AtMicros)> _delays = [];
    private (long Micros, long AtMicros) _total;

    public bool Contains(int part) => IndexOf(part) >= 0;

    /// <summary>One replica has invalidated a part, and waits a round trip for the acknowledgment.</summary>
    public void NoteInvalidated(int part, long roundTripMicros, long nowMicros)
    {
        if (IndexOf(part) is >= 0 and int index)
        {
            _waived[index] = (part, nowMicros + ListedMicros);
            return;
        }
        if (_delays.Count == MaxTracked)
        {
            _delays.Clear();
        }
        long delay = (_delays[part] = Grown(_delays.GetValueOrDefault(part), PartDecayDivisor)).Micros;
        _total = Grown(_total, TotalDecayDivisor);
        // A single change is no contention, however slow the link.
        if (_total.Micros >= TotalBudgetMicros && delay > Math.Max(PartBudgetMicros, 3 * roundTripMicros / 2)
            && _waived.Count < Lease.MaxWaived)
        {
            _waived.Add((part, nowMicros + ListedMicros));
        }

        // The replicas wait at the same time.
        (long Micros, long AtMicros) Grown((long Micros, long AtMicros) sum, int decayDivisor) =>
            (Math.Max(0, sum.Micros - ((nowMicros - sum.AtMicros) / decayDivisor)) + (roundTripMicros / quorum),
                nowMicros);
    }

    /// <summary>The parts for the LEASE with this request time.</summary>
    /// <returns>Their number.</returns>
    public int List(long askedMicros, Span<ushort> parts)
    {
        int count = 0;
        foreach ((int part, long untilMicros) in _waived)
        {
            if (askedMicros < untilMicros)
            {
                parts[count++] = (ushort)part;
            }
        }
        return count;
    }

    /// <summary>Removes a part once every grant for a LEASE that named it has expired.</summary>
    public bool TryEnd(long nowMicros, out int part)
    {
        for (int i = 0; i < _waived.Count; i++)
        {
            if (nowMicros >= _waived[i].ListedUntilMicros + termMicros)
            {
                part = _waived[i].Part;
                _waived.RemoveAt(i);
                return true;
            }
        }
        part = 0;
        return false;
    }

    private int IndexOf(int part)
    {
        int index = _waived.Count - 1;
        while (index >= 0 && _waived[index].Part != part)
        {
            index--;
        }
        return index;
    }
}
