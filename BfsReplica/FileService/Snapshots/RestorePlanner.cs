using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// The second walk of a planned restore, through the snapshot's tree. It chooses the file that will have each name, and
/// counts what that costs. Both trees are snapshots, so no client can disturb it, and it changes neither.
/// </summary>
/// <param name="source">The snapshot to restore.</param>
/// <param name="present">The snapshot that the restore has taken.</param>
internal sealed class RestorePlanner(Volume volume, Volume source, Volume present, RestoreClient client)
{
    /// <summary>A deeper directory is not moved: a rename visits all parents, to rule out a cycle.</summary>
    private const int MaxMovedDepth = WorkBudget.MaxAncestors / 2;

    /// <summary>A new size copies the last block and the indirect blocks above it, or moves inline content.</summary>
    private const int BlocksPerResize = 2 + (2 * BlockMap.MaxIndirect);

    private readonly RestoreWalk _walk = new(volume, source);
    private readonly Directory _presentDirectories = new(present);
    private readonly FileRestorer _files = new(present, source, client);
    private readonly RestoreKeyrings _keyrings = new(volume, source, present, client);

    /// <summary>Where a name belongs.</summary>
    /// <param name="Occupant">The file that has the name now; 0: none.</param>
    /// <param name="Tree">The quota tree of the directory.</param>
    private readonly record struct Place(uint Occupant, ushort Tree);

    private ref RestoreJob Job => ref RestoreJobs.Change(volume);

    private ref RestorePlan Plan => ref volume.ChangeSuper().RestorePlan;

    public void Move()
    {
        if (_walk.Current(Job.Top) is not { } entry)
        {
            Leave();
        }
        else if (_walk[entry.Inode].IsDecided)
        {
            PlanLink(entry, PlaceOf(entry));
        }
        else
        {
            PlanFile(entry, PlaceOf(entry));
        }
    }

    private void Leave()
    {
        if (_walk.IsAtTop)
        {
            Job.Stage = RestoreStage.Admitting;
        }
        else
        {
            _walk.Leave();
        }
    }

    private Place PlaceOf(DirectoryEntry entry)
    {
        if (_walk.IsAtTop)
        {
            return new Place(Job.PresentTop, TreeOf(Job.PresentContainer));
        }
        PlannedInode home = _walk[Job.Directory];
        return new Place(
            home.Live == default ? 0 : _presentDirectories.Find(present.PeekInode(home.Live.Inode), entry.Name),
            home.Tree);
    }

    /// <summary>Quotas are in no snapshot.</summary>
    private ushort TreeOf(uint number) => volume.PeekInode(number).Tree;

    /// <summary>The first name of one of the snapshot's files.</summary>
    private void PlanFile(DirectoryEntry entry, Place place)
    {
        ref readonly Inode wanted = ref source.PeekInode(entry.Inode);
        uint kept = Choose(entry.Inode, place);
        bool endsEncryption = wanted is { IsDirectory: true, IsEncrypted: false } && place.Occupant != 0
            && present.PeekInode(place.Occupant).Encryption.IsRoot;
        if ((endsEncryption && (Job.Options & RestoreOptions.Force) == 0)
            || (kept == 0 && entry.Inode == FileHandle.Root.Inode))
        {
            // Programs would go on writing there, in plaintext. The drive's root cannot be replaced at all.
            client.Fail(Errno.EXDEV);
            return;
        }
        if (wanted.Encryption.IsRoot && _keyrings.CheckRoot(entry.Inode, kept))
        {
            _walk.Note(RestoreNoteKind.EarlierGrants, entry.Name);
        }
        long content = kept == 0 ? 0 : ContentCostOf(entry.Inode, kept);
        if (!client.IsOk)
        {
            return;
        }
        // The comparison may be unfinished: a file that a client removes leaves its quota tree, and is not chosen.
        (Job.Offset, Job.Content) = (0, default);
        if (content > 0 && present.PeekInode(kept).Nlink > Math.Max(1, _walk[kept].PresentNames))
        {
            // Its names outside the path must keep their content.
            kept = 0;
        }
        bool isInPlace = kept != 0 && kept == place.Occupant;
        if (_walk.IsAtTop && !isInPlace && !MayChangeContainer(removes: place.Occupant != 0))
        {
            client.Fail(Errno.EPERM);
            return;
        }
        if (kept == 0)
        {
            CountNew(wanted);
        }
        else
        {
            CountKept(wanted, kept, content, isInPlace);
        }
        if (kept == 0 || present.HandleOf(kept) != source.HandleOf(entry.Inode))
        {
            NoteLoss(entry, kept == 0 ? place.Tree : TreeOf(kept));
        }
        CountName(place, isInPlace);
        if (wanted.IsDirectory)
        {
            Job.Cost.AddDirectory(wanted);
        }
        Record(entry.Inode, kept, place);
        _walk.Pass(entry);
    }

    /// <summary>A further name. It gets a copy if a quota that was set since separates it from the first.</summary>
    private void PlanLink(DirectoryEntry entry, Place place)
    {
        PlannedInode file = _walk[entry.Inode];
        bool isInPlace = place.Occupant != 0 && place.Occupant == file.Live.Inode;
        if (!isInPlace && file.Tree != place.Tree)
        {
            CountNew(source.PeekInode(entry.Inode));
            _walk.Note(RestoreNoteKind.SeparateCopy, entry.Name);
        }
        else if (!isInPlace)
        {
            Job.Cost.ChangedInodes++;
            Plan.Created++;
        }
        CountName(place, isInPlace);
        _walk.Pass(entry);
    }

