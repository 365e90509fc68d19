using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The mutations in flight that <see cref="Mutator"/> sends directly. They may bypass the queue, and the replicas then
/// order them arbitrarily among queued ones. So nothing that they may change can be predicted meanwhile.
/// </summary>
internal sealed class DirectMutations(InodeTable inodes)
{
    // The inodes that removals and renames reach by name. The cache marks those that a mutation names by handle.
    private readonly List<FileHandle> _named = [];
    private int _unbounded;

    public int Count { get; private set; }

    /// <summary>
    /// Whether any prediction is possible. Under a delegation of the whole drive, a predicted change time must exceed
    /// those of all earlier changes. Under a partial one, it must only exceed the inode's own.
    /// </summary>
    public bool AllowPrediction(bool isPartial) => (isPartial ? _unbounded : Count) == 0;

    public bool MayChange(FileHandle file) =>
        Count > 0 && (inodes.Find(file) is { MutationsInFlight: > 0 } || _named.Contains(file));

    /// <summary>
    /// Must precede <see cref="CacheUpdater.Begin"/>, after which the cache no longer resolves the mutation's names.
    /// </summary>
    public Reach Begin(Mutation mutation)
    {
        (FileHandle first, FileHandle second) = (default, default);
        bool isBounded = mutation switch
        {
            RemoveMutation remove => inodes.TryFindName(remove.File, remove.Name, out first),
            RenameMutation rename => inodes.TryFindName(rename.File, rename.Name, out first)
                && inodes.TryFindName(rename.SecondDirectory, rename.NewName, out second),
            CreateMutation or LinkMutation or WriteMutation or SetAttrMutation or BlockMutation => true,
            _ => mutation.Op is FileOp.ReleaseOrphan or FileOp.CreateUnnamed,
        };
        Count++;
        if (!isBounded)
        {
            _unbounded++;
        }
        if (first != default || second != default)
        {
            _named.AddRange(first, second);
        }
        return new Reach(isBounded, first, second);
    }

    public void End(in Reach reach)
    {
        Count--;
        if (!reach.IsBounded)
        {
            _unbounded--;
        }
        if (reach.First != default || reach.Second != default)
        {
            _named.Remove(reach.First);
            _named.Remove(reach.Second);
        }
    }

    /// <summary>What a mutation may change besides the inodes whose handles it has.</summary>
    /// <param name="IsBounded">True if it changes no other inodes than these two, each of which may be zero.</param>
    internal readonly record struct Reach(bool IsBounded, FileHandle First, FileHandle Second);
}
