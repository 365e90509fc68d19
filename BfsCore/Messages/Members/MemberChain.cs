using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore.Messages.Members;

/// <summary>
/// Finds the present members from what replicas say, for a party without a current state: a client, a command, a
/// replica that was away (docs/internals/membership.md, "Following the chain").
///
/// Signatures do not show that a change was executed. A change is confirmed when one of the administrators' changes
/// names it or a later one, or when f+1 of the members followed so far vouch for it. The longest confirmed chain that
/// is known without a gap is followed.
///
/// Who may sign a change depends on the changes before it, so they are fetched forwards, by number, and nothing is kept
/// unverified. Basic changes need the cluster file's key only, so they may also be fetched by digest, backwards.
/// </summary>
internal sealed class MemberChain(ClusterConfig members)
{
    /// <summary>
    /// The budget of signature checks that bring no progress, per period: one for each replica, and one shared by all
    /// unauthenticated messages.
    /// </summary>
    private const int Checks = 32;
    private const long CheckPeriodMicros = 100_000;

    /// <summary>How many changes are asked for at once.</summary>
    private const int Window = 16;

    /// <summary>
    /// How long to wait for further announced changes before following any, because the members in between may be long
    /// gone.
    /// </summary>
    private const long HoldMicros = 300_000;

    private const int MaxAsked = 1024;

    private readonly ChangeTree _tree = new(members);
    private readonly (long Number, Digest Last)[] _vouched = new (long, Digest)[members.N];
    private readonly AnswerBudget _checks = new(members.N + 1, Checks, Checks, CheckPeriodMicros);
    private readonly HashSet<WantedChange> _asked = [];
    private readonly Queue<WantedChange> _queries = [];
    private bool _hasNews;

    /// <summary>An extended change was seen, so the replicas can be asked by number.</summary>
    private bool _asksByNumber = members.Changes.Any(change => change.IsExtended);
    private long _holdUntilMicros = long.MinValue;

    /// <summary>
    /// The members after the followed changes. The initial changes are taken as confirmed; they may have gaps.
    /// </summary>
    public ClusterConfig Members { get; private set; } = members;

    /// <summary>True if every change that a replica has vouched for is followed.</summary>
    public bool IsUndisputed => Array.TrueForAll(_vouched, v => _tree.Find(v.Last) is { IsFollowed: true });

    /// <summary>The last known change of an address that is authorized, but not followed.</summary>
    public MemberChange? UnconfirmedMove =>
        _tree.Head.Path().LastOrDefault(link => link is { IsFollowed: false, Change.Kind: ChangeKind.Address })?.Change;

    /// <summary>The end of the longest authorized chain without a gap, followed or not.</summary>
    public long HeadNumber => _tree.Head.Number;

    /// <summary>How many changes are held, followed or not.</summary>
    public int KnownCount => _tree.Count;

    /// <summary>The replicas that have another incarnation in <paramref name="after"/>.</summary>
    public static IEnumerable<ReplicaInfo> Replaced(ClusterConfig before, ClusterConfig after) =>
        after.Replicas.Where((now, i) => !before.Replicas[i].PublicKey.Span.SequenceEqual(now.PublicKey.Span)
            || (HasOtherAddress(before, now) && Incarnation(before, now.Id) != Incarnation(after, now.Id)));

    /// <summary>The replicas that have the same incarnation and another address in <paramref name="after"/>.</summary>
    public static IEnumerable<ReplicaInfo> Moved(ClusterConfig before, ClusterConfig after) =>
        after.Replicas.Where(now => HasOtherAddress(before, now)).Except(Replaced(before, after));

    /// <summary>The replicas that have been replaced or have moved.</summary>
    public static IEnumerable<ReplicaInfo> Changed(ClusterConfig before, ClusterConfig after) =>
        Replaced(before, after).Concat(Moved(before, after));

    /// <summary>The number of the change that gave a replica's place to its present machine; 0 for a founder.</summary>
    public static ulong Incarnation(ClusterConfig members, ReplicaId replica)
    {
        for (int i = members.Changes.Count - 1; i >= 0; i--)
        {
            if (members.Changes[i].Principal == replica.Value && members.Changes[i].IsOfReplica)
            {
                return (ulong)members.Changes[i].Number;
            }
        }
        return 0;
    }

    /// <summary>Whether this change and all before it are known and authorized.</summary>
    public bool Has(in Digest change) => _tree.Find(change) is { IsAttached: true };

    /// <summary>The next change to ask the replicas for.</summary>
    public bool TryTakeQuery(out WantedChange wanted) => _queries.TryDequeue(out wanted);

