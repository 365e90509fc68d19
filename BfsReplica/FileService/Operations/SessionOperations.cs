using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>What a mount holds while it runs: KeepOpen, ReleaseOrphan, ReclaimOrphans and CountChanges.</summary>
internal sealed class SessionOperations(Volume volume, HandleResolver handles, InodeReclaimer reclaimer,
    DelegationOperations delegation, LockOperations locks, SpaceCheck space)
{
    /// <summary>The client has these files open, and may open others.</summary>
    public Errno KeepOpen(ref WireReader reader, scoped in Caller caller)
    {
        int count = reader.U16();
        var open = new WireReader(reader.Bytes(count * FileHandle.SizeBytes));
        if (!reader.Ok || count > FileLimits.MaxOpenHandles)
        {
            return Errno.EINVAL;
        }
        reclaimer.NoteOpener((uint)caller.Client + 1, caller.ElapsedNanos);
        while (open.Remaining > 0)
        {
            if (handles.Resolve(open.Handle(), out uint number) == Errno.Ok && volume.GetInode(number).IsRetained)
            {
                reclaimer.Claim(number, caller);
            }
        }
        return Errno.Ok;
    }

    public Errno ReleaseOrphan(ref WireReader reader, scoped in Caller caller)
    {
        FileHandle handle = reader.Handle();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveInode(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (volume.GetInode(number).OrphanOwner != caller.Client + 1)
        {
            return Errno.EINVAL;
        }
        if (!reclaimer.MayFree())
        {
            return Errno.ENOSPC;
        }
        reclaimer.ReleaseOrphan(number, caller);
        return Errno.Ok;
    }

    /// <summary>A client mounts: releases what its previous mount held.</summary>
    public Errno ReclaimOrphans(ref WireReader reader, scoped in Caller caller)
    {
        // First, so that other clients need not wait until the last orphan is freed.
        delegation.Reclaim(caller);
        AdoptRules(ref reader);
        locks.ReleaseAll(caller.Client);
        reclaimer.NoteOpener((uint)caller.Client + 1, caller.ElapsedNanos);
        if (!reclaimer.TryReleaseOrphans(caller))
        {
            return Errno.EAGAIN;
        }
        return reader.Ok ? Errno.Ok : Errno.EINVAL;
    }

    /// <summary>A mount asks before its first counted change, so this sets up the counts.</summary>
    public Errno CountChanges(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        if (!ChangeCounts.Exist(volume))
        {
            if (!space.HasBlocks(1, caller, forName: true, Reach.Wide))
            {
                return Errno.ENOSPC;
            }
            ChangeCounts.Add(volume, caller.Client, 0);
        }
        if (reader.Remaining > 0 && reader.U8() == DelegationWire.NewNumbers)
        {
            ChangeCounts.SkipToNewNumbers(volume, caller.Client);
        }
        body.U32(ChangeCounts.Of(volume, caller.Client));
        return Errno.Ok;
    }

    /// <summary>Releases what a client holds whose session the administrators have ended.</summary>
    /// <returns>False if some orphans may be left.</returns>
    public bool TryReleaseAll(scoped in Caller caller)
    {
        delegation.Reclaim(caller);
        locks.ReleaseAll(caller.Client);
        return reclaimer.TryReleaseOrphans(caller);
    }

    /// <summary>A mount sends the newest rules that it knows; the earliest builds send none.</summary>
    private void AdoptRules(ref WireReader reader)
    {
        uint known = reader.Remaining > 0 ? Math.Min(reader.U16(), FileLimits.Rules) : 0u;
        if (known > volume.Super.Rules)
        {
            volume.ChangeSuper().Rules = known;
        }
    }
}