    /// <summary>The file itself if it is within reach; else the one that has its name, to save equal blocks.</summary>
    /// <returns>0 if a new one is needed.</returns>
    private uint Choose(uint number, Place place)
    {
        // A directory that was encrypted since cannot become plain again.
        if (present.IsLive(source.HandleOf(number)) && (place.Occupant == number || MayMove(number, place))
            && source.PeekInode(number).IsEncrypted == present.PeekInode(number).IsEncrypted)
        {
            return number;
        }
        if (place.Occupant == 0 || source.IsLive(present.HandleOf(place.Occupant)))
        {
            return 0;
        }
        // Another file must have no other name, and no other owner who may have it open.
        ref readonly Inode wanted = ref source.PeekInode(number);
        ref readonly Inode occupant = ref present.PeekInode(place.Occupant);
        return _files.IsAlike(wanted, occupant)
            && (wanted.IsDirectory || (occupant.Nlink == 1 && occupant.Uid == wanted.Uid)) ? place.Occupant : 0;
    }

    private bool MayMove(uint number, Place place)
    {
        ref readonly Inode file = ref present.PeekInode(number);
        return _walk[number].PresentNames > 0 && TreeOf(file.IsDirectory ? file.Parent : number) == place.Tree
            && (!file.IsDirectory || Job.Depth < MaxMovedDepth);
    }

    /// <summary>The directory above the path is not restored, so its protection holds.</summary>
    private bool MayChangeContainer(bool removes)
    {
        ref readonly Inode container = ref present.PeekInode(Job.PresentContainer);
        return removes ? !container.IsProtected : !container.IsImmutable;
    }

    /// <returns>0 if the content is equal; not valid if the step has ended.</returns>
    private long ContentCostOf(uint number, uint kept)
    {
        ref readonly Inode wanted = ref source.PeekInode(number);
        ref readonly Inode file = ref present.PeekInode(kept);
        if (!wanted.IsRegular || (file.Generation, file.CtimeNanos) == (wanted.Generation, wanted.CtimeNanos))
        {
            return 0;
        }
        _files.MeasureContent(wanted, file, ref Job.Offset, ref Job.Content);
        int maps = file.HasChunks ? 2 : 1;
        return Job.Content.Blocks + (file.Size == wanted.Size ? 0 : maps * BlocksPerResize);
    }

    private void CountNew(in Inode wanted)
    {
        ref RestoreCost cost = ref Job.Cost;
        cost.NewInodes++;
        if (wanted.HasXattrs)
        {
            cost.XattrBlocks++;
        }
        Plan.Created++;
        if (wanted.IsDirectory || wanted.IsInline)
        {
            return;
        }
        cost.ContentBlocks += wanted.Blocks;
        if (wanted.HasChunks)
        {
            // Its chunks are shared, but each needs a reference.
            cost.ContentBlocks += SystemFile.MaxBlocksFor<ChunkReference>(ChunkWindows.WindowOf(wanted.Size) + 1);
        }
        if (volume.MapOf(wanted.Flags) != volume.MapOf(InodeFlags.Inline))
        {
            // The drive has grown since, and wide pointers need more indirect blocks.
            cost.ContentBlocks += Math.Min((long)wanted.Blocks * BlockMap.MaxIndirect,
                (long)(wanted.Size / Volume.BlockBytes / 511) + (2 * BlockMap.MaxIndirect));
        }
    }

    private void CountKept(in Inode wanted, uint kept, long content, bool isInPlace)
    {
        ref readonly Inode file = ref present.PeekInode(kept);
        if (isInPlace && content == 0 && _files.HasAttributesOf(wanted, file))
        {
            return;
        }
        ref RestoreCost cost = ref Job.Cost;
        cost.ChangedInodes++;
        if (wanted.HasXattrs || file.HasXattrs)
        {
            cost.XattrBlocks++;
        }
        cost.ContentBlocks += content;
        if (volume.MapOf(file.Flags).Reach == Reach.Narrow)
        {
            cost.NarrowBlocks += content;
        }
        if (!isInPlace)
        {
            Plan.Moved++;
        }
        else if (!wanted.IsDirectory)
        {
            Plan.Changed++;
        }
    }

    private void CountName(Place place, bool isInPlace)
    {
        if (isInPlace)
        {
            Job.Cost.KeptNames++;
            return;
        }
        // An occupant may get a name to be moved aside to.
        Job.Cost.AddedNames += place.Occupant == 0 ? 1 : 2;
    }

    /// <summary>Names what another file than the snapshot's does not have.</summary>
    /// <param name="tree">The quota tree of that file.</param>
    private void NoteLoss(DirectoryEntry entry, ushort tree)
    {
        ref readonly Inode wanted = ref source.PeekInode(entry.Inode);
        if (!wanted.IsDirectory && wanted.Nlink > 1 && present.IsLive(source.HandleOf(entry.Inode)))
        {
            _walk.Note(RestoreNoteKind.SeparateCopy, entry.Name);
        }
        if (wanted.IsDirectory && wanted.Tree != 0 && tree == 0 && source.PeekInode(wanted.Parent).Tree == 0)
        {
            _walk.Note(RestoreNoteKind.QuotaMissing, entry.Name);
        }
    }

    /// <summary>Without a record, a file is kept if it has its name, and is created otherwise.</summary>
    private void Record(uint number, uint kept, Place place)
    {
        bool hasItsName = place.Occupant == number && present.IsLive(source.HandleOf(number));
        if (source.PeekInode(number) is { IsDirectory: false, Nlink: 1 } && kept == (hasItsName ? number : 0))
        {
            return;
        }
        ref PlannedInode record = ref _walk.Change(number);
        (record.IsDecided, record.Live) = (true, present.HandleOf(kept));
        record.Tree = kept == 0 ? place.Tree : TreeOf(kept);
    }
}
