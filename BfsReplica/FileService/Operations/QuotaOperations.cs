using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>SetQuota, GetQuotas, ShareQuota and Statfs.</summary>
internal sealed class QuotaOperations(Volume volume, HandleResolver handles, SpaceCheck space, QuotaTable quotas,
    QuotaUsage usage, QuotaTrees trees, Timestamps times)
{
    public Errno Set(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        var kind = (QuotaKind)reader.U8();
        uint uid = reader.U32();
        ulong maxBytes = reader.U64(), maxFiles = reader.U64();
        if (!reader.Ok || kind > QuotaKind.Directory || (kind == QuotaKind.User && uid == 0))
        {
            return Errno.EINVAL;
        }
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok || !caller.IsRoot || caller.Confinement.Applies)
        {
            return status != Errno.Ok ? status : Errno.EPERM;
        }
        ulong subject = uid;
        if (kind != QuotaKind.User)
        {
            if ((maxBytes | maxFiles) == 0 && quotas.OfTree(trees.TreeOf(number)).Directory != number)
            {
                return Errno.ENODATA;
            }
            status = trees.FindSubject(number, out subject);
        }
        if (status == Errno.Ok)
        {
            status = Apply(subject, number, maxBytes, maxFiles, caller);
        }
        return status == Errno.Ok ? volume.WithAttributes(number, ref body) : status;
    }

    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong next = reader.U64();
        int count = reader.U16();
        Errno status = reader.Ok && count <= FileLimits.MaxQuotas ? handles.Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        WireWriter start = body;
        body.U64(0);
        if (next < ulong.MaxValue)
        {
            next = NextVisible(next, caller);
        }
        for (; count > 0 && next != ulong.MaxValue; next = NextVisible(next + 1, caller))
        {
            ref readonly Quota quota = ref quotas.Get(next);
            if (quota.IsLimited)
            {
                EntryOf(next, quota, caller.Confinement).Write(ref body);
                count--;
            }
        }
        start.U64(next);
        return Errno.Ok;
    }

    /// <summary>Sets aside what the holder of a partial delegation may confirm to its programs.</summary>
    public Errno Share(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        ulong subject = reader.U64();
        if (!reader.Ok || subject > FileLimits.FirstTree + ushort.MaxValue)
        {
            return Errno.EINVAL;
        }
        if (!quotas.Get(subject).IsLimited || !IsVisible(subject, caller))
        {
            return Errno.ENODATA;
        }
        // A restore is above all quotas.
        if (!volume.Own.Exists || !space.HasBlocks(1, caller) || RestoreJobs.HasPlan(volume)
            || volume.Shares.Take(subject, quotas.Get(subject)) is not { } share)
        {
            return Errno.EAGAIN;
        }
        body.U32(share.Inodes);
        body.U32(share.Blocks);
        return Errno.Ok;
    }

    /// <summary>Within a quota tree, the quota is reported as the size of the drive.</summary>
    public Errno Statfs(ref WireReader reader, ref WireWriter body)
    {
        Errno status = handles.Resolve(reader.Handle(), out uint number);
        if (!reader.Ok || status != Errno.Ok)
        {
            return reader.Ok ? status : Errno.EINVAL;
        }
        return Statfs(number, ref body);
    }

    public Errno Statfs(uint number, ref WireWriter body)
    {
        ref readonly Superblock super = ref volume.Super;
        ref readonly Quota quota = ref quotas.OfTree(trees.TreeOf(number));
        uint inodesFree = super.InodesFree + super.Unclaimed.Inodes;
        body.U32(Volume.BlockBytes);
        body.U32(FileLimits.MaxNameBytes);
        body.I64(quota.MaxBlocks > 0 ? quota.MaxBlocks : volume.Space.BlockCount);
        body.I64(quota.MaxBlocks > 0 ? quota.BlocksLeft : volume.Space.BlocksFree);
        body.I64(Math.Min(quota.MaxBlocks > 0 ? quota.BlocksLeft : long.MaxValue, volume.Space.BlocksAvailable));
        body.U64(quota.MaxInodes > 0 ? quota.MaxInodes : super.InodeCount);
        body.U64(quota.MaxInodes > 0 ? quota.InodesLeft : inodesFree);
        return Errno.Ok;
    }

    /// <summary>Creates, changes or, if both limits are zero, removes a quota.</summary>
    private Errno Apply(ulong subject, uint number, ulong maxBytes, ulong maxFiles, scoped in Caller caller)
    {
        ref readonly Quota old = ref quotas.Get(subject);
        long blocks = maxBytes == FileLimits.SameQuota ? old.MaxBlocks : BlocksOf(maxBytes);
        uint inodes = maxFiles == FileLimits.SameQuota ? old.MaxInodes : (uint)Math.Min(maxFiles, uint.MaxValue);
        bool isLimited = (blocks | inodes) != 0;
        if (subject > FileLimits.FirstTree && isLimited != old.IsLimited && RestoreJobs.HasPlan(volume))
        {
            // The plan relies on the boundaries of trees: a file that cannot be moved back must be copied.
            return Errno.EBUSY;
        }
        if (!isLimited)
        {
            if (!old.IsLimited)
            {
                return Errno.ENODATA;
            }
            quotas.End(subject);
            return Errno.Ok;
        }
        if (!old.IsLimited)
        {
            if (!space.HasBlocks(QuotaTable.MaxNewBlocks, caller))
            {
                return Errno.ENOSPC;
            }
            Begin(subject, number, caller);
        }
        ref Quota quota = ref quotas.Change(subject);
        (quota.MaxBlocks, quota.MaxInodes) = (blocks, inodes);
        return Errno.Ok;
    }

    private long BlocksOf(ulong bytes) =>
        Math.Min((long)(bytes / Volume.BlockBytes) + (bytes % Volume.BlockBytes > 0 ? 1 : 0),
            volume.Has(Feature.LargeDrives) ? Quota.LargestLimit : uint.MaxValue);

    private void Begin(ulong subject, uint number, scoped in Caller caller)
    {
        bool isTree = subject > FileLimits.FirstTree;
        quotas.Begin(subject, isTree ? number : 0);
        usage.Track();
        if (isTree)
        {
            ref Inode inode = ref volume.ChangeInode(number);
            trees.Join(number, (ushort)(subject - FileLimits.FirstTree));
            caller.MarkChanged(ref inode, times.Next(caller));
        }
    }

    private ulong NextVisible(ulong from, scoped in Caller caller)
    {
        ulong subject = quotas.Next(from);
        while (subject != ulong.MaxValue && !IsVisible(subject, caller))
        {
            subject = quotas.Next(subject + 1);
        }
        return subject;
    }

    /// <summary>A confined client sees the quotas that can refuse its changes.</summary>
    private bool IsVisible(ulong subject, scoped in Caller caller)
    {
        Confinement client = caller.Confinement;
        if (!client.Applies || subject < FileLimits.FirstTree)
        {
            return !client.Applies || caller.MayActAs((uint)subject);
        }
        return client.HasTopIn(volume) && quotas.Get(subject).Directory is not 0 and var directory
            && (client.Contains(volume, directory) || subject == FileLimits.FirstTree + trees.TreeOf(client.TopInode));
    }

    private QuotaEntry EntryOf(ulong subject, in Quota quota, Confinement client)
    {
        uint top = quota.Directory == 0 || client.Contains(volume, quota.Directory) ? quota.Directory : client.TopInode;
        FileHandle directory = top == 0 ? default : new FileHandle(top, volume.GetInode(top).Generation);
        return new QuotaEntry(subject, directory, (ulong)quota.MaxBlocks * Volume.BlockBytes, quota.MaxInodes,
            (ulong)quota.Blocks * Volume.BlockBytes, quota.Inodes,
            quotas.HasCountedAll(quota) && (quota.Directory == 0 || volume.Super.Uncounted.First == 0));
    }
}
