using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

[Flags]
internal enum InodeFlags : uint
{
    None = 0,

    /// <summary>Content (file, symbolic link, leaf of a small directory) is in the inode itself.</summary>
    Inline = 1,

    /// <summary>The directory's root is an index block; otherwise, unless inline, one leaf.</summary>
    Indexed = 2,

    /// <summary>It has lost its last name, and a client said since then that it is open.</summary>
    Claimed = 4,

    /// <summary>It has extended attributes, in a block of their own.</summary>
    Extended = 8,

    /// <summary>It was made without a name, and may still get one.</summary>
    Unnamed = 16,

    /// <summary>Its extended attributes have an access control list, which says more than its mode.</summary>
    AccessList = 32,

    /// <summary>The same of a directory, for what is made in it.</summary>
    DefaultList = 64,

    /// <summary>As <see cref="AttributeFlags.IsImmutable"/>.</summary>
    Immutable = 128,

    /// <summary>As <see cref="AttributeFlags.IsAppendOnly"/>.</summary>
    AppendOnly = 256,

    /// <summary>The pointers of its <see cref="BlockMap"/> have 64 bits.</summary>
    Wide = 512,

    /// <summary>As <see cref="AttributeFlags.HasCapabilities"/>.</summary>
    Capabilities = 1024,

    /// <summary>The block of its extended attributes counts for quotas; not one from before version 8.</summary>
    ExtendedCounts = 2048,

    /// <summary>The directory is in the <see cref="DirectoryQueue"/>.</summary>
    Queued = 4096,

    /// <summary>Of a file without a name: see <see cref="Reachability.HiddenBy"/>.</summary>
    HiddenFromOthers = 8192,
    HiddenFromGroup = 16_384,
    Hidden = HiddenFromOthers | HiddenFromGroup,

    /// <summary>
    /// Since the file was last locked, a client other than <see cref="Inode.LockedBy"/> has changed it; if it never
    /// was, several clients have.
    /// </summary>
    ChangedByOthers = 32_768,
}

/// <summary>The pointers with which a <see cref="BlockMap"/> begins; a directory's root is the first word.</summary>
[InlineArray(BlockMap.MostRootWords)]
internal struct MapRoots
{
    private uint _first;
}

[InlineArray(Inode.InlineBytes)]
internal struct InlineContent
{
    private byte _first;
}

/// <summary>An inode: 512 bytes, eight to a page. A mode of zero means that it is free.</summary>
[StructLayout(LayoutKind.Explicit, Size = SizeBytes)]
internal struct Inode
{
    public const int SizeBytes = 512;
    private const int ContentAt = SizeBytes - InlineBytes;

    /// <summary>Bytes of content that fit in the inode itself.</summary>
    public const int InlineBytes = FileRules.InlineBytes;

    [FieldOffset(0)] private ushort _mode;

    /// <summary>
    /// The number of the limited directory that it is in, or is itself; 0: none. See <see cref="Quota"/>.
    /// </summary>
    [FieldOffset(2)] public ushort Tree;
    [FieldOffset(4)] public uint Nlink;
    [FieldOffset(8)] public uint Uid;
    [FieldOffset(12)] public uint Gid;
    [FieldOffset(16)] public ulong Size;
    [FieldOffset(24)] public long AtimeNanos;
    [FieldOffset(32)] public long MtimeNanos;
    [FieldOffset(40)] public long CtimeNanos;
    [FieldOffset(48)] public long BtimeNanos;
    [FieldOffset(56)] public uint Generation;

    /// <summary>Of a device.</summary>
    [FieldOffset(60)] public uint Rdev;

    [FieldOffset(60)] private uint _extendedBlock;

    /// <summary>Blocks of 4 KB taken, indirect and index blocks included.</summary>
    [FieldOffset(64)] public uint Blocks;

    /// <summary>A directory's parent.</summary>
    [FieldOffset(68)] public uint Parent;

