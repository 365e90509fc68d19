namespace BfsCore.Replication;

/// <summary>
/// The members that the replicated state names, by the digest of the last change executed in it: each change names the
/// one before. Execution waits while a change of that chain is unknown here.
/// </summary>
internal sealed class Members
{
    private readonly ClusterConfig _config;
    private readonly Dictionary<Digest, MemberChange> _byDigest = [];
    private readonly List<MemberChange> _known = [];

    /// <summary>The last change that the state names.</summary>
    private Digest _named;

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

    /// <summary>The last change that they include: the one that the state names, unless one is missing.</summary>
    public Digest Last { get; private set; }

    /// <summary>Every change that is known here, in force or not.</summary>
    public IReadOnlyList<MemberChange> Known => _known;

    /// <summary>The change that is missing; zeros if none is.</summary>
    public Digest Missing { get; private set; }

    public void Add(MemberChange change)
    {
        if (_byDigest.TryAdd(change.Digest, change))
        {
            _known.Add(change);
        }
        Follow(_named);
    }

    public MemberChange? Find(in Digest change) => _byDigest.GetValueOrDefault(change);

    /// <summary>The state has become one whose last change is this.</summary>
    public void Follow(in Digest last)
    {
        (_named, Missing) = (last, default);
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
