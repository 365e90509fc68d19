using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Finds the inodes that an operation would show or change, before it executes and without touching a lease. It may
/// find too many, as for an operation that will fail.
/// </summary>
internal sealed class Footprint(Volume volume, Directory directories, HandleResolver handles)
{
    private const int MinEntryBytes = sizeof(ulong) + FileAttributes.WireBytes + sizeof(ushort) + 1;

    private readonly List<uint> _inodes = [];
    private Func<uint, int>? _addEntry;

    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    /// <param name="looksAhead">A listing includes the entries of its next page.</param>
    /// <returns>Valid until the next call.</returns>
    public List<uint> Of(FileOp op, WireReader arguments, bool looksAhead = false)
    {
        _inodes.Clear();
        if (op == FileOp.Changes)
        {
            AddChanges(arguments);
        }
        else if (op == FileOp.Readdir)
        {
            AddListing(arguments, looksAhead);
        }
        else
        {
            AddOperation(op, arguments);
        }
        return _inodes;
    }

    /// <summary>
    /// The present state suffices: what a later change finds under a name is there now, or is in the footprint of the
    /// change that puts it there.
    /// </summary>
    private void AddChanges(WireReader reader)
    {
        reader.U64();
        for (int i = 0; i < FileLimits.MaxChanges && BatchedChange.TryRead(ref reader, out BatchedChange change); i++)
        {
            var operation = new WireReader(change.Operation);
            var op = (FileOp)operation.U16();
            operation.Bytes((2 + operation.U16()) * sizeof(uint));
            AddOperation(op, operation);
        }
    }

    private void AddOperation(FileOp op, WireReader reader)
    {
        if (op == FileOp.Fenced)
        {
            LockFence.Read(ref reader);
            op = (FileOp)reader.U16();
        }
        switch (op)
        {
            case FileOp.Delegate or FileOp.Return or FileOp.Recall or FileOp.KeepOpen or FileOp.ReclaimOrphans
                or FileOp.Statfs or FileOp.GetQuotas:
                break;
            case FileOp.Reserve when volume.Has(Feature.Chunks):
            case FileOp.ShareQuota when volume.Has(Feature.QuotaShares):
                break;
            case FileOp.Fsync:
                // Background syncs name the root.
                if (reader.Handle() is var synced && synced != FileHandle.Root)
                {
                    Add(synced);
                }
                break;
            case FileOp.Lookup or FileOp.Create or FileOp.Mknod or FileOp.Mkdir or FileOp.Symlink or FileOp.Unlink
                or FileOp.Rmdir:
                AddName(ref reader);
                break;
            case FileOp.Rename:
                AddName(ref reader);
                AddName(ref reader);
                break;
            case FileOp.Link:
                Add(reader.Handle());
                AddName(ref reader);
                break;
            case FileOp.Copy:
            case FileOp.Clone when volume.Has(Feature.Chunks):
                Add(reader.Handle());
                reader.U64();
                Add(reader.Handle());
                break;
            default:
                Add(reader.Handle());
                break;
        }
    }

    private void AddName(ref WireReader reader)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        // A refusal would tell a limited client that the name exists.
        if (Add(handle) && volume.PeekInode(handle.Inode).IsDirectory && !handles.IsClosed(handle.Inode))
        {
            ref readonly Inode directory = ref volume.PeekInode(handle.Inode);
            uint named = name.SequenceEqual(".."u8)
                ? handles.ParentOf(handle.Inode, directory) : directories.Find(directory, name);
            if (named != 0)
            {
                _inodes.Add(named);
            }
        }
    }

    private void AddListing(WireReader reader, bool looksAhead)
    {
        FileHandle handle = reader.Handle();
        ulong cookie = reader.U64();
        int entries = looksAhead ? DelegationWire.MaxRecalled - 2
            : (int)Math.Min(reader.U32(), FileLimits.MaxTransferBytes) / MinEntryBytes;
        if (!Add(handle) || !volume.PeekInode(handle.Inode).IsDirectory)
        {
            return;
        }
        ref readonly Inode directory = ref volume.PeekInode(handle.Inode);
        if (cookie < LookupOperations.AfterDotDot)
        {
            _inodes.Add(handles.ParentOf(handle.Inode, directory));
        }
        directories.VisitSome(directory, Math.Max(cookie, LookupOperations.AfterDotDot + 1), ref entries,
            _addEntry ??= AddEntry);
    }

    private int AddEntry(uint number)
    {
        _inodes.Add(number);
        return 1;
    }

    /// <returns>False for a stale handle, with which the operation fails whatever any holder has queued.</returns>
    private bool Add(FileHandle handle)
    {
        handle = handles.Canonical(handle);
        if (!volume.InodeExists(handle.Inode) || volume.PeekInode(handle.Inode).Generation != handle.Generation
            || !handles.IsVisible(handle.Inode))
        {
            return false;
        }
        _inodes.Add(handle.Inode);
        return true;
    }
}
