using System.Buffers.Binary;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// What a server promised to tell clients (Gray and Cheriton, SOSP 1989). Who has a lease may keep results until it is
/// told that a part of the state has changed on which they rest. Until it says that this has reached it, or its lease
/// ends, no reply leaves here that shows the change. So a result that was kept is as good as one that is asked for
/// (docs/protocol.md, "Leases").
/// </summary>
/// <param name="places">Slots of all clients.</param>
/// <param name="send">Sends a GRANT; whether it grants what was asked for last.</param>
internal sealed class LeaseTable(int clients, int places, IEntropy entropy, Action<LeaseHolder, bool> send)
{
    /// <summary>How long a lease lasts from the moment that it is asked for, microseconds.</summary>
    public const long TermMicros = Lease.TermMicros;

    private const long ResendMicros = 10_000;

    /// <summary>
    /// A client that took note of nothing until its lease ended gets none for so long; four times as long each time.
    /// </summary>
    private const long RefusalMicros = 8 * TermMicros;

    /// <summary>So a liar holds up the others for less than a hundredth of the time.</summary>
    private const long LongestRefusalMicros = 16 * RefusalMicros;

    /// <summary>
    /// Who made the others wait longer gets no more time either, all its delays together; less what is forgotten.
    /// </summary>
    private const long PatienceMicros = TermMicros / 4;

    /// <summary>One part in so many of time that passes is forgotten.</summary>
    private const int ForgottenParts = 16;

    private readonly LeaseHolder?[] _ofClient = new LeaseHolder?[clients];
    private readonly List<LeaseHolder> _holders = [];
    private readonly long[] _refusedUntilMicros = new long[clients];

    // The last one, until the client has made up for it.
    private readonly long[] _refusalMicros = new long[clients];

    // How long others have waited for each client, and when that was last brought up to date.
    private readonly (long Micros, long AtMicros)[] _delays = new (long, long)[clients];
    private readonly TouchedParts _parts = new();

    // Of each slot one more than the change that its reply waits for; 0: it does not wait.
    private readonly long[] _waitsFor = new long[places];
    private readonly List<int> _waiting = [];
    private long _changes;

    // What was touched together with, or after, something that a client has not taken note of: the change that it must
    // know first.
    private readonly Dictionary<int, long> _unsettled = [];

    // Of the last change after which anything may be different.
    private long _everything;
    private long _nowMicros;
    private long _quietUntilMicros;

    /// <summary>Where the next execution is to name what it touches; null while nobody has a lease.</summary>
    public TouchedParts? Parts
    {
        get
        {
            _parts.Clear();
            return _holders.Count > 0 ? _parts : null;
        }
    }

    /// <summary>When <see cref="Tick"/> is wanted at the latest.</summary>
    public long NextDeadlineMicros
    {
        get
        {
            long next = _waiting.Count > 0 && _quietUntilMicros > _nowMicros ? _quietUntilMicros : long.MaxValue;
            foreach (LeaseHolder holder in _holders)
            {
                next = holder.KnowsAll ? next : Math.Min(next, Math.Min(holder.ResendMicros, holder.UntilMicros));
            }
            return next;
        }
    }

    /// <summary>
    /// This server may have forgotten what it promised before it started: it answers nobody until all of that has
    /// ended.
    /// </summary>
    public void BeQuietSince(long startMicros) => _quietUntilMicros = startMicros + TermMicros;

    /// <summary>Anything in the state may be different from now on.</summary>
    public void EverythingChanges()
    {
        _everything = ++_changes;
        foreach (LeaseHolder holder in _holders)
        {
            Tell(holder, LeaseHolder.Everything);
        }
    }