    /// <summary>Begins a round of queries, in which whatever is still missing is asked for again.</summary>
    public void AskAgain()
    {
        _asked.Clear();
        foreach (Digest missing in Members.Authority.AcceptsBasicEncoding ? _tree.Missing : [])
        {
            Ask(new WantedChange(missing));
        }
    }

    /// <summary>Records a member's authenticated statement that this is its last change in force.</summary>
    public void Vouch(ReplicaId replica, long number, in Digest last)
    {
        ref (long Number, Digest Last) vouched = ref _vouched[replica.Value];
        if (number >= vouched.Number && last != vouched.Last)
        {
            ChainLink? before = FindVouched();
            vouched = (number, last);
            _hasNews |= FindVouched() != before;
        }
    }

    /// <summary>The changes of the longest authorized chain that are not followed yet, the last one first.</summary>
    public List<MemberChange> Unfollowed()
    {
        var changes = new List<MemberChange>();
        for (ChainLink link = _tree.Head; !link.IsFollowed; link = link.Parent!)
        {
            changes.Add(link.Change!);
        }
        return changes;
    }

    /// <summary>Takes the longest authorized chain as confirmed, on the word of an operator.</summary>
    public void TrustHead()
    {
        for (int i = 0; i < _vouched.Length; i++)
        {
            Vouch(new ReplicaId(i), _tree.Head.Number, _tree.Head.Digest);
        }
    }

    /// <summary>Handles a MEMBER message, whoever has sent it.</summary>
    /// <param name="isAuthentic">It has a valid MAC of the replica that it names.</param>
    /// <returns>As <see cref="Take"/>.</returns>
    public bool Hear(in MemberMessage message, bool isAuthentic, long nowMicros)
    {
        if (isAuthentic)
        {
            Vouch(message.Replica, message.LastNumber, message.LastDigest);
        }
        bool isKnown = ChangeEncoding.NumberOf(message.Change) == message.LastNumber && Has(message.LastDigest);
        return !isKnown && Take(message.Change, message.LastNumber,
            isAuthentic ? message.Replica : new ReplicaId(Members.N), nowMicros);
    }

    /// <summary>Handles an encoded change or its stub. The bytes may be malformed or hostile.</summary>
    /// <param name="lastNumber">How many changes the sender claims to have.</param>
    /// <param name="payer">
    /// The replica whose budget pays for the checks; null for a command, which has asked for the change itself.
    /// </param>
    /// <returns>
    /// True if the change is progress. Neither a retired key nor an invitation can cause endless progress.
    /// </returns>
    public bool Take(ReadOnlySpan<byte> bytes, long lastNumber, ReplicaId? payer, long nowMicros)
    {
        if (bytes.Length < ChangeEncoding.StubBytes)
        {
            return false;
        }
        if (_tree.Find(MemberChange.DigestOf(bytes)) is { } known)
        {
            // A known but detached change comes from a stored file after a gap: ask for the changes before it.
            AskBefore(known.IsAttached ? default : bytes, lastNumber);
            return false;
        }
        if (payer is { } from && !_checks.TrySpend(from, 1, nowMicros))
        {
            return false;
        }
        _asksByNumber |= ChangeEncoding.IsExtended(bytes);
        if (!MemberChange.TryParse(bytes, out MemberChange change))
        {
            AskBefore(bytes, lastNumber);
            return false;
        }
        bool isProgress = _tree.Find(change.Previous) is { IsAttached: true } parent
            ? Attach(change, parent, lastNumber, nowMicros) : KeepIfVerifiable(change, lastNumber);
        _checks.Give(isProgress ? 1 : 0);
        return isProgress;
    }

    /// <summary>Follows what has been confirmed since the last call.</summary>
    /// <returns>The changes that <see cref="Members"/> has gained, in order.</returns>
    public IReadOnlyList<MemberChange> Advance(long nowMicros)
    {
        if (!_hasNews || nowMicros < _holdUntilMicros)
        {
            return [];
        }
        _hasNews = false;
        if (ChooseTip() is not { } tip || _tree.Follow(tip) is not { Length: > 0 } gained)
        {
            return [];
        }
        ClusterConfig before = Members;
        Members = gained[0].Previous == before.LastDigest && before.Changes.Count == before.LastNumber
            ? before.Then(gained) : before.After(tip.Path().Select(link => link.Change!));
        foreach (ReplicaInfo successor in Replaced(before, Members))
        {
            _vouched[successor.Id.Value] = default;
        }
        return gained;
    }

    private static bool HasOtherAddress(ClusterConfig before, ReplicaInfo now) =>
        before.Replicas[now.Id.Value] is var was && (was.Host, was.Port) != (now.Host, now.Port);