    /// <summary>
    /// Of a file that counts blocks which it has lost, until they are free: a number that no other such file has.
    /// </summary>
    [FieldOffset(68)] public uint Shortened;
    [FieldOffset(68)] private uint _extendedBlockOfDevice;

    /// <summary>A directory's entries, without <c>.</c> and <c>..</c>.</summary>
    [FieldOffset(72)] public uint Entries;

    /// <summary>
    /// Of a file: blocks that it still counts though they are free. Clients that keep its attributes are told of its
    /// own changes only, so these end the count.
    /// </summary>
    [FieldOffset(72)] public uint Freed;
    [FieldOffset(76)] public InodeFlags Flags;

    /// <summary>
    /// One more than the index of the client that last took a lock on it; 0: none has since version 8. It shares the
    /// upper half of <see cref="Flags"/>.
    /// </summary>
    [FieldOffset(78)] public ushort LockedBy;

    /// <summary>
    /// Of an unlinked file that is held open, or of a reserved inode: one more than the index of the client that holds
    /// it. Of one that is kept for whoever has it open, more than there are clients: see <see cref="KeptUntilNanos"/>.
    /// </summary>
    [FieldOffset(80)] public uint OrphanOwner;
    [FieldOffset(84)] public uint OrphanNext;
    [FieldOffset(88)] public uint OrphanPrevious;

    /// <summary>Of a file that has a name, see <see cref="FileParents"/>; 0: none is known.</summary>
    [FieldOffset(84)] public uint FirstParent;
    [FieldOffset(88)] public uint SecondParent;

    /// <summary>Of a directory in the <see cref="DirectoryQueue"/>.</summary>
    [FieldOffset(84)] public uint QueueNext;
    [FieldOffset(88)] public uint QueuePrevious;

    /// <summary>
    /// Who changed it last: one more than the client's index; <see cref="Several"/>: not one alone; 0: that was not
    /// noted then.
    /// </summary>
    [FieldOffset(92)] public uint ChangedBy;
    [FieldOffset(ContentAt)] public MapRoots Map;
    [FieldOffset(ContentAt)] public InlineContent Content;

    private const long NanosPerSecond = 1_000_000_000;
    private const uint GroupPermissions = 0x38;

    /// <summary>In place of a client where a late change came after others' changes, to a directory.</summary>
    private const uint Several = uint.MaxValue;

    public uint Mode
    {
        readonly get => _mode;
        set => _mode = (ushort)value;
    }

    /// <summary>Where the extended attributes are, if it has any; not counted in <see cref="Blocks"/>.</summary>
    public uint ExtendedBlock
    {
        readonly get => IsDevice ? _extendedBlockOfDevice : _extendedBlock;
        set => (IsDevice ? ref _extendedBlockOfDevice : ref _extendedBlock) = value;
    }

    public readonly bool IsInline => (Flags & InodeFlags.Inline) != 0;
    public readonly bool IsDirectory => (Mode & ModeBits.TypeMask) == ModeBits.Directory;
    public readonly bool IsRegular => (Mode & ModeBits.TypeMask) == ModeBits.Regular;
    public readonly bool HasExtended => (Flags & InodeFlags.Extended) != 0;
    public readonly bool IsUnnamed => (Flags & InodeFlags.Unnamed) != 0;
    public readonly bool HasAccessList => (Flags & InodeFlags.AccessList) != 0;

    /// <summary>Linux goes by the mode alone if the ACL's mask, which the group's bits show, is empty.</summary>
    public readonly bool AppliesAccessList(int version) =>
        HasAccessList && (version < 8 || (Mode & GroupPermissions) != 0);

    public readonly bool HasDefaultList => (Flags & InodeFlags.DefaultList) != 0;
    public readonly bool HasCapabilities => (Flags & InodeFlags.Capabilities) != 0;
    public readonly bool IsImmutable => (Flags & InodeFlags.Immutable) != 0;

    /// <summary>It may not be changed, or only grow: then it stays where it is, with its mode and owner.</summary>
    public readonly bool IsProtected => (Flags & (InodeFlags.Immutable | InodeFlags.AppendOnly)) != 0;
    public readonly bool IsDevice => (Mode & ModeBits.TypeMask) is ModeBits.CharDevice or ModeBits.BlockDevice;
    public readonly bool IsSymlink => (Mode & ModeBits.TypeMask) == ModeBits.Symlink;

