using System.Runtime.InteropServices;
using BfsCore.State;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// Describes pages of the state in the file system's terms, such as those that a recovery found corrupt (§5.3.3). The
/// region may hold anything: invalid structures are reported as such, and each is read a bounded number of times.
/// Deterministic and read-only.
/// </summary>
internal static class PageOwners
{
    /// <summary>
    /// One owner for each page, in the order of the pages. However many there are, the block maps are read once, and
    /// the directory tree once.
    /// </summary>
    /// <param name="region">The service's part of the state.</param>
    /// <param name="pages">Numbers of pages of 4 KB of the region, from 0.</param>
    public static IReadOnlyList<PageOwner> Describe(StateRegion region, IReadOnlyList<long> pages) =>
        Describe(region, pages, pool: null);

    /// <summary>Describes pages of the whole state, including the library's.</summary>
    /// <param name="region">The service's part of the state.</param>
    /// <param name="regionStart">The byte of the state where the region starts, a multiple of 4096.</param>
    /// <param name="pages">Numbers of pages of the state, from 0.</param>
    public static IReadOnlyList<PageOwner> Describe(StateRegion region, long regionStart,
        IReadOnlyList<long> pages) =>
        Describe(region, regionStart, pages, pool: null);

    internal static IReadOnlyList<PageOwner> Describe(StateRegion region, long regionStart, IReadOnlyList<long> pages,
        IChunkPool? pool)
    {
        long firstPage = regionStart / Volume.BlockBytes;
        long[] inRegion = [.. pages.Select(page => page >= firstPage ? page - firstPage : -1)];
        return [.. pages.Zip(Describe(region, inRegion, pool), (page, owner) => page >= 0 && page < firstPage
            ? new PageOwner(page, PageKind.ReplyTable)
            : owner with { Page = page })];
    }

    private static List<PageOwner> Describe(StateRegion region, IReadOnlyList<long> pages, IChunkPool? pool)
    {
        using var workspace = new Workspace(pool);
        return VolumeLayout.For(region) is { Fits: true } layout
            ? new Search(new Volume(region, layout), pages, workspace).Run()
            : [.. pages.Select(page => new PageOwner(page, PageKind.Outside))];
    }

    /// <summary>The owner of a requested block. A deferred block has no inode.</summary>
    private record struct Claim(PageKind Kind, uint Inode, long? Index)
    {
        public readonly bool IsFound => Kind != default;
    }

    private sealed class Search(Volume volume, IReadOnlyList<long> pages, Workspace workspace)
    {
        private const int InodesPerPage = VolumeLayout.InodesPerPage;

        private readonly VolumeLayout _layout = volume.Layout;
        private readonly Dictionary<long, Claim> _claims = [];
        private readonly ReadBlocks _read = new(workspace);
        private readonly Directory _directories = new(volume);
        private readonly InodePaths _paths = new(volume, workspace);
        private readonly LargeSet _followed = new(workspace);
        private int _unclaimed;
        private uint _current;

        public List<PageOwner> Run()
        {
            FindClaims();
            WantPaths();
            _paths.Find();
            return [.. pages.Select(OwnerOf)];
        }

        private PageKind KindOf(long page)
        {
            if (page < 0 || page > _layout.PageOfBlock(_layout.BlockCount))
            {
                return PageKind.Outside;
            }
            if (page == 0)
            {
                return PageKind.Superblock;
            }
            return page < _layout.InodeBitmapPage ? PageKind.OrphanLists : _layout.PartAt(page).Part switch
            {
                Part.InodeBitmap => PageKind.InodeBitmap,
                Part.BlockBitmap => PageKind.BlockBitmap,
                Part.InodeTable => PageKind.InodeTable,
                _ => PageKind.FreeBlock,
            };
        }

        private long BlockOn(long page) => _layout.PartAt(page).Index + 1;

        /// <summary>
        /// Searches the inodes that are marked used. The others are searched only if a used block is left without an
        /// owner, because the bitmap may then be damaged.
        /// </summary>
        private void FindClaims()
        {
            foreach (long page in pages)
            {
                if (KindOf(page) == PageKind.FreeBlock && _claims.TryAdd(BlockOn(page), default))
                {
                    _unclaimed++;
                }
            }
            FindDeferred();
            FindLocks();
            volume.MapOf(InodeFlags.None).Visit(volume.Super.QuotaFile.Map,
                (block, levels, _) => OnMapBlock(block, PageKind.Quotas, levels));
            bool hasReferences = FindChunkTables();
            ClaimFor(marked: true);
            FindSnapshots(hasReferences);
            foreach ((long block, Claim claim) in _claims)
            {
                if (!claim.IsFound && volume.Zones.IsUsed(block))
                {
                    ClaimFor(marked: false);
                    return;
                }
            }
        }

        private void FindDeferred()
        {
            bool OnDeferred(long block, int levels) => OnMapBlock(block, PageKind.RemovedBlock, levels);
            const int list = int.MaxValue;
            for (long at = volume.Super.FirstDeferred; OnDeferred(at, list); at = volume.GetDeferred(at).Next)
            {
                ref readonly DeferredFree entry = ref volume.GetDeferred(at);
                volume.MapOf(entry.Flags).Visit(entry.Map, (block, levels, _) => OnDeferred(block, levels));
            }
        }

