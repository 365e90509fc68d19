using BfsCore;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>Who asks, as the client says and the cluster file allows, and what POSIX lets them do.</summary>
internal ref struct Caller
{
    public uint Uid;
    public uint Gid;

    /// <summary>Supplementary groups, little-endian u32 each.</summary>
    public ReadOnlySpan<byte> Groups;

    /// <summary>The client's place in the cluster file.</summary>
    public int Client;

    /// <summary>Says which users the client may act as.</summary>
    private ClientInfo _client;

    /// <summary>Agreed elapsed time, for timeouts.</summary>
    public long ElapsedNanos;

    /// <summary>Agreed wall-clock time, which may step back.</summary>
    public long ClockNanos;

    /// <summary>
    /// The change time that the client has shown to its programs already; 0: the operation takes the present one.
    /// </summary>
    public long ChangeNanos;

    /// <summary>
    /// Of a change that comes late: what others have changed after this time its client did not know of, and it must
    /// not undo.
    /// </summary>
    public long RestsOnNanos;

    /// <summary>The reserved inode that becomes what the operation makes; zeros: the next free one does.</summary>
    public FileHandle Made;

    /// <summary>Where the access control lists are.</summary>
    public Volume Volume;

    /// <summary>The client has told its programs already that the change was made.</summary>
    public bool WasAnswered;

    /// <summary>Those that the drive follows, <see cref="Superblock.Rules"/>.</summary>
    public uint Rules;

    /// <summary>The change was made under a delegation that has ended.</summary>
    public readonly bool IsLate => RestsOnNanos != long.MaxValue;

    public readonly bool IsRoot => Uid == 0;

    public readonly bool Owns(in Inode inode) => IsRoot || Uid == inode.Uid || Overrides(inode.Uid);

    /// <summary>Whether it may do what takes root whoever owns the file.</summary>
    public readonly bool IsPrivileged => IsRoot || Overrides(0);

    /// <summary>
    /// Whether capabilities let it do to a user's files what root may. They reach only users whom its client may act
    /// as anyway.
    /// </summary>
    public readonly bool Overrides(uint owner) => Names(FileLimits.CapableGroup) && Volume.Version >= 7
        && _client.MayActAs(owner);

    /// <summary>
    /// Its client, if that may act as some users only: from version 8 on it is confined to what those could do.
    /// </summary>
    public ClientInfo? LimitedClient { readonly get; private set; }

    public readonly bool MayUseGroup(uint gid) => LimitedClient is null || LimitedClient.MayUseGroup(gid);

    /// <summary>
    /// The group of what it makes outside setgid directories. Refusing a foreign primary group would leave users whose
    /// machine gives them one unable to create files.
    /// </summary>
    public readonly uint GroupOfNew => MayUseGroup(Gid) ? Gid : MayUseGroup(Uid) ? Uid : LimitedClient!.AllowedGids[0];

    /// <summary>A link would keep another user's file, and its place in their quota, beyond their control.</summary>
    public readonly bool MayLink(in Inode inode) => LimitedClient is null || LimitedClient.MayActAs(inode.Uid);

    /// <summary>Whether a write may leave setuid and setgid: only if the client could set them again.</summary>
    public readonly bool MayKeepSetIds(in Inode inode) => Volume.Version < 8
        || (_client.MayActAs(inode.Uid) && ((inode.Mode & ModeBits.SetGid) == 0 || MayUseGroup(inode.Gid)));

    /// <summary>The mode that the caller has given a file, without setgid for a group that is not its client's.
    /// </summary>
    public readonly uint ModeWithinRights(in Inode inode) =>
        inode.IsDirectory || MayUseGroup(inode.Gid) ? inode.Mode : inode.Mode & ~ModeBits.SetGid;

    /// <summary>Who it counts as where files of these users are concerned: root, if it overrides both.</summary>
    public readonly uint UidFor(uint owner, uint newOwner) => Overrides(owner) && Overrides(newOwner) ? 0 : Uid;

    public readonly bool InGroup(uint gid) => Names(gid) && MayUseGroup(gid);

    private readonly bool Names(uint gid)
    {
        if (gid == Gid)
        {
            return true;
        }
        for (int i = 0; i + 4 <= Groups.Length; i += 4)
        {
            if (System.Buffers.Binary.BinaryPrimitives.ReadUInt32LittleEndian(Groups[i..]) == gid)
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>
    /// Whether the mode, or the access control list, grants read (4), write (2) and execute or search (1), as asked.
    /// </summary>
    public readonly bool May(in Inode inode, uint wanted) =>
        inode.AppliesAccessList(Volume.Version) && !Owns(inode)
            ? FileService.AccessListOf(Volume, inode).Grants(this, inode.Gid, wanted)
            : ModeBits.Grant(inode.Mode, inode.Uid, Overrides(inode.Uid) ? 0 : Uid, InGroup(inode.Gid), wanted);

    /// <summary>
    /// Reading and writing by handle: the kernel checked when the file was opened, so the owner may do what an open
    /// descriptor allows even after a chmod, as NFS servers let them.
    /// </summary>
    public readonly bool MayUseOpen(in Inode inode, uint wanted) => Uid == inode.Uid || May(inode, wanted);

    public readonly bool MayRemove(in Inode directory, in Inode victim) =>
        FileRules.MayRemove(Uid, directory.Mode, directory.Uid, victim.Uid) || Overrides(victim.Uid);

    /// <summary>A whiteout is the character device 0:0, which leads nowhere: Linux lets everybody make one.</summary>
    public readonly bool MayMakeDevice(uint type, uint number) =>
        IsPrivileged || (Volume.Version >= 6 && type == ModeBits.CharDevice && number == 0);

    /// <summary>The mode of a file that the caller has written.</summary>
    public readonly uint ModeOnceWritten(in Inode inode) => Volume.Version < 4
        ? FileRules.ModeOnceWritten(inode.Mode, Uid)
        : FileRules.ModeOnceWritten(inode.Mode, Uid, InGroup(inode.Gid));

    /// <summary>The mode of a file whose owner or group the caller is about to change.</summary>
    public readonly uint ModeOnceGiven(in Inode inode) => Volume.Version < 4
        ? FileRules.ModeOnceGiven(inode.Mode)
        : FileRules.ModeOnceGiven(inode.Mode, Uid, InGroup(inode.Gid));

    /// <summary>
    /// Reads the start of every operation; the errno is EACCES for a user that the client may not act as.
    /// </summary>
    public static Errno Read(scoped ref WireReader reader, ClusterConfig config,
        scoped in BfsCore.ExecutionContext context, out FileOp op,
        out Caller caller)
    {
        op = (FileOp)reader.U16();
        int groupCount = reader.U16();
        caller = default;
        caller.Uid = reader.U32();
        caller.Gid = reader.U32();
        caller.Groups = reader.Bytes(groupCount * 4);
        (caller.ElapsedNanos, caller.ClockNanos) = (context.ElapsedNanos, context.ClockNanos);
        caller.RestsOnNanos = long.MaxValue;
        caller.Client = config.ClientIndex(context.Client);
        if (!reader.Ok || groupCount > FileLimits.MaxGroups || caller.Client < 0)
        {
            return Errno.EINVAL;
        }
        caller._client = context.Rights ?? config.Clients[caller.Client];
        if (caller._client.RootSquash && caller.Uid == 0)
        {
            caller.Uid = caller.Gid = FileLimits.Nobody;
            caller.Groups = default;
        }
        caller.LimitedClient = context.Version >= 8 && caller._client.IsLimited ? caller._client : null;
        return caller._client.MayActAs(caller.Uid) ? Errno.Ok : Errno.EACCES;
    }
}
