using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Client;

/// <summary>
/// The replicas' promises to send invalidations, and the invalidations so far. A result may be cached if 2f+1 of the
/// replicas that gave it had promised before it was requested. It is valid while all promises hold and nothing that it
/// depends on has changed (docs/internals/leases.md, "Leases"). Leases are requested only while <see cref="Use"/> is
/// called.
/// </summary>
/// <remarks>
/// To cache results: take <see cref="Stamp"/> before invoking an operation; in <see cref="IClientHandler.Completed"/>,
/// see whether <see cref="BftClient.ResultMayBeKept"/>; and before a result is used again, ask <see cref="Holds"/> for
/// each part that it rests on. What the client changes itself it drops itself, when the change begins and when it ends.
/// </remarks>
public sealed class ClientLease
{
    /// <summary>
    /// The client counts a lease shorter than replicas do, microseconds: clocks may differ by an eighth in speed.
    /// </summary>
    private const long TermMicros = Lease.TermMicros * 7 / 8;

    private const long RenewMicros = TermMicros / 3;

    /// <summary>How long after its last use a lease is still renewed.</summary>
    private const long IdleMicros = 30_000_000;

    private readonly int _quorum;
    private readonly Promise[] _promises;
    private readonly Sender _ask;
    private readonly LeaseWaivers _waivers;

    // Stamps of the parts that changed since everything did last.
    private readonly Dictionary<int, long> _changed = [];
    private long _allChanged;
    private long _untilMicros;
    private long _askedMicros;
    private long _epochMicros;
    private long _renewedMicros = -RenewMicros;
    private long _usedMicros = long.MinValue / 2;

    internal ClientLease(int n, int quorum, Sender ask)
    {
        (_quorum, _ask) = (quorum, ask);
        _promises = new Promise[n];
        _waivers = new LeaseWaivers(quorum, TermMicros);
    }

    /// <summary>Sends a LEASE, which acknowledges the invalidations up to <paramref name="told"/>.</summary>
    internal delegate void Sender(int replica, long askedMicros, ulong incarnation, long told,
        ReadOnlySpan<ushort> waived);

    private struct Promise
    {
        public ulong Incarnation;
        public long AskedMicros;
        public long UntilMicros;
        public long RoundTripMicros;

        // The last invalidation received, which tells retransmissions apart.
        public long Told;
    }

    /// <summary>Moves with everything that changes. What is asked for now is of this stamp or a later one.</summary>
    public long Stamp { get; private set; }

    /// <summary>The replicas that promised to tell of changes, one bit for each.</summary>
    internal ulong Promised { get; private set; }

    /// <summary>How often all cached results were invalidated because a replica's promise ended.</summary>
    public long Breaks { get; private set; }

    /// <summary>
    /// Selects the parts that may be <see cref="LeaseWaivers">waived</see> while others keep changing them. A waived
    /// part counts as changed, so one whose change is a signal must not be selected. Null: none.
    /// </summary>
    internal Func<uint, bool>? MayWaive { get; set; }

    /// <summary>How many waivers have run their course.</summary>
    internal long WaiversEnded { get; private set; }

    /// <summary>When <see cref="Tick"/> is wanted at the latest.</summary>
    internal long NextDeadlineMicros =>
        _renewedMicros + RenewMicros - _usedMicros < IdleMicros ? _renewedMicros + RenewMicros : long.MaxValue;

    /// <summary>
    /// Replicas ignore a LEASE that is older than their last. So its times start from the wall clock's, and are later
    /// than those of an earlier process, which may have had a lease too.
    /// </summary>
    internal void Begin(Instant now) => _epochMicros = (now.WallNanos / 1000) - now.MonotonicMicros;

    /// <summary>The caller wants to cache results.</summary>
    public void Use(long nowMicros)
    {
        _usedMicros = nowMicros;
        Tick(nowMicros);
    }

    /// <summary>Whether a part is as it was at a stamp.</summary>
    /// <param name="nowMicros">The time now, not of the last wake-up: this process may have been suspended
    /// since.</param>
    public bool Holds(uint part, long stamp, long nowMicros)
    {
        int number = (int)(part & (TouchedParts.Count - 1));
        return IsHeld(nowMicros) && stamp >= _allChanged && stamp >= _changed.GetValueOrDefault(number)
            && !_waivers.Contains(number);
    }

    /// <summary>Whether enough replicas have promised to tell of changes.</summary>
    public bool IsHeld(long nowMicros)
    {
        if (nowMicros >= _untilMicros)
        {
            DropEnded(nowMicros);
        }
        return nowMicros < _untilMicros;
    }

