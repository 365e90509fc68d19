using System.Buffers.Binary;
using BfsCore.Messages;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// A server's leases (Gray and Cheriton, SOSP 1989). A lease holder may cache a result until a part of the state on
/// which it depends is invalidated. No reply that shows a change is sent until the holder has acknowledged the
/// invalidation or its lease has expired. So a cached result is as current as a new read (docs/internals/leases.md,
/// "Leases").
/// </summary>
/// <param name="places">The number of slots of all clients.</param>
/// <param name="send">Sends a GRANT; the flag says whether it grants the client's last request.</param>
internal sealed class LeaseTable(int clients, int places, IEntropy entropy, Action<LeaseHolder, bool> send)
{
    /// <summary>In place of the client that made a change: all are notified.</summary>
    public const int NoClient = -1;

    /// <summary>The lease term, counted from the client's request.</summary>
    public const long TermMicros = Lease.TermMicros;

    private const long ResendMicros = 10_000;

    /// <summary>
    /// How long a client is refused leases after one expired unacknowledged; the time quadruples with each repeat.
    /// </summary>
    private const long RefusalMicros = 8 * TermMicros;

    /// <summary>With this bound, a faulty client delays the others for less than 1% of the time.</summary>
    private const long MaxRefusalMicros = 16 * RefusalMicros;

    /// <summary>
    /// A lease is not renewed once its client's accumulated delays of others, after decay, exceed this.
    /// </summary>
    private const long DelayBudgetMicros = TermMicros / 4;

    /// <summary>Accumulated delay decays by the elapsed time divided by this.</summary>
    private const int DecayDivisor = 16;

    private readonly LeaseHolder?[] _byClient = new LeaseHolder?[clients];
    private readonly List<LeaseHolder> _holders = [];
    private readonly long[] _refusedUntilMicros = new long[clients];

    // Each client's last refusal time, until a good lease resets it.
    private readonly long[] _refusalMicros = new long[clients];

    // Each client's accumulated delay of others, and when it was last updated.
    private readonly (long Micros, long AtMicros)[] _delays = new (long, long)[clients];
    private readonly TouchedParts _parts = new();

    // For each slot, what its reply waits for; null if it does not wait.
    private readonly AwaitedInvalidations?[] _waitsFor = new AwaitedInvalidations?[places];
    private readonly List<int> _waiting = [];
    private long _changes;

    // The parts that operations with withheld replies have touched.
    private readonly Dictionary<int, Dependencies> _unsettled = [];

    // Every reply waits for the invalidations of this change and of all earlier ones.
    private long _everything;
    private long _nowMicros;
    private long _quietUntilMicros;

    /// <summary>Where the next execution records the parts that it touches; null while there are no leases.</summary>
    public TouchedParts? Parts
    {
        get
        {
            _parts.Clear();
            return _holders.Count > 0 ? _parts : null;
        }
    }

    /// <summary>When <see cref="Tick"/> is next due.</summary>
    public long NextDeadlineMicros
    {
        get
        {
            long next = _waiting.Count > 0 && _quietUntilMicros > _nowMicros ? _quietUntilMicros : long.MaxValue;
            foreach (LeaseHolder holder in _holders)
            {
                if (!holder.IsAcknowledged)
                {
                    next = Math.Min(next, Math.Min(holder.ResendMicros, holder.UntilMicros));
                }
            }
            return next;
        }
    }

    /// <summary>
    /// Withholds all replies for one lease term: this server may have lost leases that it granted before it started.
    /// </summary>
    public void StartQuietPeriod(long startMicros) => _quietUntilMicros = startMicros + TermMicros;

    public void EverythingChanges()
    {
        _everything = ++_changes;
        foreach (LeaseHolder holder in _holders)
        {
            Invalidate(holder, LeaseHolder.Everything);
        }
    }

    /// <summary>
    /// A rollback brings back deleted objects, which clients may still cache, and executing old deletions again would
    /// end the promises of their numbers' later uses. So any part may be cached.
    /// </summary>
    public void OnRolledBack() => _holders.ForEach(holder => holder.Promised.AddAll());

