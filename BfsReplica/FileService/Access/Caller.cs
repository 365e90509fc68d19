using System.Runtime.InteropServices;
using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>The credentials of an operation, within its client's rights, and what POSIX permits them.</summary>
internal ref struct Caller
{
    /// <summary>The index under which the replicas themselves take and restore snapshots: no client has it.</summary>
    public const int ReplicasClient = Volume.MaxClients;

    private static readonly ClientInfo s_replicas = new(default, "replicas", default, false, []);

    public uint Uid;
    public uint Gid;

    /// <summary>Supplementary groups, little-endian u32 each.</summary>
    public ReadOnlySpan<byte> Groups;

    /// <summary>The client's index in the cluster file.</summary>
    public int Client;

    /// <summary>Lists the users that the client may act as.</summary>
    private ClientInfo _client;

    /// <summary>All clients of the cluster, the revoked ones too; null for the replicas' own work.</summary>
    public IReadOnlyList<ClientInfo>? Clients;

    /// <summary>Agreed elapsed time, for timeouts.</summary>
    public long ElapsedNanos;

    /// <summary>Agreed wall-clock time, which may step back.</summary>
    public long ClockNanos;

    /// <inheritdoc cref="ExecutionContext.StepBackNanos"/>
    public long StepBackNanos;

    /// <summary>The change time that the mount has predicted; 0: the operation takes the agreed time.</summary>
    public long ChangeNanos;

    /// <summary>Of a late change: its mount was unaware of changes after this time, and must not undo them.</summary>
    public long BaseNanos;

    /// <summary>Null unless the operation is counted.</summary>
    public ChangeTurn? Turn;

    /// <summary>The reserved inode to use for a new file; default: allocate one.</summary>
    public FileHandle Reserved;

    /// <summary>Of a restore: the mark of the file that it creates again.</summary>
    public EncryptionMark RestoredMark;

    /// <summary>For ACLs and the protocol version.</summary>
    public Volume Volume;

    /// <summary>The operation is part of a Changes: the mount has already reported success to its program.</summary>
    public bool IsWriteBack;

    /// <summary><see cref="Superblock.Rules"/> when the operation began.</summary>
    public uint Rules;

    /// <summary>The change was made under a delegation that has ended.</summary>
    public readonly bool IsLate => BaseNanos != long.MaxValue;

    /// <summary>Whether the operation must be cheap enough to be one of the 64 in a Changes.</summary>
    public readonly bool HasBatchBudget => IsWriteBack && Volume.Has(Feature.BoundedWork);

    public readonly bool IsRoot => Uid == 0;

    public readonly bool IsOfReplicas => Client == ReplicasClient;

    /// <summary>A restore holds old and new names at once, so no quota or limit of links may stop it halfway.</summary>
    public readonly bool IsAboveLimits => IsOfReplicas && Volume.Has(Feature.PlannedRestores);

    /// <summary>Whether the caller may take and restore snapshots, which concerns all users' files.</summary>
    public readonly bool MayManage(in Inode root) => (IsRoot || Uid == root.Uid) && !_client.RootSquash
        && _client.MayActAs(0) && !Confinement.Applies;

    /// <summary>Whether the caller may do what requires root regardless of a file's owner.</summary>
    public readonly bool IsPrivileged => IsRoot || Overrides(0);

    /// <summary>The client, if it may act as some users only and gets no more access than they have.</summary>
    public ClientInfo? LimitedClient { readonly get; private set; }

    public Confinement Confinement { readonly get; private set; }

    public readonly bool MayActAs(uint uid) => _client.MayActAs(uid);

    /// <summary>
    /// The group of new files outside setgid directories. Refusing a primary group that the client may not use would
    /// leave such users unable to create files. The group with the user's number is kept, and gives no access.
    /// </summary>
    public readonly uint GroupOfNew =>
        MayUseGroup(Gid) || (Gid == Uid && Volume.Has(Feature.SafeSubstituteGroups)) ? Gid : SubstituteGroup;

    private readonly uint SubstituteGroup => MayUseGroup(Uid) ? Uid : LimitedClient!.AllowedGids[0];

    /// <summary>
    /// Whether the group of a new file must get no more than others: its mode was meant for the primary group, and the
    /// file has a substitute.
    /// </summary>
    public readonly bool RestrictsGroupOfNew(in Inode directory) =>
        (directory.Mode & ModeBits.SetGid) == 0 && GroupOfNew != Gid && Volume.Has(Feature.SafeSubstituteGroups);

    public readonly bool Has(Rule rule) => rule.IsIn(Rules);

    public readonly bool Owns(in Inode inode) => IsRoot || Uid == inode.Uid || Overrides(inode.Uid);

    /// <summary>
    /// Whether capabilities give the caller root's rights over a user's files. They apply only to users that the
    /// client may act as anyway.
    /// </summary>
    public readonly bool Overrides(uint owner) => Lists(FileLimits.CapableGroup) && Volume.Has(Feature.CapableCallers)
        && _client.MayActAs(owner);

    public readonly bool MayUseGroup(uint gid) => LimitedClient is null || LimitedClient.MayUseGroup(gid);

    /// <summary>A hard link would pin another user's file, and its quota charge, beyond their control.</summary>
    public readonly bool MayLink(in Inode inode) => LimitedClient is null || LimitedClient.MayActAs(inode.Uid);

    /// <summary>Whether a write may preserve setuid and setgid: only if the client could set them again.</summary>
    public readonly bool MayKeepSetIds(in Inode inode) => !Volume.Has(Feature.LimitedClients)
        || (_client.MayActAs(inode.Uid) && ((inode.Mode & ModeBits.SetGid) == 0 || MayUseGroup(inode.Gid)));

    /// <summary>A file's new mode, without setgid for a group that the client may not use.</summary>
    public readonly uint ModeWithinRights(in Inode inode) =>
        inode.IsDirectory || MayUseGroup(inode.Gid) ? inode.Mode : inode.Mode & ~ModeBits.SetGid;

    /// <summary>The effective user for a change of owner: root if the caller overrides both owners.</summary>
    public readonly uint UidFor(uint owner, uint newOwner) => Overrides(owner) && Overrides(newOwner) ? 0 : Uid;

    public readonly bool InGroup(uint gid) => Lists(gid) && MayUseGroup(gid);

    private readonly bool Lists(uint gid) => gid == Gid || MemoryMarshal.Cast<byte, uint>(Groups).Contains(gid);

    /// <summary>Whether the mode or the ACL grants every wanted <see cref="Permission"/>.</summary>
    public readonly bool May(in Inode inode, uint wanted) =>
        inode.AppliesAcl(Volume.Version) && !Owns(inode)
            ? Acl.Of(Volume, inode).Grants(this, inode.Gid, wanted)
            : ModeBits.Grant(inode.Mode, inode.Uid, Overrides(inode.Uid) ? 0 : Uid, InGroup(inode.Gid), wanted);

    /// <summary>
    /// For I/O on an open file. The kernel checked at open, so the owner keeps access after a chmod, as with NFS.
    /// </summary>
    public readonly bool MayUseOpen(in Inode inode, uint wanted) => Uid == inode.Uid || May(inode, wanted);

    /// <summary>
    /// The kernel must read a program to execute it, so execute permission suffices. A mount must read an encrypted
    /// block to change a part of it.
    /// </summary>
    public readonly bool MayReadOpen(in Inode inode) =>
        MayUseOpen(inode, Permission.Read) || May(inode, Permission.Execute)
        || (inode.IsEncrypted && May(inode, Permission.Write));

    /// <summary>Whether the sticky bit lets the caller remove a name.</summary>
    public readonly bool MayRemove(in Inode directory, in Inode victim) =>
        FileRules.MayRemove(Uid, directory.Mode, directory.Uid, victim.Uid) || Overrides(victim.Uid);

    /// <summary>Linux lets every user create a whiteout, the character device 0:0.</summary>
    public readonly bool MayMakeDevice(uint type, uint number) =>
        IsPrivileged || (Volume.Has(Feature.UnprivilegedWhiteouts) && type == ModeBits.CharDevice && number == 0);

    /// <summary>A file's mode after the caller has written to it.</summary>
    public readonly uint ModeAfterWrite(in Inode inode) => Volume.Has(Feature.SetGidByMembership)
        ? FileRules.ModeOnceWritten(inode.Mode, Uid, InGroup(inode.Gid))
        : FileRules.ModeOnceWritten(inode.Mode, Uid);

    /// <summary>The mode of a file whose owner or group the caller is about to change.</summary>
    public readonly uint ModeAfterChown(in Inode inode) => Volume.Has(Feature.SetGidByMembership)
        ? FileRules.ModeOnceGiven(inode.Mode, Uid, InGroup(inode.Gid))
        : FileRules.ModeOnceGiven(inode.Mode);

    /// <summary>
    /// Whether this is a late change that would undo another client's change, or that depends on a file whose creation
    /// failed.
    /// </summary>
    public readonly bool IsOutdatedFor(in Inode inode) => IsLate && (HasMissedChangeOf(inode) || inode.IsReserved);

    private readonly bool HasMissedChangeOf(in Inode inode) =>
        inode.CtimeNanos > BaseNanos && inode.ChangedBy != Client + 1;

    /// <summary>Sets an inode's change time, and records the client as its last writer.</summary>
    public readonly void MarkChanged(ref Inode inode, long nowNanos)
    {
        uint user = inode.LockedBy != 0 ? inode.LockedBy : inode.ChangedBy;
        if (inode.IsRegular && user != 0 && user != Client + 1 && Volume.Has(Feature.LockFencing))
        {
            inode.Flags |= InodeFlags.ChangedByOthers;
        }
        UpdateMark(ref inode);
        if (Has(Rule.LateChanges))
        {
            inode.ChangedBy = HasMissedChangeOf(inode) ? Inode.SeveralClients : (uint)Client + 1;
        }
        if (Volume.Own.Exists && nowNanos <= inode.CtimeNanos)
        {
            // The times that a partial holder predicts need not follow the drive's last change, but must follow this.
            nowNanos = inode.CtimeNanos + 1;
            Volume.ChangeSuper().LastChangeNanos = Math.Max(Volume.Super.LastChangeNanos, nowNanos);
        }
        inode.CtimeNanos = nowNanos;
    }

    private readonly void UpdateMark(ref Inode inode)
    {
        if (Volume.Super.Delegations.HolderOf(inode.Mark) >= 0)
        {
            if (!Volume.Own.IsPrivate(inode))
            {
                inode.Mark = inode.Mark.AsSeen();
            }
        }
        else if (inode.ChangedBy != 0 && inode.ChangedBy != Client + 1 && Volume.Has(Feature.PartialDelegations))
        {
            inode.Mark = inode.Mark.AfterSwitch(ElapsedNanos);
        }
    }

    /// <summary>Reads the header of an operation.</summary>
    /// <returns>EACCES for a user that the client may not act as.</returns>
    public static Errno Read(scoped ref WireReader reader, ClusterConfig config, Volume volume,
        scoped in ExecutionContext context, out FileOp op, out Caller caller)
    {
        op = (FileOp)reader.U16();
        int groupCount = reader.U16();
        caller = For(config.ClientIndex(context.Client), volume, context);
        caller.Uid = reader.U32();
        caller.Gid = reader.U32();
        caller.Groups = reader.Bytes(groupCount * 4);
        if (!reader.Ok || groupCount > FileLimits.MaxGroups || caller.Client < 0)
        {
            return Errno.EINVAL;
        }
        caller._client = context.Rights ?? config.Clients[caller.Client];
        caller.Clients = context.Clients ?? config.Clients;
        if (caller._client.RootSquash && caller.Uid == 0)
        {
            caller.Uid = caller.Gid = FileLimits.Nobody;
            caller.Groups = default;
        }
        caller.LimitedClient = volume.Has(Feature.LimitedClients) && caller._client.IsLimited ? caller._client : null;
        caller.Confinement = Confinement.Of(volume, caller._client, caller.Client);
        return caller._client.MayActAs(caller.Uid) ? Errno.Ok : Errno.EACCES;
    }

    /// <summary>Root, on a client of its own.</summary>
    public static Caller ForReplicas(Volume volume, scoped in ExecutionContext context) =>
        For(ReplicasClient, volume, context) with { _client = s_replicas };

    /// <summary>A caller without credentials, for work that the replicas do on a client's behalf.</summary>
    public static Caller For(int client, Volume volume, scoped in ExecutionContext context) => new()
    {
        Client = client,
        ElapsedNanos = context.ElapsedNanos,
        ClockNanos = context.ClockNanos,
        StepBackNanos = context.StepBackNanos,
        BaseNanos = long.MaxValue,
        Rules = volume.Super.Rules,
        Volume = volume,
    };
}
