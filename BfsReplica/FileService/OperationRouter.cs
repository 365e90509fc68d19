using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService;

/// <summary>Routes each opcode to its handler. An operation that the drive's version lacks fails with ENOSYS.</summary>
internal sealed class OperationRouter(Volume volume, ReadRouter reads, WriteOperations writes,
    AttributeOperations attributes, CreateOperations creates, RemoveOperations removes,
    RenameOperation renames, XattrOperations xattrs, LockOperations locks, DelegationOperations delegation,
    SessionOperations sessions, QuotaOperations quotas, SnapshotOperations snapshots, ChunkOperations chunks,
    CloneOperation clones,
    BlockOperation blocks, KeyOperations keys, GrantReads grants)
{
    /// <summary>Builds of earlier versions treat an operation that they do not know as a mutation.</summary>
    public bool IsKnownReadOnly(FileOp op) => op switch
    {
        FileOp.GetQuotas => volume.Has(Feature.Quotas),
        FileOp.GetSnapshots => volume.Has(Feature.Snapshots),
        FileOp.Seek => volume.Has(Feature.Seek),
        FileOp.MapChunks or FileOp.ReadMasked => volume.Has(Feature.Chunks),
        FileOp.GetGrants or FileOp.FindGrants => volume.Has(Feature.LastingKeyrings),
        _ => ReadRouter.IsReadOnly(op),
    };

    /// <summary>
    /// For an unordered request, or one that <see cref="IsKnownReadOnly"/>. No log has the former, so they can read
    /// grants while a faulty replica holds the cluster at an earlier version.
    /// </summary>
    public Errno Read(FileOp op, ref WireReader reader, scoped in Caller caller, ResultPages? pages,
        ref WireWriter body) => op switch
        {
            FileOp.GetGrants => grants.Get(ref reader, caller, ref body),
            FileOp.FindGrants => grants.Find(ref reader, caller, ref body),
            _ => Route(op, ref reader, caller, pages, ref body),
        };

    public Errno Route(FileOp op, ref WireReader reader, scoped in Caller caller, ResultPages? pages,
        ref WireWriter body) => op switch
        {
            FileOp.Copy or FileOp.Allocate or FileOp.SetQuota when caller.HasBatchBudget => Errno.ENOSYS,
            FileOp.Reserve or FileOp.Attach or FileOp.Clone when caller.IsWriteBack || !volume.Has(Feature.Chunks) =>
                Errno.ENOSYS,
            FileOp.Reserve => chunks.Reserve(ref reader, caller, ref body),
            FileOp.Attach => chunks.Attach(ref reader, caller, ref body),
            FileOp.Clone => clones.Clone(ref reader, caller, ref body),
            FileOp.WriteBlocks or FileOp.SetKeyring or FileOp.Rekey when !volume.Has(Feature.Encryption) =>
                Errno.ENOSYS,
            FileOp.SetKeyring or FileOp.Rekey when caller.IsWriteBack => Errno.ENOSYS,
            FileOp.WriteBlocks => blocks.WriteBlocks(ref reader, caller, ref body),
            FileOp.SetKeyring => keys.SetKeyring(ref reader, caller, ref body),
            FileOp.Rekey => keys.Rekey(ref reader, caller, ref body),
            FileOp.Write => writes.Write(ref reader, caller, ref body),
            FileOp.WriteParts => writes.WriteParts(ref reader, caller, ref body),
            FileOp.Allocate when caller.Has(Rule.Allocate) => writes.Allocate(ref reader, caller, ref body),
            FileOp.Copy when volume.Has(Feature.Copy) => writes.Copy(ref reader, caller, ref body),
            FileOp.SetAttr => attributes.SetAttr(ref reader, caller, ref body),
            FileOp.Fsync => attributes.Fsync(ref reader),
            FileOp.Protect when volume.Has(Feature.ProtectedFiles) => attributes.Protect(ref reader, caller, ref body),
            FileOp.Create => creates.Create(ref reader, caller, ref body),
            FileOp.Mknod => creates.Mknod(ref reader, caller, ref body),
            FileOp.Mkdir => creates.Mkdir(ref reader, caller, ref body),
            FileOp.Symlink => creates.Symlink(ref reader, caller, ref body),
            FileOp.Link => creates.Link(ref reader, caller, ref body),
            FileOp.CreateUnnamed when volume.Has(Feature.UnnamedFiles) =>
                creates.CreateUnnamed(ref reader, caller, ref body),
            FileOp.Unlink => removes.Remove(ref reader, caller, wantDirectory: false, ref body),
            FileOp.Rmdir => removes.Remove(ref reader, caller, wantDirectory: true, ref body),
            FileOp.Rename => renames.Rename(ref reader, caller, ref body),
            FileOp.SetExtended when caller.Has(Rule.Xattrs) => xattrs.Set(ref reader, caller, ref body),
            FileOp.SetLocks when caller.Has(Rule.Locks) => locks.Set(ref reader, caller, ref body),
            FileOp.GetLocks when caller.Has(Rule.Locks) => locks.Get(ref reader, caller, ref body),
            FileOp.Fenced when volume.Has(Feature.LockFencing) => Fenced(ref reader, caller, pages, ref body),
            FileOp.Delegate => delegation.Delegate(ref reader, caller, ref body),
            FileOp.Return => delegation.Return(ref reader, caller, ref body),
            FileOp.Recall => delegation.Recall(ref reader, caller),
            FileOp.KeepOpen when caller.Has(Rule.RetainedFiles) => sessions.KeepOpen(ref reader, caller),
            FileOp.ReleaseOrphan => sessions.ReleaseOrphan(ref reader, caller),
            FileOp.ReclaimOrphans => sessions.ReclaimOrphans(ref reader, caller),
            FileOp.CountChanges when volume.Has(Feature.CountedChanges) && !caller.IsWriteBack =>
                sessions.CountChanges(ref reader, caller, ref body),
            FileOp.Statfs => quotas.Statfs(ref reader, ref body),
            FileOp.SetQuota when volume.Has(Feature.Quotas) => quotas.Set(ref reader, caller, ref body),
            FileOp.GetQuotas when volume.Has(Feature.Quotas) => quotas.Get(ref reader, caller, ref body),
            FileOp.ShareQuota when volume.Has(Feature.QuotaShares) && !caller.IsWriteBack =>
                quotas.Share(ref reader, caller, ref body),
            FileOp.CreateSnapshot when volume.Has(Feature.Snapshots) => snapshots.Create(ref reader, caller, ref body),
            FileOp.RestoreSnapshot when volume.Has(Feature.Snapshots) =>
                snapshots.Restore(ref reader, caller, ref body),
            FileOp.GetSnapshots when volume.Has(Feature.Snapshots) => snapshots.Get(ref reader, caller, ref body),
            _ => reads.Route(op, ref reader, caller, pages, ref body),
        };

    private Errno Fenced(ref WireReader reader, scoped in Caller caller, ResultPages? pages, ref WireWriter body)
    {
        Errno status = locks.CheckFence(ref reader, caller, out FileOp op);
        return status == Errno.Ok ? Route(op, ref reader, caller, pages, ref body) : status;
    }
}