        /// <returns>Whether all its pointers lead to blocks.</returns>
        private bool FindTable(in SystemFile file, PageKind kind)
        {
            bool isValid = true;
            volume.SystemMap(Reach.Wide).Visit(file.Map, (block, levels, _) =>
            {
                bool exists = OnBlock(block, kind, null);
                isValid &= exists;
                return exists && levels > 0 && _read.Add(block, kind, levels);
            });
            return isValid;
        }

        /// <returns>Whether references can be read.</returns>
        private bool FindChunkTables()
        {
            if (!OnBlock(volume.Super.Annex[(int)AnnexPage.Chunks], PageKind.ChunkTables, null))
            {
                return false;
            }
            ref readonly ChunkRoots roots = ref ChunkRoots.Of(volume);
            FindTable(roots.Slots, PageKind.ChunkTables);
            FindTable(roots.Rings, PageKind.ChunkTables);
            return FindTable(roots.References, PageKind.ChunkTables);
        }

        private void FindSnapshots(bool hasReferences)
        {
            _current = 0;
            ref readonly SnapshotState state = ref volume.Super.Snapshots;
            bool isValid = FindTable(state.Catalog, PageKind.Snapshots);
            isValid &= FindTable(state.Versions, PageKind.Snapshots);
            for (int place = 0; isValid && place < volume.Catalog.Count; place++)
            {
                long entry = volume.Catalog[place].FirstDead;
                while (_unclaimed > 0 && OnDead(entry, hasReferences))
                {
                    entry = volume.Shared.Describe(entry).Next;
                }
            }
            if (OnBlock(volume.Super.Annex[(int)AnnexPage.Keyrings], PageKind.Snapshots, null))
            {
                FindTable(volume.Keyrings.Files.Records, PageKind.Snapshots);
                FindTable(volume.Keyrings.Files.Copies, PageKind.Snapshots);
            }
            foreach (long block in volume.Super.Annex)
            {
                OnBlock(block, PageKind.Snapshots, null);
            }
            if (OnBlock(state.RestoreBlock, PageKind.Snapshots, null))
            {
                OnBlock(RestoreJobs.Get(volume).PathBlock, PageKind.Snapshots, null);
                FindTable(RestoreJobs.Get(volume).Inodes, PageKind.Snapshots);
            }
        }

        /// <returns>Whether the dead list can be followed beyond this entry.</returns>
        private bool OnDead(long entry, bool hasReferences)
        {
            if (ChunkReferences.IsReference(entry))
            {
                long index = entry - ChunkReferences.First;
                return hasReferences && index <= ChunkRoots.Of(volume).LastReference && _followed.Add(index);
            }
            return KindOf(entry) == PageKind.FreeBlock && _read.Add(BlockOn(entry), PageKind.Snapshots, 0)
                && OnBlock(BlockOn(entry), PageKind.Snapshots, null);
        }

        private void FindLocks()
        {
            for (uint at = volume.Super.FirstLocks; OnBlock(at, PageKind.Locks, null)
                && _read.Add(at, PageKind.Locks, 0); at = LockTable.NextOf(volume, at))
            {
            }
            foreach (DelegationSlot slot in volume.Super.Delegations.Slots)
            {
                OnBlock(slot.Block, PageKind.Locks, null);
            }
        }

        private void ClaimFor(bool marked)
        {
            MapVisitor onFile = OnFileBlock;
            MapVisitor onChunkMap = (block, levels, _) => OnMapBlock(block, PageKind.ChunkMap, levels);
            DirectoryVisitor onDirectory = OnDirectoryBlock;
            for (uint number = 1; number <= volume.LastInode && _unclaimed > 0; number++)
            {
                ref readonly Inode inode = ref volume.GetInode(number);
                _current = number;
                if (volume.InodeUsed(number) != marked || inode.Mode == 0)
                {
                    continue;
                }
                if (inode.HasXattrs)
                {
                    OnBlock(inode.XattrBlock, PageKind.ExtendedAttributes, null);
                }
                if (inode.IsDirectory)
                {
                    _directories.VisitBlocks(inode, onDirectory);
                }
                else if (!inode.IsInline)
                {
                    volume.MapOf(inode.Flags).Visit(inode.Map, onFile);
                }
                if (inode.HasChunks)
                {
                    volume.MapOf(InodeFlags.Wide).Visit(inode.ChunkMap, onChunkMap);
                }
            }
        }

        private bool OnFileBlock(long block, int levels, long index) =>
            OnMapBlock(block, levels == 0 ? PageKind.FileBlock : PageKind.IndirectBlock, levels, index);

        /// <returns>Whether it is an indirect block that is to be read.</returns>
        private bool OnMapBlock(long block, PageKind kind, int levels, long? index = null) =>
            OnBlock(block, kind, index) && levels > 0 && _read.Add(block, kind, levels);

        private bool OnDirectoryBlock(uint block, bool isIndex, int level)
        {
            PageKind kind = isIndex ? PageKind.DirectoryIndex : PageKind.DirectoryLeaf;
            return OnBlock(block, kind, null) && isIndex && _read.Add(block, kind, level);
        }