    /// <summary>Whether a result may be cached.</summary>
    /// <param name="promised">The replicas that had promised when it was asked for.</param>
    /// <param name="gave">Those that gave it, of one execution: others may have said the same of a state that was
    /// undone.</param>
    internal bool Covers(ulong promised, long stamp, ulong gave) =>
        stamp >= _allChanged && BitOperations.PopCount(promised & gave & Promised) >= _quorum;

    internal void Tick(long nowMicros)
    {
        while (_waivers.TryEnd(nowMicros, out int part))
        {
            // A replica that has not granted a later LEASE may still honor the waiver, so its promise must end first.
            DropEnded(nowMicros);
            _changed[part] = ++Stamp;
            WaiversEnded++;
        }
        if (nowMicros >= NextDeadlineMicros)
        {
            _renewedMicros = nowMicros;
            for (int i = 0; i < _promises.Length; i++)
            {
                Ask(i, nowMicros, told: 0);
            }
        }
    }

    /// <summary>Each time is later than the last, so that replicas know what is old or came twice.</summary>
    private void Ask(int replica, long nowMicros, long told)
    {
        _askedMicros = Math.Max(nowMicros, _askedMicros + 1);
        Span<ushort> waived = stackalloc ushort[Lease.MaxWaived];
        _ask(replica, _epochMicros + _askedMicros, _promises[replica].Incarnation, told,
            waived[.._waivers.List(_askedMicros, waived)]);
    }

    /// <summary>An authentic GRANT, which is taken note of at once.</summary>
    internal void OnGrant(in Grant grant, long nowMicros)
    {
        // Use may have ended a waiver since this wake-up began; a grant that had expired by then must not count.
        nowMicros = Math.Max(nowMicros, _usedMicros);
        long askedMicros = grant.AskedMicros - _epochMicros;
        if (askedMicros > _askedMicros)
        {
            return;
        }
        Note(grant);
        int replica = grant.Replica.Value;
        ref Promise promise = ref _promises[replica];
        if (askedMicros < promise.AskedMicros)
        {
            // Overtaken; what it says counts all the same, and will be said again.
            return;
        }
        ulong bit = 1UL << replica;
        if (grant.Life != promise.Incarnation)
        {
            Break(bit);
            promise.Told = 0;
        }
        if (askedMicros > promise.AskedMicros)
        {
            promise.RoundTripMicros = Math.Clamp(nowMicros - askedMicros, 0, TermMicros);
        }
        (promise.Incarnation, promise.AskedMicros) = (grant.Life, askedMicros);
        if (grant.Renews)
        {
            promise.UntilMicros = askedMicros + TermMicros;
            Promised |= bit;
            DropEnded(nowMicros);
        }
        if (grant.All || grant.Count > 0)
        {
            NoteContention(grant, ref promise, nowMicros);
            Ask(replica, nowMicros, grant.Number);
        }
    }

    private void Note(in Grant grant)
    {
        if (grant.All)
        {
            EverythingChanged();
        }
        for (int i = 0; i < grant.Count; i++)
        {
            _changed[grant.Part(i)] = ++Stamp;
        }
    }

    private void NoteContention(in Grant grant, ref Promise promise, long nowMicros)
    {
        for (int i = 0; i < grant.Count && grant.Number > promise.Told; i++)
        {
            if (MayWaive?.Invoke(grant.Part(i)) == true)
            {
                _waivers.NoteInvalidated(grant.Part(i), promise.RoundTripMicros, nowMicros);
            }
        }
        promise.Told = Math.Max(promise.Told, grant.Number);
    }

    /// <summary>These replicas promise nothing any more: whatever rests on their word does not count.</summary>
    private void Break(ulong replicas)
    {
        if ((Promised & replicas) != 0)
        {
            Promised &= ~replicas;
            EverythingChanged();
            Breaks++;
        }
    }

    private void EverythingChanged()
    {
        _allChanged = ++Stamp;
        _changed.Clear();
    }

    private void DropEnded(long nowMicros)
    {
        ulong ended = 0;
        long until = long.MaxValue;
        for (int i = 0; i < _promises.Length; i++)
        {
            bool isPromised = (Promised >> i & 1) != 0;
            if (isPromised && _promises[i].UntilMicros <= nowMicros)
            {
                ended |= 1UL << i;
            }
            else if (isPromised)
            {
                until = Math.Min(until, _promises[i].UntilMicros);
            }
        }
        Break(ended);
        _untilMicros = BitOperations.PopCount(Promised) >= _quorum ? until : 0;
    }
}
