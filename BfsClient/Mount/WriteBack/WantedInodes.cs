using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Chooses the inodes to request for a partial delegation, from the mutations that had to wait for lack of them
/// (<em>misses</em>), and backs off from those that other mounts use. Its choices affect only speed.
/// It wants <em>singles</em>, inodes that were missed repeatedly, and the cached inodes of one <em>tree</em>, the
/// directory in which a program is working through existing files.
/// </summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class WantedInodes(InodeTable inodes, HeldInodes held, Func<long> nowMicros)
{
    /// <summary>This many misses, each soon after the last, make an inode or a tree worth having.</summary>
    private const int MinMisses = 3;
    private const long SoonMicros = 2_000_000;

    /// <summary>The first backoff lets a reader fetch the rest of a listing.</summary>
    private const long MinBackoffMicros = 35_000;
    private const long MaxBackoffMicros = 64 * MinBackoffMicros;

    /// <summary>The pause after a search of the cache that found nothing to request. A new listing ends it.</summary>
    private const long SearchPauseMicros = 100_000;

    /// <summary>This many newly listed names are worth a request before any of them is missed.</summary>
    private const int MinAhead = 32;

    /// <summary>A grant that is recalled sooner was not worth its round trips.</summary>
    private const long UsefulMicros = 400_000;

    /// <summary>
    /// In a tree too large for one request, each mutation earns the credit to request this many inodes.
    /// </summary>
    private const int CreditPerMutation = 8;

    /// <summary>The least credit that a search costs, since it takes time even if it finds nothing.</summary>
    private const int MinSearchCost = 64;

    private const int MaxTracked = 4096;
    private const int MaxSingles = 64;

    private readonly Dictionary<FileHandle, Demand> _demands = [];
    private readonly List<FileHandle> _singles = [];
    private readonly TreeSearch _search = new(inodes, held);
    private readonly InodeOrderSearch _inodeOrder = new(inodes, held);

    // The directory that contains the last misses on existing files, and whether they span its subdirectories.
    private FileHandle _tree;
    private bool _isDeep;
    private int _treeMisses;
    private long _treeMissMicros;
    private long _nextSearchMicros = long.MinValue;

    // InodeTable.Listed at the last search, and whether listings have been adding inodes that were then granted.
    private long _searchedListed;
    private bool _requestsAhead;

    // How many more inodes of large trees may be requested. Without this bound, mutations that are scattered over more
    // inodes than the cache holds would each request hundreds in vain.
    private int _credit = inodes.MaxInodes;

    // Of the last request: how many of its inodes were missed themselves, and the tree that supplied the rest.
    private int _requestedSingles;
    private FileHandle _requestedTree;

    public bool HasAny => _singles.Count > 0 || IsTreeWanted;

    private bool IsTreeWanted => HasTreeDemand && nowMicros() - _treeMissMicros < SoonMicros
        && nowMicros() >= DemandOf(_tree).NotBeforeMicros && MayFindMoreInTree;

    private bool HasTreeDemand => _treeMisses >= MinMisses || (_requestsAhead && NewlyListed >= MinAhead);

    private bool MayFindMoreInTree =>
        !held.Contains(_tree) || (_credit > 0 && (NewlyListed > 0 || nowMicros() >= _nextSearchMicros));

    private long NewlyListed => inodes.Listed - _searchedListed;

    public void NoteMutation() => _credit = Math.Min(inodes.MaxInodes, _credit + CreditPerMutation);

    /// <param name="file">The file that is to be removed.</param>
    public void NoteRemoval(RemoveMutation removal, FileHandle file) =>
        _inodeOrder.NoteRemoval(removal.File, NameHash.KeyOf(removal.Name), file);

    /// <summary>Counts a miss before it happens, if that makes the tree wanted.</summary>
    /// <param name="file">The file that is to be removed; it is not held.</param>
    public bool NoteImminentMiss(RemoveMutation removal, FileHandle file)
    {
        // Another mount's listing recalls all files of a directory, so one miss is enough to request them again.
        bool wasRecalled = held.WasRecalled(file);
        if (!wasRecalled && (_treeMisses < MinMisses - 1 || CommonAncestor(_tree, removal.File) == default))
        {
            return false;
        }
        NoteTreeMiss(removal.File, NameHash.KeyOf(removal.Name), isDeep: removal.Op == FileOp.Rmdir);
        if (wasRecalled)
        {
            _treeMisses = MinMisses;
        }
        return IsTreeWanted;
    }

    /// <summary>A mutation that was not predicted has succeeded.</summary>
    public void NoteUnpredicted(Mutation mutation)
    {
        switch (mutation)
        {
            case CreateMutation or OpaqueMutation { Op: FileOp.CreateUnnamed }:
                NoteMiss(mutation.File);
                if (mutation.Op == FileOp.Mkdir)
                {
                    // It is about to be filled.
                    NoteMiss(mutation.Result.Created.Handle, MinMisses);
                }
                break;
            case RemoveMutation removal when !held.Contains(mutation.File) || !held.Contains(mutation.Result.Unlinked):
                NoteTreeMiss(mutation.File, NameHash.KeyOf(removal.Name), isDeep: mutation.Op == FileOp.Rmdir);
                break;
            case RenameMutation rename:
                NoteMiss(mutation.SecondDirectory);
                NoteTreeMiss(mutation.File, NameHash.KeyOf(rename.Name), isDeep: false);
                break;
            case WriteMutation or SetAttrMutation or BlockMutation or LinkMutation:
                NoteMiss(mutation.SecondDirectory);
                NoteFileMiss(mutation.File);
                break;
        }
    }

    /// <summary>The inodes for the next request.</summary>
    public List<FileHandle> Take()
    {
        _requestedTree = IsTreeWanted ? _tree : default;
        if (_requestedTree != default && !held.Contains(_tree) && !_singles.Contains(_tree))
        {
            _singles.Add(_tree);
        }
        List<FileHandle> wanted = [.. _singles];
        _requestedSingles = _singles.Count;
        _singles.Clear();
        if (_requestedTree == default)
        {
            return wanted;
        }
        // The files of a contended directory would only be recalled.
        bool isExhausted = DemandOf(_tree).IsRefused || _credit <= 0 || AddFromTree(wanted);
        if (!isExhausted)
        {
            _credit -= Math.Max(MinSearchCost, wanted.Count);
        }
        else if (wanted.Count == _requestedSingles && held.Contains(_tree))
        {
            _nextSearchMicros = nowMicros() + SearchPauseMicros;
            _requestsAhead &= NewlyListed == 0;
        }
        _searchedListed = inodes.Listed;
        // While the work goes on, one more miss is enough.
        _treeMisses = MinMisses - 1;
        return wanted;
    }

    /// <returns>Whether the tree has no more to request.</returns>
    private bool AddFromTree(List<FileHandle> wanted) =>
        !_inodeOrder.TryAddTo(wanted) && _search.AddTo(wanted, _tree, _isDeep);

    /// <param name="requested">From <see cref="Take"/>.</param>
    /// <param name="granted">Not 0 for each inode that was granted.</param>
    public void NoteReply(List<FileHandle> requested, ReadOnlySpan<byte> granted)
    {
        for (int i = 0; i < _requestedSingles; i++)
        {
            Demand demand = DemandOf(requested[i]);
            (demand.IsRefused, demand.GrantedMicros) = (granted[i] == 0, nowMicros());
            if (demand.IsRefused)
            {
                BackOff(demand);
            }
        }
        if (granted.Length <= _requestedSingles)
        {
            return;
        }
        _requestsAhead = granted[_requestedSingles..].ContainsAnyExcept((byte)0);
        if (!_requestsAhead)
        {
            BackOff(DemandOf(_requestedTree));
        }
    }

    public void NoteRecalled(FileHandle file)
    {
        if (_demands.TryGetValue(file, out Demand? demand))
        {
            if (nowMicros() - demand.GrantedMicros >= UsefulMicros)
            {
                demand.BackoffMicros = 0;
            }
            BackOff(demand);
        }
    }

    /// <summary>Delays the next request for an inode; twice as long as last time, if that was recently.</summary>
    private void BackOff(Demand demand)
    {
        bool isRepeat = nowMicros() - SoonMicros < demand.NotBeforeMicros;
        demand.BackoffMicros = Math.Clamp(isRepeat ? 2 * demand.BackoffMicros : 0, MinBackoffMicros, MaxBackoffMicros);
        demand.NotBeforeMicros = nowMicros() + demand.BackoffMicros;
    }

    private Demand DemandOf(FileHandle file)
    {
        if (!_demands.TryGetValue(file, out Demand? demand))
        {
            if (_demands.Count == MaxTracked)
            {
                _demands.Clear();
            }
            _demands.Add(file, demand = new Demand());
        }
        return demand;
    }

    /// <summary>A call has waited for the replicas, which holding this inode would have saved.</summary>
    public void NoteMiss(FileHandle file, int weight = 1)
    {
        if (file == default || held.Contains(file))
        {
            return;
        }
        Demand demand = DemandOf(file);
        long now = nowMicros();
        int recent = now - demand.MissMicros < SoonMicros ? demand.Misses : 0;
        (demand.Misses, demand.MissMicros) = (recent + weight, now);
        if (demand.Misses >= MinMisses && now >= demand.NotBeforeMicros && _singles.Count < MaxSingles
            && !_singles.Contains(file))
        {
            demand.Misses = 0;
            _singles.Add(file);
        }
    }

    /// <summary>
    /// Repeated misses on one file make that file wanted; misses on several make their directory's tree wanted.
    /// </summary>
    private void NoteFileMiss(FileHandle file)
    {
        if (inodes.Find(file) is not { } inode || held.Contains(inode))
        {
            return;
        }
        if (inode.FoundIn != default && nowMicros() - DemandOf(file).MissMicros >= SoonMicros)
        {
            NoteTreeMiss(inode.FoundIn, inode.Key, isDeep: false);
        }
        NoteMiss(file);
    }

    /// <summary>Widens the tree to contain a directory; after a pause, or far from it, begins a new tree.</summary>
    /// <param name="key">Of the name that was missed.</param>
    private void NoteTreeMiss(FileHandle directory, ulong key, bool isDeep)
    {
        _search.MoveTo(directory, key);
        _inodeOrder.MoveTo(directory, key);
        long now = nowMicros();
        // A program that has listed its way down, like rm -r, will go on in the rest of that tree.
        FileHandle top = PathUpFrom(directory)
            .TakeWhile(at => now - inodes.Find(at)?.ListedMicros < SoonMicros).LastOrDefault();
        if (top != default && top != directory)
        {
            (directory, isDeep) = (top, true);
        }
        FileHandle common = now - _treeMissMicros < SoonMicros ? CommonAncestor(_tree, directory) : default;
        if (common == default)
        {
            (_tree, _isDeep, _treeMisses, _requestsAhead) = (directory, false, 0, false);
        }
        else
        {
            (_tree, _isDeep) = (common, _isDeep || common != _tree || common != directory);
        }
        // The root's subdirectories are left alone: other mounts work there.
        _isDeep = (_isDeep || isDeep) && _tree != FileHandle.Root;
        (_treeMisses, _treeMissMicros) = (_treeMisses + 1, now);
    }

    /// <returns>Zero if the two have only the root in common, or the cache does not know.</returns>
    private FileHandle CommonAncestor(FileHandle one, FileHandle other) => one == other ? one
        : PathUpFrom(one).Intersect(PathUpFrom(other)).FirstOrDefault();

    private IEnumerable<FileHandle> PathUpFrom(FileHandle at)
    {
        for (int level = 0; level < TreeSearch.MaxLevels && at != default && at != FileHandle.Root; level++)
        {
            yield return at;
            at = inodes.Find(at)?.FoundIn ?? default;
        }
    }

    private sealed class Demand
    {
        public int Misses { get; set; }
        public long MissMicros { get; set; } = long.MinValue / 2;
        public long GrantedMicros { get; set; } = long.MinValue / 2;
        public long BackoffMicros { get; set; }
        public long NotBeforeMicros { get; set; } = long.MinValue;

        /// <summary>The last request for this inode was refused.</summary>
        public bool IsRefused { get; set; }
    }
}
