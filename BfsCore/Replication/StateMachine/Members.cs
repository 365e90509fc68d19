namespace BfsCore.Replication;

/// <summary>
/// The members according to the replicated state, which holds the digest of the last executed change; each change holds
/// the digest of its predecessor. Execution waits while a change of that chain is missing here.
/// </summary>
internal sealed class Members
{
    private readonly ClusterConfig _config;
    private readonly Dictionary<Digest, MemberChange> _byDigest = [];
    private readonly List<MemberChange> _known = [];

    /// <summary>The digest of the last change, according to the state.</summary>
    private Digest _lastInState;

    public Members(ClusterConfig config)
    {
        _config = InForce = config.Founding;
        foreach (MemberChange change in config.Changes)
        {
            Add(change);
        }
    }

    /// <summary>The members as of <see cref="Last"/>.</summary>
    public ClusterConfig InForce { get; private set; }

    /// <summary>The last change in force: the state's last change, unless one is missing.</summary>
    public Digest Last { get; private set; }

    /// <summary>All known changes, in force or not.</summary>
    public IReadOnlyList<MemberChange> Known => _known;

    /// <summary>The change that is missing; zeros if none is.</summary>
    public Digest Missing { get; private set; }

    public void Add(MemberChange change)
    {
        if (_byDigest.TryAdd(change.Digest, change))
        {
            _known.Add(change);
        }
        Follow(_lastInState);
    }

    public MemberChange? Find(in Digest change) => _byDigest.GetValueOrDefault(change);

    /// <summary>Updates the members to a state whose last change has this digest.</summary>
    public void Follow(in Digest last)
    {
        (_lastInState, Missing) = (last, default);
        if (last == Last)
        {
            return;
        }
        var changes = new List<MemberChange>();
        for (Digest next = last; !next.IsZero; next = changes[^1].Previous)
        {
            if (Find(next) is not { } change)
            {
                Missing = next;
                return;
            }
            changes.Add(change);
        }
        (Last, InForce) = (last, _config.After(changes));
    }
}