        /// <summary>If damage has given a block several owners, the lowest inode wins.</summary>
        /// <returns>Whether there is such a block.</returns>
        private bool OnBlock(long block, PageKind kind, long? index)
        {
            ref Claim claim = ref CollectionsMarshal.GetValueRefOrNullRef(_claims, block);
            if (!Unsafe.IsNullRef(ref claim) && !claim.IsFound)
            {
                claim = new Claim(kind, _current, index);
                _unclaimed--;
            }
            return _layout.HasBlock(block);
        }

        private void WantPaths()
        {
            foreach (long page in pages)
            {
                switch (KindOf(page))
                {
                    case PageKind.InodeTable:
                        InodesOn(page).Named.ForEach(_paths.Want);
                        break;
                    case PageKind.FreeBlock when _claims[BlockOn(page)] is { Inode: > 0 } claim:
                        _paths.Want(claim.Inode);
                        break;
                }
            }
        }

        /// <summary>
        /// The inodes of a page that are in use, or marked so though they are not (then they are damaged).
        /// </summary>
        private (List<uint> Named, int More) InodesOn(long page)
        {
            long first = _layout.PartAt(page).Index * InodesPerPage;
            uint[] used = [.. Enumerable.Range(0, InodesPerPage).Select(i => (uint)(first + i))
                .Where(number => number >= 1 && number <= _layout.InodeCount)
                .Where(number => volume.GetInode(number).Mode != 0 || volume.InodeUsed(number))];
            return ([.. used.Take(PageOwner.MaxNamed)], Math.Max(0, used.Length - PageOwner.MaxNamed));
        }

        private PageOwner OwnerOf(long page)
        {
            PageKind kind = KindOf(page);
            switch (kind)
            {
                case PageKind.Superblock:
                    return new PageOwner(page, kind) { IsUnreadable = !IsSuperblockValid() };
                case PageKind.OrphanLists:
                    return new PageOwner(page, kind) { IsUnreadable = !AreOrphanListsValid() };
                case PageKind.InodeTable:
                    (List<uint> named, int more) = InodesOn(page);
                    return new PageOwner(page, kind) { Inodes = named.ConvertAll(Name), MoreInodes = more };
                case PageKind.FreeBlock:
                    return OwnerOfBlock(page, BlockOn(page));
                default:
                    return new PageOwner(page, kind);
            }
        }

        private PageOwner OwnerOfBlock(long page, long block)
        {
            Claim claim = _claims[block];
            if (claim.Inode != 0)
            {
                return new PageOwner(page, claim.Kind)
                {
                    Inodes = [Name(claim.Inode)],
                    BlockIndex = claim.Index,
                    IsUnreadable = !IsValid(claim, block),
                };
            }
            if (claim.IsFound)
            {
                return new PageOwner(page, claim.Kind);
            }
            return volume.Zones.IsUsed(block)
                ? new PageOwner(page, PageKind.LostBlock) { IsUnreadable = true }
                : new PageOwner(page, PageKind.FreeBlock);
        }

        private bool IsSuperblockValid()
        {
            ref readonly Superblock super = ref volume.Super;
            return !volume.Page(0).ContainsAnyExcept((byte)0)
                || (super.Magic == Superblock.ExpectedMagic && super.Version == Superblock.ExpectedVersion
                    && super.InodeCount >= _layout.FoundingInodes && super.InodeCount <= _layout.InodeCount
                    && super.BlockCount == _layout.NarrowBlockCount
                    && super.InodeBitmapPage == _layout.InodeBitmapPage
                    && super.BlockBitmapPage == _layout.BlockBitmapPage
                    && super.InodeTablePage == _layout.InodeTablePage && super.DataPage == _layout.DataPage
                    && super.InodesFree <= super.InodeCount && super.BlocksFree <= _layout.BlockCount
                    && super.DelegatedTo <= Volume.MaxClients);
        }

        private bool AreOrphanListsValid() =>
            Enumerable.Range(0, Volume.MaxClients).All(client => volume.OrphanHead(client) <= _layout.InodeCount);

        private bool IsValid(Claim claim, long block) => claim.Kind switch
        {
            PageKind.DirectoryLeaf => Leaf.IsValid(volume.Block(block)),
            PageKind.DirectoryIndex => MemoryMarshal.Cast<byte, uint>(volume.Block(block)).ToArray()
                .All(pointer => pointer == 0 || _layout.HasBlock(Directory.BlockOf(pointer))),
            PageKind.IndirectBlock => volume.MapOf(volume.GetInode(claim.Inode).Flags).Below(block)
                .All(pointer => pointer == 0 || _layout.HasBlock(pointer)),
            _ => true,
        };

        private PageInode Name(uint number)
        {
            ref readonly Inode inode = ref volume.GetInode(number);
            string? path = _paths.PathOf(number);
            return new PageInode(number, path, inode.IsDirectory, path == null && inode.Nlink == 0
                && inode.OrphanOwner != 0,
                !inode.IsPlausible);
        }
    }
}