    /// <summary>
    /// Handles an authenticated LEASE, which requests or renews a lease and acknowledges invalidations.
    /// </summary>
    /// <param name="grants">Whether a lease may be granted or renewed.</param>
    public void OnLease(int client, in Lease lease, bool grants = true)
    {
        LeaseHolder holder = _byClient[client] ??= new LeaseHolder(client);
        bool isNew = !_holders.Contains(holder);
        if (!isNew && lease.AskedMicros <= holder.AskedMicros)
        {
            return;
        }
        if (isNew)
        {
            if (!grants || _nowMicros < _refusedUntilMicros[client])
            {
                return;
            }
            _holders.Add(holder);
            holder.Begin(NewIncarnation(), _nowMicros);
            holder.UntilMicros = long.MaxValue;
        }
        else if (holder.Incarnation == lease.Life)
        {
            bool wasAcknowledged = holder.IsAcknowledged;
            holder.Acknowledge(lease.Told);
            if (!wasAcknowledged)
            {
                holder.IsSlow |= ExceedsDelayBudget(holder);
            }
            if (grants && holder.IsAcknowledged && !holder.IsSlow)
            {
                holder.UntilMicros = long.MaxValue;
            }
        }
        else if (!holder.MayCacheAnyPart)
        {
            // The client's cache depends on another incarnation's promises. The lease is not renewed until it
            // acknowledges the invalidation, and replies keep waiting for it.
            holder.Incarnation = NewIncarnation();
            _changes++;
            Invalidate(holder, LeaseHolder.Everything);
        }
        holder.NoteRequest(lease);
        holder.ResendMicros = _nowMicros + ResendMicros;
        send(holder, holder.UntilMicros == long.MaxValue);
    }

    /// <summary>
    /// Processes the <see cref="Parts"/> that an executed operation touched: invalidates the changed ones at the other
    /// clients that may have cached them.
    /// </summary>
    /// <returns>What must be acknowledged before the reply is sent.</returns>
    public AwaitedInvalidations Executed(int client)
    {
        _changes += _parts.AnyChanged ? 1 : 0;
        bool settled = true;
        AwaitedInvalidations awaited = default;
        foreach (LeaseHolder holder in _holders)
        {
            if (holder.Client == client)
            {
                Promise(holder);
            }
            else if (_parts.AnyChanged)
            {
                InvalidateChanged(holder);
            }
            settled &= holder.IsAcknowledged;
            if (_parts.AnyChanged && (holder.MayCacheAnyPart || holder.LastPending == _changes))
            {
                awaited = awaited.Union(AwaitedInvalidations.Of(holder, _changes));
            }
        }
        if (settled)
        {
            _unsettled.Clear();
            return default;
        }
        // Every later operation depends on one that has seen all parts.
        if (_parts.IsAll || _parts.IsAllCopied)
        {
            _everything = _changes;
        }
        return Settle(awaited);
    }

    /// <summary>
    /// Propagates dependencies: an operation may see, in one part, a change whose invalidation of another part is
    /// unacknowledged. Its reply must wait, and so must those of all later operations that conflict with it. Two reads
    /// of a part do not conflict.
    /// </summary>
    private AwaitedInvalidations Settle(AwaitedInvalidations awaited)
    {
        for (int i = 0; i < _parts.Touched.Length; i++)
        {
            Dependencies before = _unsettled.GetValueOrDefault((int)(_parts.Touched[i] >> 1));
            awaited = awaited.Union(StillPending(_parts.Objects[i].IsChanged ? before.OfChange : before.OfRead));
        }
        for (int i = 0; awaited.LastChange > 0 && i < _parts.Touched.Length; i++)
        {
            int part = (int)(_parts.Touched[i] >> 1);
            Dependencies before = _unsettled.GetValueOrDefault(part);
            _unsettled[part] = new(_parts.Objects[i].IsChanged ? awaited : before.OfRead,
                StillPending(before.OfChange).Union(awaited));
        }
        return awaited;
    }

    /// <summary>Drops the clients that have acknowledged, or a union would await their later invalidations.</summary>
    private AwaitedInvalidations StillPending(AwaitedInvalidations awaited)
    {
        AwaitedInvalidations pending = default;
        for (int i = 0; awaited.LastChange > 0 && i < _holders.Count; i++)
        {
            if (awaited.IsPendingAt(_holders[i]))
            {
                pending = pending.Union(AwaitedInvalidations.Of(_holders[i], awaited.LastChange));
            }
        }
        return pending;
    }

    private void Promise(LeaseHolder holder)
    {
        holder.DropOverflowedPromises();
        if (_parts.IsAll)
        {
            holder.Promised.AddAll();
            return;
        }
        for (int i = 0; i < _parts.Touched.Length; i++)
        {
            (int part, (ushort tag, bool isDeleted, _)) = ((int)(_parts.Touched[i] >> 1), _parts.Objects[i]);
            if (isDeleted)
            {
                holder.Promised.Remove(part, tag);
            }
            else
            {
                holder.Promised.Add(part, tag);
            }
        }
    }