    /// <summary>
    /// A client asks for a lease, or for more time, and says what has reached it. The message is authentic.
    /// </summary>
    /// <param name="grants">Whether it gets any.</param>
    public void OnLease(int client, in Lease lease, bool grants = true)
    {
        LeaseHolder holder = _ofClient[client] ??= new LeaseHolder(client);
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
            holder.Begin(NewLife(), _nowMicros);
            holder.UntilMicros = long.MaxValue;
        }
        else if (holder.Life == lease.Life)
        {
            bool knewAll = holder.KnowsAll;
            holder.Knows(lease.Told);
            if (!knewAll)
            {
                holder.IsSlow |= DelaysTooMuch(holder);
            }
            holder.UntilMicros = grants && holder.KnowsAll && !holder.IsSlow ? long.MaxValue : holder.UntilMicros;
        }
        else if (!holder.IsToldAll)
        {
            // What it has kept rests on other promises than these, and it gets no more time until it knows. Replies go
            // on waiting for it.
            holder.Life = NewLife();
            _changes++;
            Tell(holder, LeaseHolder.Everything);
        }
        holder.AskedMicros = lease.AskedMicros;
        holder.ResendMicros = _nowMicros + ResendMicros;
        send(holder, holder.UntilMicros == long.MaxValue);
    }

    /// <summary>
    /// An operation has been executed that named what it touched in <see cref="Parts"/>: others are told what changed
    /// of what they may have kept.
    /// </summary>
    /// <returns>The last change that has to be known before the reply may leave; 0: none.</returns>
    public long Executed(int client)
    {
        _changes += _parts.AnyChanged ? 1 : 0;
        bool settled = true, told = false;
        foreach (LeaseHolder holder in _holders)
        {
            if (holder.Client == client)
            {
                Promise(holder);
            }
            else if (_parts.AnyChanged)
            {
                TellChanges(holder);
            }
            settled &= holder.KnowsAll;
            // Who has not taken note that everything changed may have kept what is promised no longer.
            told |= _parts.AnyChanged && (holder.IsToldAll || holder.LastTold == _changes);
        }
        if (settled)
        {
            _unsettled.Clear();
            return 0;
        }
        return Settle(told || _parts.IsAll ? _changes : 0);
    }

    /// <summary>
    /// An operation may show one part as a change left it that somebody does not know of in another part. What it says
    /// must wait, and so must all that comes after it in the order.
    /// </summary>
    private long Settle(long last)
    {
        foreach (uint touched in _parts.Touched)
        {
            last = Math.Max(last, _unsettled.GetValueOrDefault((int)(touched >> 1)));
        }
        if (last > 0)
        {
            foreach (uint touched in _parts.Touched)
            {
                _unsettled[(int)(touched >> 1)] = last;
            }
            _everything = _parts.IsAll ? last : _everything;
        }
        return last;
    }

    private void Promise(LeaseHolder holder)
    {
        if (_parts.IsAll)
        {
            holder.PromiseAll();
        }
        foreach (uint touched in _parts.Touched)
        {
            holder.Promise((int)(touched >> 1));
        }
    }

    private void TellChanges(LeaseHolder holder)
    {
        if (_parts.IsAll)
        {
            Tell(holder, LeaseHolder.Everything);
            return;
        }
        foreach (uint touched in _parts.Touched)
        {
            if ((touched & 1) != 0 && holder.IsPromised((int)(touched >> 1)))
            {
                Tell(holder, (int)(touched >> 1));
            }
        }
    }

    /// <summary>It goes out at the end of this wake-up, with whatever else changes until then.</summary>
    private void Tell(LeaseHolder holder, int part)
    {
        holder.ToldMicros = holder.KnowsAll ? _nowMicros : holder.ToldMicros;
        holder.Tell(_changes, part);
        holder.ResendMicros = _nowMicros;
    }

    /// <summary>Whether nothing may be answered yet that shows this change; or nothing at all.</summary>
    public bool MustWait(long change)
    {
        bool must = _nowMicros < _quietUntilMicros;
        foreach (LeaseHolder holder in _holders)
        {
            must |= holder.FirstUnknown <= Math.Max(change, _everything);
        }
        return must;
    }

    /// <summary>
    /// Whether the reply of a slot may leave, which shows this change; if not, it waits until the change is known.
    /// </summary>
    public bool MayReply(int place, long change)
    {
        bool waits = MustWait(change);
        if (waits && _waitsFor[place] == 0)
        {
            _waiting.Add(place);
        }
        else if (!waits && _waitsFor[place] != 0)
        {
            _waiting.Remove(place);
        }
        _waitsFor[place] = waits ? change + 1 : 0;
        return !waits;
    }

    public bool IsWaiting(int place) => _waitsFor[place] != 0;

    /// <summary>A slot whose reply need not wait any longer.</summary>
    public bool TryTakeReady(out int place)
    {
        for (int i = 0; i < _waiting.Count; i++)
        {
            place = _waiting[i];
            if (!MustWait(_waitsFor[place] - 1))
            {
                _waitsFor[place] = 0;
                _waiting.RemoveAt(i);
                return true;
            }
        }
        place = -1;
        return false;
    }

    /// <summary>Time passes: leases end, and what nobody took note of is said again.</summary>
    public void Tick(long nowMicros)
    {
        _nowMicros = nowMicros;
        for (int i = _holders.Count - 1; i >= 0; i--)
        {
            LeaseHolder holder = _holders[i];
            // The LEASE came before this moment, whenever exactly.
            holder.UntilMicros = Math.Min(holder.UntilMicros, nowMicros + TermMicros);
            if (nowMicros >= holder.UntilMicros)
            {
                _holders.RemoveAt(i);
                NoteEnd(holder);
            }
            else if (!holder.KnowsAll && nowMicros >= holder.ResendMicros)
            {
                holder.ResendMicros = nowMicros + ResendMicros;
                send(holder, false);
            }
        }
    }

    /// <summary>It has taken note of something, after some time in which others may have waited for it.</summary>
    private bool DelaysTooMuch(LeaseHolder holder)
    {
        ref (long Micros, long AtMicros) delays = ref _delays[holder.Client];
        long waited = _nowMicros - holder.ToldMicros;
        long before = Math.Max(0, delays.Micros - ((_nowMicros - delays.AtMicros) / ForgottenParts));
        if (holder.KnowsAll)
        {
            delays = (before + waited, _nowMicros);
        }
        return before + waited > PatienceMicros;
    }

    private void NoteEnd(LeaseHolder holder)
    {
        ref long refusal = ref _refusalMicros[holder.Client];
        if (!holder.KnowsAll || holder.IsSlow)
        {
            refusal = Math.Clamp(4 * refusal, RefusalMicros, LongestRefusalMicros);
            _refusedUntilMicros[holder.Client] = _nowMicros + refusal;
        }
        else if (_nowMicros - holder.BeganMicros >= refusal)
        {
            // A lease that ends well makes up for a failure when it has lasted as long as the refusal.
            refusal = 0;
        }
    }

    private ulong NewLife()
    {
        Span<byte> life = stackalloc byte[sizeof(ulong)];
        entropy.Fill(life);
        return BinaryPrimitives.ReadUInt64LittleEndian(life) | 1;
    }
}
