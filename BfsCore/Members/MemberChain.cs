using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsCore;

/// <summary>
/// Finds the present members from what replicas say, for a party without a current state: a client, a command, a
/// replica that was away (docs/protocol.md, "Members").
///
/// The administrator's signature does not show that a change was executed. A change is confirmed when a signed change
/// names it as its predecessor, or when f+1 of the members followed so far vouch for it. The longest confirmed chain
/// that is known without a gap is followed.
/// </summary>
internal sealed class MemberChain
{
    /// <summary>Signature checks per period for each replica, and as many for all unauthenticated messages.</summary>
    private const int Checks = 32;
    private const long CheckPeriodMicros = 100_000;

    private readonly List<Link> _links = [];
    private readonly Dictionary<Digest, Link> _byDigest = [];
    private readonly HashSet<Digest> _named = [];
    private readonly (long Number, Digest Last)[] _vouched;
    private readonly AnswerBudget _checks;
    private List<Link> _followed;
    private bool _hasNews;

    private sealed record Link(MemberChange Change, Digest Digest);

    /// <param name="members">Its changes are taken as confirmed; they may have gaps.</param>
    public MemberChain(ClusterConfig members)
    {
        Members = members;
        _vouched = new (long, Digest)[members.N];
        _checks = new AnswerBudget(members.N + 1, Checks, Checks, CheckPeriodMicros);
        _followed = [.. members.Changes.Select(Insert)];
    }

    public ClusterConfig Members { get; private set; }

    /// <summary>The unknown changes that known ones name, to ask the replicas for.</summary>
    public List<Digest> Missing =>
        [.. _links.Select(l => l.Change.Previous).Where(d => !d.IsZero && !_byDigest.ContainsKey(d)).Distinct()];

    /// <summary>Whether no replica has named a change that is not followed.</summary>
    public bool IsUndisputed =>
        Array.TrueForAll(_vouched, v => v.Last.IsZero || _followed.Exists(link => link.Digest == v.Last));

    /// <summary>Takes a change whose signature has been checked.</summary>
    public void Add(MemberChange change) => Insert(change);

    /// <summary>A member has said, provably, that this change is in force.</summary>
    public void Vouch(ReplicaId replica, long number, in Digest last)
    {
        ref (long Number, Digest Last) vouched = ref _vouched[replica.Value];
        if (number >= vouched.Number && last != vouched.Last)
        {
            (vouched, _hasNews) = ((number, last), true);
        }
    }

    /// <summary>Takes a MEMBER message from anybody.</summary>
    /// <param name="isAuthentic">It has a valid MAC of the replica that it names.</param>
    /// <returns>The change in it, if that is signed and was unknown.</returns>
    public MemberChange? Hear(in MemberMessage message, bool isAuthentic, long nowMicros)
    {
        if (isAuthentic)
        {
            Vouch(message.Replica, message.LastNumber, message.LastDigest);
        }
        if (message.Change.IsEmpty || _byDigest.ContainsKey(MemberChange.DigestOf(message.Change))
            || !_checks.TrySpend(isAuthentic ? message.Replica : new ReplicaId(Members.N), 1, nowMicros)
            || !MemberChange.TryRead(message.Change, Members.Administrator.Span, out MemberChange change))
        {
            return null;
        }
        Add(change);
        return change;
    }

    /// <summary>Follows what has been confirmed since the last call.</summary>
    /// <returns>The changes that <see cref="Members"/> has gained, in order.</returns>
    public IReadOnlyList<MemberChange> Advance()
    {
        if (!_hasNews)
        {
            return [];
        }
        _hasNews = false;
        // Two confirmed chains conflict only where a power failure undid a change that an earlier build had confirmed.
        // Then the members' word decides.
        List<Link> vouched = LongestChain(IsVouched, through: null);
        List<Link> chain = LongestChain(IsConfirmed, through: vouched.LastOrDefault());
        if (chain.Count < (_followed.LastOrDefault()?.Change.Number ?? 0) && !Contradicts(vouched))
        {
            return [];
        }
        MemberChange[] gained = [.. chain.Where(link => !_followed.Contains(link)).Select(link => link.Change)];
        if (gained.Length > 0)
        {
            Follow(chain);
        }
        return gained;
    }

    /// <summary>The replicas that have another machine or key in <paramref name="after"/>.</summary>
    public static IEnumerable<ReplicaInfo> Replaced(ClusterConfig before, ClusterConfig after) =>
        after.Replicas.Where((now, i) => before.Replicas[i] is var was
            && (!was.PublicKey.Span.SequenceEqual(now.PublicKey.Span) || (was.Host, was.Port) != (now.Host, now.Port)));

    private void Follow(List<Link> chain)
    {
        ClusterConfig before = Members;
        (_followed, Members) = (chain, before.After(chain.Select(link => link.Change)));
        foreach (ReplicaInfo successor in Replaced(before, Members))
        {
            _vouched[successor.Id.Value] = default;
        }
    }

    private Link Insert(MemberChange change)
    {
        var link = new Link(change, change.Digest);
        if (_byDigest.TryAdd(link.Digest, link))
        {
            _links.Add(link);
            _named.Add(change.Previous);
            _hasNews = true;
        }
        return _byDigest[link.Digest];
    }

    private bool IsVouched(Link link) => _vouched.Count(v => v.Last == link.Digest) >= Members.WeakQuorum;

    private bool IsConfirmed(Link link) => _named.Contains(link.Digest) || _followed.Contains(link) || IsVouched(link);

    private bool Contradicts(List<Link> chain) =>
        _followed.Exists(link => link.Change.Number <= chain.Count && chain[(int)link.Change.Number - 1] != link);

    /// <summary>Of two equally long chains, the followed one is preferred.</summary>
    private List<Link> LongestChain(Func<Link, bool> mayBeLast, Link? through) => _links.Where(mayBeLast)
        .OrderByDescending(link => link.Change.Number).ThenByDescending(_followed.Contains).Select(ChainTo)
        .FirstOrDefault(chain => chain.Count > 0 && (through is null || chain.Contains(through))) ?? [];

    /// <returns>All changes from the first to this one; empty if one is unknown.</returns>
    private List<Link> ChainTo(Link last)
    {
        List<Link> chain = [last];
        while (_byDigest.TryGetValue(chain[^1].Change.Previous, out Link? previous))
        {
            chain.Add(previous);
        }
        chain.Reverse();
        return chain[0].Change.Previous.IsZero && chain.Count == last.Change.Number ? chain : [];
    }
}