    private void InvalidateChanged(LeaseHolder holder)
    {
        if (_parts.IsAll)
        {
            Invalidate(holder, LeaseHolder.Everything);
            return;
        }
        for (int i = 0; i < _parts.Touched.Length; i++)
        {
            uint touched = _parts.Touched[i];
            if ((touched & 1) != 0 && holder.MustAcknowledge((int)(touched >> 1), _parts.Objects[i].Tag))
            {
                Invalidate(holder, (int)(touched >> 1));
            }
        }
    }

    /// <summary>Queues an invalidation. It is sent at the end of this wake-up, coalesced with later ones.</summary>
    private void Invalidate(LeaseHolder holder, int part)
    {
        if (holder.IsAcknowledged)
        {
            holder.PendingSinceMicros = _nowMicros;
        }
        holder.Invalidate(_changes, part);
        holder.ResendMicros = _nowMicros;
    }

    /// <summary>Whether a reply must wait; all replies do during the quiet period.</summary>
    public bool MustWait(AwaitedInvalidations awaited)
    {
        bool must = _nowMicros < _quietUntilMicros;
        foreach (LeaseHolder holder in _holders)
        {
            must |= awaited.IsPendingAt(holder) || holder.FirstPending <= _everything;
        }
        return must;
    }

    /// <summary>Whether a slot's reply may be sent; if not, it waits for the acknowledgments.</summary>
    public bool MayReply(int place, AwaitedInvalidations awaited)
    {
        bool waits = MustWait(awaited);
        if (waits && !IsWaiting(place))
        {
            _waiting.Add(place);
        }
        else if (!waits && IsWaiting(place))
        {
            _waiting.Remove(place);
        }
        _waitsFor[place] = waits ? awaited : null;
        return !waits;
    }

    public bool IsWaiting(int place) => _waitsFor[place] is not null;

    /// <summary>Dequeues a slot whose reply may now be sent.</summary>
    public bool TryTakeReady(out int place)
    {
        for (int i = 0; i < _waiting.Count; i++)
        {
            place = _waiting[i];
            if (!MustWait(_waitsFor[place]!.Value))
            {
                _waitsFor[place] = null;
                _waiting.RemoveAt(i);
                return true;
            }
        }
        place = -1;
        return false;
    }

    /// <summary>Expires leases, and retransmits unacknowledged invalidations.</summary>
    public void Tick(long nowMicros)
    {
        _nowMicros = nowMicros;
        for (int i = _holders.Count - 1; i >= 0; i--)
        {
            LeaseHolder holder = _holders[i];
            // The LEASE arrived before this tick, so this expiry is conservative.
            holder.UntilMicros = Math.Min(holder.UntilMicros, nowMicros + TermMicros);
            if (nowMicros >= holder.UntilMicros)
            {
                _holders.RemoveAt(i);
                OnExpired(holder);
            }
            else if (!holder.IsAcknowledged && nowMicros >= holder.ResendMicros)
            {
                holder.ResendMicros = nowMicros + ResendMicros;
                send(holder, false);
            }
        }
    }

    /// <summary>Accounts for an acknowledgment's delay; returns whether the client has exceeded its budget.</summary>
    private bool ExceedsDelayBudget(LeaseHolder holder)
    {
        ref (long Micros, long AtMicros) delays = ref _delays[holder.Client];
        long waited = _nowMicros - holder.PendingSinceMicros;
        long before = Math.Max(0, delays.Micros - ((_nowMicros - delays.AtMicros) / DecayDivisor));
        if (holder.IsAcknowledged)
        {
            delays = (before + waited, _nowMicros);
        }
        return before + waited > DelayBudgetMicros;
    }

    private void OnExpired(LeaseHolder holder)
    {
        ref long refusal = ref _refusalMicros[holder.Client];
        if (!holder.IsAcknowledged || holder.IsSlow)
        {
            // Penalties are forgotten after a lease that outlasted the longest.
            bool isForgotten = _nowMicros - holder.BeganMicros > MaxRefusalMicros;
            refusal = isForgotten ? RefusalMicros : Math.Clamp(4 * refusal, RefusalMicros, MaxRefusalMicros);
            _refusedUntilMicros[holder.Client] = _nowMicros + refusal;
        }
        else if (_nowMicros - holder.BeganMicros >= refusal)
        {
            // A lease that ends cleanly resets the backoff if it lasted as long as the last refusal.
            refusal = 0;
        }
    }

    private ulong NewIncarnation()
    {
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        entropy.Fill(bytes);
        return BinaryPrimitives.ReadUInt64LittleEndian(bytes) | 1;
    }

    /// <summary>What the next read of a part waits for, and what its next change.</summary>
    private readonly record struct Dependencies(AwaitedInvalidations OfRead, AwaitedInvalidations OfChange);
}