    /// <summary>Of a file that has several names: its one recorded parent holds them all.</summary>
    public readonly bool HasAllNamesInOneDirectory => FirstParent != 0 && FirstParent == SecondParent;

    /// <summary>Of a file that has a name: one may be in a directory that is no recorded parent.</summary>
    public readonly bool HasUnrecordedNames =>
        !HasAllNamesInOneDirectory && Nlink > (FirstParent == 0 ? 0 : SecondParent == 0 ? 1 : 2);

    /// <summary>Of an inode in use: it came with a delegation, and no file was made of it yet.</summary>
    public readonly bool IsReserved => Nlink == 0 && CtimeNanos == 0;

    /// <summary>It has lost its last name, and stays for a while for clients that have it open.</summary>
    public readonly bool IsKept => OrphanOwner > Volume.MaxClients;

    /// <summary>Until when, to the second.</summary>
    public readonly long KeptUntilNanos => (OrphanOwner - Volume.MaxClients - 1) * NanosPerSecond;

    public void KeepUntil(long nanos) =>
        OrphanOwner = (uint)Math.Clamp(Volume.MaxClients + 1 + (nanos / NanosPerSecond), Volume.MaxClients + 1,
            uint.MaxValue);

    /// <summary>Whether others have changed it since what the caller's change rests on.</summary>
    public readonly bool IsChangedByOthers(scoped in Caller caller) =>
        CtimeNanos > caller.RestsOnNanos && ChangedBy != caller.Client + 1;

    /// <summary>The caller changes it now.</summary>
    public void Change(long nowNanos, scoped in Caller caller)
    {
        uint user = LockedBy != 0 ? LockedBy : ChangedBy;
        if (IsRegular && user != 0 && user != caller.Client + 1 && caller.Volume.Version >= 8)
        {
            Flags |= InodeFlags.ChangedByOthers;
        }
        ChangedBy = caller.Rules == 0 ? ChangedBy : IsChangedByOthers(caller) ? Several : (uint)caller.Client + 1;
        CtimeNanos = nowNanos;
    }

    /// <summary>A client takes a lock on it.</summary>
    public void NoteLock(int client)
    {
        Flags &= ~InodeFlags.ChangedByOthers;
        LockedBy = (ushort)(client + 1);
    }

    /// <summary>
    /// Whether it is certain that no other client has locked or changed it since a client, which took a lock then, saw
    /// this change time.
    /// </summary>
    public readonly bool IsUnusedByOthers(int client, long ctimeNanos) => (LockedBy == 0 || LockedBy == client + 1)
        // Not "later than": a power failure takes change times back.
        && (CtimeNanos == ctimeNanos || (ChangedBy == client + 1 && (Flags & InodeFlags.ChangedByOthers) == 0));

    /// <summary>What it counts for quotas. Blocks that a file has lost do not count once they are free.</summary>
    public readonly uint QuotaBlocks =>
        Blocks - (IsRegular ? Freed : 0) + ((Flags & InodeFlags.ExtendedCounts) != 0 ? 1u : 0);

    /// <summary>A file changes, and no longer counts what is free.</summary>
    public void ForgetFreed() => (Blocks, Freed) = (Blocks - Freed, 0);

    /// <summary>Whether the fields agree as they do in every inode that is in use.</summary>
    public readonly bool IsPlausible =>
        (Mode & ModeBits.TypeMask) is ModeBits.Fifo or ModeBits.CharDevice or ModeBits.Directory or ModeBits.BlockDevice
            or ModeBits.Regular or ModeBits.Symlink or ModeBits.Socket
        && LockedBy <= (IsRegular ? Volume.MaxClients : 0)
        && (IsDirectory || !IsInline || Size <= InlineBytes)
        && (OrphanOwner == 0 || Nlink == 0);
}
