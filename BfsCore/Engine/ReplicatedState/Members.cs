using BfsCore.Model.Configuration;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// The members according to the replicated state, which holds the digest of the last executed change; each change holds
/// the digest of its predecessor. Execution waits while a change of that chain is missing here.
///
/// A digest proves the content of a fetched change, but not its signatures, which others will need. Those are verified
/// once the changes before it are known, and a change with wrong ones is missing again.
/// </summary>
internal sealed class Members
{
    private readonly Dictionary<Digest, MemberChange> _byDigest = [];
    private readonly HashSet<Digest> _unverified = [];
    private readonly List<MemberChange> _known = [];

    /// <summary>The digest of the last change, according to the state.</summary>
    private Digest _lastInState;
    private Digest _lastForged;

    public Members(ClusterConfig config)
    {
        InForce = config.Founding;
        foreach (MemberChange change in config.Changes)
        {
            Add(change, isVerified: true);
        }
    }

    /// <summary>The members as of <see cref="Last"/>.</summary>
    public ClusterConfig InForce { get; private set; }

    /// <summary>The last change in force: the state's last change, unless one is missing.</summary>
    public Digest Last { get; private set; }

    /// <summary>The number of the change that the administrators' last change confirms; 0 if there is none.</summary>
    public long LastNamed => InForce.Changes.LastOrDefault(change => change.IsOfAdministrators) is { } last
        ? _byDigest.GetValueOrDefault(last.Confirmed)?.Number ?? 0 : 0;

    /// <summary>All known changes, in force or not.</summary>
    public IReadOnlyList<MemberChange> Known => _known;

    /// <summary>The change that is missing; zeros if none is.</summary>
    public Digest Missing { get; private set; }

    /// <summary>Whether the missing change has come before, with wrong signatures.</summary>
    public bool WasMissingForged => Missing == _lastForged;

    /// <summary>Adds a change, in place of an unverified copy.</summary>
    public void Add(MemberChange change, bool isVerified)
    {
        Digest digest = change.Digest;
        Forget(digest);
        if (_byDigest.TryAdd(digest, change))
        {
            _known.Add(change);
            if (!isVerified)
            {
                _unverified.Add(digest);
            }
        }
        if (digest == Missing && TryCollect(digest, []))
        {
            Follow(_lastInState);
        }
    }

    /// <summary>A change whose signatures are verified, or null.</summary>
    public MemberChange? Find(in Digest change) =>
        _unverified.Contains(change) ? null : _byDigest.GetValueOrDefault(change);

    /// <summary>Updates the members to a state whose last change has this digest.</summary>
    public void Follow(in Digest last)
    {
        (_lastInState, Missing) = (last, default);
        var changes = new List<MemberChange>();
        if (last == Last || !TryCollect(last, changes))
        {
            return;
        }
        changes.Reverse();
        ClusterConfig start = changes is [var first, ..] && first.Previous == Last
            ? InForce : InForce.Founding.With(InForce.Registry);
        if (AreAuthorized(start.Authority, changes))
        {
            (Last, InForce) = (last, start.Then(changes));
        }
    }

    /// <summary>Updates the members to a state with this registry.</summary>
    public void UseRegistry(ClientRegistry registry)
    {
        if (!registry.Records.SequenceEqual(InForce.Registry.Records))
        {
            InForce = InForce.With(registry);
        }
    }

    /// <summary>For a rescue, which has nobody to ask: continues as if the missing changes had no effect.</summary>
    public void SkipMissing() => (Last, Missing) = (_lastInState, default);

    /// <summary>Collects the changes back to the last one in force, or to the first; notes a missing one.</summary>
    private bool TryCollect(Digest next, List<MemberChange> changes)
    {
        for (; !next.IsZero && next != Last; next = changes[^1].Previous)
        {
            if (!_byDigest.TryGetValue(next, out MemberChange? change))
            {
                Missing = next;
                return false;
            }
            changes.Add(change);
        }
        return true;
    }

    private bool AreAuthorized(Authority authority, List<MemberChange> changes)
    {
        for (int i = 0; i < changes.Count && _unverified.Count > 0; i++)
        {
            Digest digest = i + 1 < changes.Count ? changes[i + 1].Previous : _lastInState;
            if (_unverified.Contains(digest) && !authority.Authorizes(changes[i]))
            {
                Forget(digest);
                Missing = _lastForged = digest;
                return false;
            }
            _unverified.Remove(digest);
            authority = authority.After(changes[i]);
        }
        return true;
    }

    /// <summary>Drops a change if it is unverified.</summary>
    private void Forget(in Digest digest)
    {
        if (_unverified.Remove(digest) && _byDigest.Remove(digest, out MemberChange? change))
        {
            _known.RemoveAt(_known.FindLastIndex(known => ReferenceEquals(known, change)));
        }
    }
}
