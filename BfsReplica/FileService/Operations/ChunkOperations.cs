using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Reserve and Attach (docs/internals/chunks.md). Their checks of space are generous: a mount that is refused writes to
/// pages, whose checks are exact.
/// </summary>
/// <param name="holderBlocks">See <see cref="DriveService.HolderBlocks"/>.</param>
internal sealed class ChunkOperations(Volume volume, HandleResolver handles, SpaceCheck space, FileContent content,
    WriteScope scope, ChunkReservations reservations, DelegationConflicts conflicts, long holderBlocks)
{
    /// <summary>
    /// The blocks that an Attach needs besides its chunk: those of the reference, and one for inline content.
    /// </summary>
    private const int BlocksBesideChunk = ChunkWindows.MaxNewBlocks + 1;

    public Errno Reserve(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        int count = reader.U8();
        if (!reader.Ok || count is 0 or > ChunkWire.MaxReserved)
        {
            return Errno.EINVAL;
        }
        int dataFragments = volume.DataFragments;
        if (dataFragments == 0)
        {
            return Errno.EOPNOTSUPP;
        }
        // Leave space for the holders of delegations: they rely on free space, and do not hear of reservations.
        long spareBytes = (volume.Super.Delegations.Count + 1) * holderBlocks * Volume.BlockBytes;
        count = (int)Math.Min(count,
            (Math.Max(volume.Space.LeftBytes, spareBytes) - spareBytes) / ChunkShape.Full(dataFragments).DiskBytes);
        if (count == 0 || conflicts.AreSharesScarce
            || !space.HasBlocks(3 * ChunkTable.MaxNewBlocks, caller, reach: Reach.Wide))
        {
            return Errno.ENOSPC;
        }
        // Chunk maps are freed in steps, which needs the newer rules. No mount may have activated those yet.
        volume.ChangeSuper().Rules = FileLimits.Rules;
        body.U8((byte)dataFragments);
        body.I64(volume.TimeNanos);
        for (int i = 0; i < count && volume.Chunks.CanReserve; i++)
        {
            body.U32(reservations.Reserve(caller.Client, dataFragments, caller.ClockNanos));
        }
        return Errno.Ok;
    }

    public Errno Attach(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        var attachment = ChunkAttachment.Read(ref reader, volume.Has(Feature.OrderedWrites));
        if (!reader.Ok || attachment.Offset % ChunkWindows.WindowBytes != 0
            || attachment.Bytes is <= 0 or > ChunkWindows.WindowBytes
            || (attachment.Flags & ~WriteOperations.KeepSetIdsFlag) != 0)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        if (status == Errno.Ok)
        {
            status = Check(volume.GetInode(number), attachment, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        reservations.Take(attachment.Slot);
        volume.Chunks.Attach(attachment.Slot, attachment.Bytes, attachment.Digest);
        ref Inode inode = ref scope.Begin(number, out uint blocksBefore);
        content.Attach(ref inode, ChunkWindows.WindowOf(attachment.Offset), attachment.Slot, attachment.Bytes);
        // The replicas cannot verify that the content is unchanged, so they believe only the file's owner.
        if (attachment.UnchangedNanos != 0 && caller.Owns(inode) && caller.MayKeepSetIds(inode)
            && (!inode.HasCapabilities || caller.IsPrivileged))
        {
            scope.EndUnchanged(ref inode, blocksBefore, caller);
        }
        else
        {
            scope.End(number, ref inode, blocksBefore, keepsSetIds: attachment.Flags != 0, caller);
        }
        return volume.WithAttributes(number, ref body);
    }

    private Errno Check(in Inode inode, in ChunkAttachment attachment, scoped in Caller caller)
    {
        if (WriteScope.CheckRights(inode, attachment.Offset, attachment.Bytes, caller) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        if (inode.Size < attachment.MinSizeBytes)
        {
            return Errno.ERANGE;
        }
        ref readonly ChunkRecord slot = ref volume.Chunks[attachment.Slot];
        if (slot.Use != SlotUse.Reserved || slot.Client != caller.Client
            || slot.ReservedNanos != attachment.ReservedNanos || slot.DataFragments != volume.DataFragments)
        {
            return Errno.EAGAIN;
        }
        if (content.Chunks.BytesAt(inode, ChunkWindows.WindowOf(attachment.Offset)) > attachment.Bytes
            || (attachment.UnchangedNanos != 0 && attachment.UnchangedNanos != inode.CtimeNanos))
        {
            return Errno.EBUSY;
        }
        if (attachment.UnchangedNanos != 0 && attachment.Offset + (ulong)attachment.Bytes > inode.Size)
        {
            return Errno.EINVAL;
        }
        long blocks = ChunkShape.BlocksOf(attachment.Bytes) + BlocksBesideChunk;
        return conflicts.AreSharesScarce || !volume.References.CanAdd ? Errno.ENOSPC
            : scope.CheckSpace(inode, blocks, blocks, caller);
    }
}
