using BfsCore.Model.Configuration;

namespace BfsCore.Messages.Members;

/// <summary>A node of the <see cref="ChangeTree"/>: one known change.</summary>
internal sealed class ChainLink(MemberChange? change, Digest digest)
{
    /// <summary>Null for the root, which stands for the cluster file.</summary>
    public MemberChange? Change => change;

    public Digest Digest => digest;

    public long Number => change?.Number ?? 0;

    public ChainLink? Parent { get; private set; }

    /// <summary>
    /// Who may sign the next change. Null while this link is detached, that is, while a change before it is unknown.
    /// </summary>
    public Authority? Authority { get; private set; }

    public bool IsAttached => Authority is not null;

    public bool IsFollowed { get; set; }

    public static ChainLink Root(Authority founders) => new(null, default) { Authority = founders, IsFollowed = true };

    public void AttachTo(ChainLink parent) => (Parent, Authority) = (parent, parent.Authority!.After(change!));

    /// <summary>Whether this link is the ancestor itself, or comes after it on the same branch.</summary>
    public bool DescendsFrom(ChainLink ancestor)
    {
        ChainLink? link = this;
        while (link is not null && link.Number > ancestor.Number)
        {
            link = link.Parent;
        }
        return link == ancestor;
    }

    /// <summary>The links from the first change to this one, which must be attached.</summary>
    public ChainLink[] Path()
    {
        var path = new ChainLink[Number];
        for (ChainLink link = this; link.Parent is not null; link = link.Parent)
        {
            path[link.Number - 1] = link;
        }
        return path;
    }
}

/// <summary>
/// The signed changes that a party knows, executed or not. A change is attached to its predecessor only if the chain
/// before it authorizes it. The followed changes are those that the party treats as in force. Retired keys and
/// invitations can sign any number of side branches, so the tree keeps a bounded number of those.
/// </summary>
internal sealed class ChangeTree
{
    public const int MaxStrays = 256;

    private readonly Dictionary<Digest, ChainLink> _byDigest = [];
    private readonly Dictionary<Digest, List<ChainLink>> _orphansOf = [];
    private readonly List<Digest> _orphansParents = [];
    private readonly List<ChainLink> _candidates = [];
    private readonly ChainLink _root;
    private ChainLink[] _followed;

    /// <summary>The last followed link that is attached.</summary>
    private ChainLink _trunk;

    /// <summary>How many changes were attached off the path to <see cref="Head"/> since the last pruning.</summary>
    private int _strays;

    /// <param name="members">Its changes are taken as authorized and followed; they may have gaps.</param>
    public ChangeTree(ClusterConfig members)
    {
        Head = _trunk = _byDigest[default] = _root = ChainLink.Root(members.Founding.Authority);
        _followed = [.. members.Changes.Select(change => new ChainLink(change, change.Digest) { IsFollowed = true })];
        foreach (ChainLink link in _followed)
        {
            if (link.Change!.Previous == Head.Digest && link.Number == Head.Number + 1)
            {
                link.AttachTo(Head);
                Head = _trunk = _byDigest[link.Digest] = link;
            }
            else
            {
                KeepDetached(link);
            }
        }
    }

    /// <summary>The end of the longest known continuation of the followed changes, confirmed or not.</summary>
    public ChainLink Head { get; private set; }

    /// <summary>The last followed change; detached if there is a gap.</summary>
    public ChainLink Tip => _followed is [.., var last] ? last : _root;

    /// <summary>Whether there was a gap in the followed changes, which is filled now.</summary>
    public bool IsGapFilled => Tip != _trunk && Tip.IsAttached;

    /// <summary>The attached changes that are not followed.</summary>
    public IReadOnlyList<ChainLink> Candidates => _candidates;

    /// <summary>The digests of unknown changes that detached ones name as their predecessors.</summary>
    public IEnumerable<Digest> Missing => _orphansParents.Where(digest => !_byDigest.ContainsKey(digest));

    public int Count => _byDigest.Count - 1;

    public ChainLink? Find(in Digest digest) => _byDigest.GetValueOrDefault(digest);

    /// <summary>Whether the path to this link has, at some number, another change than the followed one.</summary>
    public bool Contradicts(ChainLink link)
    {
        ChainLink[] path = link.Path();
        return Array.Exists(_followed, f => f.Number <= path.Length && path[f.Number - 1] != f);
    }

    /// <summary>Attaches a change, and those that waited for it, as far as they are authorized.</summary>
    /// <returns>Whether it is authorized.</returns>
    public bool TryAttach(MemberChange change, ChainLink parent)
    {
        var link = new ChainLink(change, change.Digest);
        if (!TryAttach(link, parent))
        {
            return false;
        }
        for (var attached = new Queue<ChainLink>([link]); attached.TryDequeue(out ChainLink? next);)
        {
            if (_orphansOf.Remove(next.Digest, out List<ChainLink>? orphans))
            {
                orphans.FindAll(orphan => TryAttach(orphan, next)).ForEach(attached.Enqueue);
            }
        }
        _orphansParents.RemoveAll(digest => !_orphansOf.ContainsKey(digest));
        if (_strays > MaxStrays)
        {
            Prune();
        }
        return true;
    }

    /// <summary>Keeps a change whose predecessor is not attached. The caller bounds their number.</summary>
    public void KeepDetached(MemberChange change) => KeepDetached(new ChainLink(change, change.Digest));

    /// <returns>The changes that were not followed before, in order.</returns>
    public MemberChange[] Follow(ChainLink tip)
    {
        ChainLink[] path = tip.Path(), before = _followed;
        MemberChange[] gained = [.. path.Where(link => !link.IsFollowed).Select(link => link.Change!)];
        Array.ForEach(before, link => link.IsFollowed = false);
        Array.ForEach(path, link => link.IsFollowed = true);
        _candidates.RemoveAll(link => link.IsFollowed);
        _candidates.AddRange(before.Where(link => link is { IsFollowed: false, IsAttached: true }));
        (_followed, _trunk) = (path, tip);
        if (!Head.DescendsFrom(tip))
        {
            Head = _candidates.Where(c => c.DescendsFrom(tip)).MaxBy(c => c.Number) ?? tip;
        }
        return gained;
    }

    private bool TryAttach(ChainLink link, ChainLink parent)
    {
        if (link.Number != parent.Number + 1 || !parent.Authority!.Authorizes(link.Change!))
        {
            return false;
        }
        link.AttachTo(parent);
        _byDigest[link.Digest] = link;
        if (!link.IsFollowed)
        {
            _candidates.Add(link);
        }
        if (parent == Head || (link.Number > Head.Number && link.DescendsFrom(_trunk)))
        {
            Head = link;
        }
        else
        {
            _strays++;
        }
        return true;
    }

    private void KeepDetached(ChainLink link)
    {
        _byDigest[link.Digest] = link;
        Digest previous = link.Change!.Previous;
        if (_orphansOf.TryAdd(previous, []))
        {
            _orphansParents.Add(previous);
        }
        _orphansOf[previous].Add(link);
    }

    /// <summary>Forgets the side branches. If the replicas vouch for one of them, it is fetched again.</summary>
    private void Prune()
    {
        ChainLink[] kept = Head.Path();
        _candidates.RemoveAll(link =>
            (link.Number > kept.Length || kept[link.Number - 1] != link) && _byDigest.Remove(link.Digest));
        _strays = 0;
    }
}