    private bool Attach(MemberChange change, ChainLink parent, long lastNumber, long nowMicros)
    {
        ChainLink head = _tree.Head;
        if (!_tree.TryAttach(change, parent))
        {
            return false;
        }
        _hasNews = true;
        bool isProgress = _tree.Head != head;
        if (_asksByNumber && isProgress)
        {
            _holdUntilMicros = lastNumber > _tree.Head.Number ? nowMicros + HoldMicros : long.MinValue;
            AskAhead(lastNumber);
        }
        else if (_asksByNumber && lastNumber > change.Number)
        {
            Ask(new WantedChange(Number: change.Number + 1));
        }
        return isProgress;
    }

    private bool KeepIfVerifiable(MemberChange change, long lastNumber)
    {
        Authority present = _tree.Head.Authority!;
        if (change.IsExtended || !present.AcceptsBasicEncoding || !Members.Authority.AcceptsBasicEncoding)
        {
            AskBefore(change.Bytes.Span, lastNumber);
            return false;
        }
        if (!present.Authorizes(change))
        {
            return false;
        }
        _tree.KeepDetached(change);
        if (_tree.Find(change.Previous) is null)
        {
            Ask(new WantedChange(change.Previous));
        }
        return true;
    }

    /// <summary>
    /// Asks for the changes that are needed to verify this one: those after the head, or those of another branch.
    /// </summary>
    private void AskBefore(ReadOnlySpan<byte> bytes, long lastNumber)
    {
        if (bytes.IsEmpty || !_asksByNumber)
        {
            return;
        }
        (long number, Digest previous) = (ChangeEncoding.NumberOf(bytes), ChangeEncoding.PreviousOf(bytes));
        if (number > _tree.Head.Number + 1 || previous == _tree.Head.Digest)
        {
            AskAhead(Math.Max(number, lastNumber));
        }
        else if (number > 0)
        {
            Ask(_tree.Find(previous) is { IsAttached: true }
                ? new WantedChange(Number: number) : new WantedChange(previous, IsExtended: true));
        }
    }

    private void AskAhead(long lastNumber)
    {
        for (long number = _tree.Head.Number + 1; number <= Math.Min(lastNumber, _tree.Head.Number + Window); number++)
        {
            Ask(new WantedChange(Number: number));
        }
    }

    private void Ask(WantedChange wanted)
    {
        if (_asked.Count == MaxAsked)
        {
            _asked.Clear();
        }
        if (_asked.Add(wanted))
        {
            _queries.Enqueue(wanted);
        }
    }

    /// <summary>The last attached change that f+1 members vouch for.</summary>
    private ChainLink? FindVouched() => _vouched
        .Where(one => !one.Last.IsZero && _vouched.Count(other => other.Last == one.Last) >= Members.WeakQuorum)
        .Select(one => _tree.Find(one.Last)).Where(link => link is { IsAttached: true }).MaxBy(link => link!.Number);

    /// <returns>The end of the longest confirmed chain; null if the followed one stays.</returns>
    private ChainLink? ChooseTip()
    {
        // Two confirmed chains conflict only if a power failure undid a change that an earlier build had confirmed, or
        // if retired keys have misled this party. The chain that f+1 members vouch for then wins.
        ChainLink? vouched = FindVouched();
        bool overrules = vouched is { IsFollowed: false } && (vouched.Number > _tree.Tip.Number
            || _tree.Contradicts(vouched));
        ChainLink start = overrules ? vouched! : _tree.Tip;
        Digest term = Members.Authority.Term;
        ChainLink? witness = _tree.Candidates
            .Where(link => ConfirmedBy(link)?.Number > start.Number)
            .OrderByDescending(link => ConfirmedBy(link)!.Number)
            .FirstOrDefault(link => link.DescendsFrom(start)
                || (!overrules && IsByAdministratorsOf(term, link) && (vouched is null || link.DescendsFrom(vouched))));
        if (witness is not null)
        {
            return ConfirmedBy(witness);
        }
        return overrules || _tree.IsGapFilled ? start : null;
    }

    /// <summary>
    /// The change that this link confirms. For an authorized change, that is always one of its ancestors.
    /// </summary>
    private ChainLink? ConfirmedBy(ChainLink link) => _tree.Find(link.Change!.Confirmed);

    /// <summary>
    /// Only the present administrators can confirm a branch that leaves the followed chain; retired keys cannot.
    /// </summary>
    private static bool IsByAdministratorsOf(in Digest term, ChainLink link) =>
        link.Parent!.Authority!.Term == term && !link.Change!.ByOperators;
}
