using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

[Flags]
internal enum InodeFlags : uint
{
    None = 0,

    /// <summary>Content (file, symbolic link, leaf of a small directory) is in the inode itself.</summary>
    Inline = 1,

    /// <summary>The directory's root is an index block; otherwise, unless inline, one leaf.</summary>
    Indexed = 2,

    /// <summary>The file is retained, and a client has reported it as open.</summary>
    Claimed = 4,

    /// <summary>The inode has a block of extended attributes.</summary>
    Xattrs = 8,

    /// <summary>Created by O_TMPFILE, and not linked yet.</summary>
    Unnamed = 16,

    /// <summary>The inode has an access ACL that differs from its mode.</summary>
    Acl = 32,

    DefaultAcl = 64,

    /// <summary>As <see cref="AttributeFlags.IsImmutable"/>.</summary>
    Immutable = 128,

    /// <summary>As <see cref="AttributeFlags.IsAppendOnly"/>.</summary>
    AppendOnly = 256,

    /// <summary>The pointers of its <see cref="BlockMap"/> have 64 bits.</summary>
    Wide = 512,

    /// <summary>As <see cref="AttributeFlags.HasCapabilities"/>.</summary>
    Capabilities = 1024,

    /// <summary>The block of extended attributes is charged to quotas; those from before version 8 are not.</summary>
    XattrsCharged = 2048,

    /// <summary>The directory is in the <see cref="DirectoryQueue"/>.</summary>
    Queued = 4096,

    /// <summary>Of a file without a name: which users could not reach it when it had one.</summary>
    HiddenFromOthers = 8192,
    HiddenFromGroup = 16_384,
    Hidden = HiddenFromOthers | HiddenFromGroup,

    /// <summary>
    /// A client other than <see cref="Inode.LockedBy"/> has changed the file since it was last locked; or, if it never
    /// was locked, several clients have.
    /// </summary>
    ChangedByOthers = 32_768,

    /// <summary>The inode has an <see cref="Inode.Encryption"/>.</summary>
    Encrypted = 1u << 31,
}

/// <summary>The pointers with which a <see cref="BlockMap"/> begins; a directory's root is the first word.</summary>
[InlineArray(BlockMap.MaxRootWords)]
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
    private const int MapBytes = BlockMap.MaxRootWords * sizeof(uint);
    private const int ChunksAt = ContentAt + MapBytes;
    private const int MarkAt = ContentAt + FileRules.EncryptedInlineBytes;
    private const ushort LockedByMask = 0x7fff;

    /// <summary>Bytes of content that fit in the inode itself.</summary>
    public const int InlineBytes = FileRules.InlineBytes;

    [FieldOffset(0)] private ushort _mode;

    /// <summary>The quota tree that it belongs to; 0: none. See <see cref="Quota"/>.</summary>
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

    [FieldOffset(60)] private uint _xattrBlock;

    /// <summary>Allocated blocks of 4 KB, including indirect and index blocks.</summary>
    [FieldOffset(64)] public uint Blocks;

    /// <summary>A directory's parent.</summary>
    [FieldOffset(68)] public uint Parent;

    /// <summary>Of a file that still counts deferred blocks: the unique ID that ties them to it.</summary>
    [FieldOffset(68)] public uint TruncationId;
    [FieldOffset(68)] private uint _xattrBlockOfDevice;

    /// <summary>A directory's entries, without <c>.</c> and <c>..</c>.</summary>
    [FieldOffset(72)] public uint Entries;

    /// <summary>
    /// Of a file: blocks that <see cref="Blocks"/> includes although they are free. Cached attributes are invalidated
    /// only when the file changes, so the count is corrected then.
    /// </summary>
    [FieldOffset(72)] public uint Freed;
    [FieldOffset(76)] public InodeFlags Flags;

    /// <summary>The upper half of <see cref="Flags"/>: <see cref="LockedBy"/>, below one more flag.</summary>
    [FieldOffset(78)] private ushort _lockedBy;

    /// <summary>
    /// Of an orphan or a reserved inode: the index of its client plus one. Of a retained file: a value above all
    /// clients that encodes <see cref="RetainedUntilNanos"/>.
    /// </summary>
    [FieldOffset(80)] public uint OrphanOwner;
    [FieldOffset(84)] public uint OrphanNext;
    [FieldOffset(88)] public uint OrphanPrevious;

    /// <summary>Of a file that has a name: up to two directories that hold one; 0: none is known.</summary>
    [FieldOffset(84)] public uint FirstParent;
    [FieldOffset(88)] public uint SecondParent;

    /// <summary>Of a directory in the <see cref="DirectoryQueue"/>.</summary>
    [FieldOffset(84)] public uint QueueNext;
    [FieldOffset(88)] public uint QueuePrevious;

    /// <summary><see cref="ChangedBy"/> below <see cref="Mark"/>. All ones: several clients, and no mark.</summary>
    [FieldOffset(92)] private uint _clients;
    [FieldOffset(ContentAt)] public MapRoots Map;
    [FieldOffset(ContentAt)] private InlineContent _content;

    // The mark of an encrypted inode takes the end of the content, which no map reaches.
    [FieldOffset(MarkAt)] private ulong _salt;
    [FieldOffset(MarkAt + 8)] private uint _keyring;
    [FieldOffset(MarkAt + 12)] private byte _firstKey;
    [FieldOffset(MarkAt + 13)] private byte _key;
    [FieldOffset(MarkAt + 14)] private byte _isRoot;

    /// <summary>Of a regular file that is not inline: a wide map, laid out by <c>ChunkWindows</c>.</summary>
    [FieldOffset(ChunksAt)] public MapRoots ChunkMap;

    /// <summary>Of such a file: the blocks of its chunks, and their part like <see cref="Freed"/>.</summary>
    [FieldOffset(ChunksAt + MapBytes)] public uint ChunkBlocks;
    [FieldOffset(ChunksAt + MapBytes + sizeof(uint))] public uint ChunkBlocksFreed;

    private const long NanosPerSecond = 1_000_000_000;
    private const uint GroupPermissions = 0x38;

    /// <summary>Marks a directory in which a late change followed other clients' changes.</summary>
    public const uint SeveralClients = (1 << WriterBits) - 1;

    private const int WriterBits = 32 - DelegationMark.Width;

    /// <summary>The last writer: a client's index plus one, or <see cref="SeveralClients"/>; 0: not recorded.</summary>
    public uint ChangedBy
    {
        readonly get => _clients & SeveralClients;
        set => _clients = Pack(value, Mark);
    }

    /// <summary>Zero before version 8.</summary>
    public DelegationMark Mark
    {
        readonly get => new(_clients == uint.MaxValue ? 0 : _clients >> WriterBits);
        set => _clients = Pack(ChangedBy, value);
    }

    private static uint Pack(uint writer, DelegationMark mark) =>
        writer == SeveralClients && mark == default ? uint.MaxValue : (mark.Bits << WriterBits) | writer;

    public uint Mode
    {
        readonly get => _mode;
        set => _mode = (ushort)value;
    }

    /// <summary>
    /// One more than the index of the client that last took a lock on it; 0: none has since version 8.
    /// </summary>
    public ushort LockedBy
    {
        readonly get => (ushort)(_lockedBy & LockedByMask);
        set => _lockedBy = (ushort)((_lockedBy & ~LockedByMask) | value);
    }

    public readonly bool IsEncrypted => (Flags & InodeFlags.Encrypted) != 0;

    /// <summary>The default for a plain inode.</summary>
    public readonly EncryptionMark Encryption =>
        IsEncrypted ? new EncryptionMark(_keyring, _salt, _firstKey, _key, _isRoot != 0) : default;

    /// <summary>The most content that is stored in this inode.</summary>
    public readonly int InlineLimit => FileRules.InlineBytesOf(IsEncrypted);

    [UnscopedRef]
    public readonly ReadOnlySpan<byte> Content => ((ReadOnlySpan<byte>)_content)[..InlineLimit];

    [UnscopedRef]
    public Span<byte> ChangeContent() => ((Span<byte>)_content)[..InlineLimit];

    /// <summary>For an inode that is empty, or encrypted already. The default changes nothing.</summary>
    public void SetEncryption(in EncryptionMark mark)
    {
        if (mark.Exists)
        {
            Flags |= InodeFlags.Encrypted;
            (_salt, _keyring, _firstKey, _key) = (mark.Salt, mark.Keyring, mark.FirstKey, mark.Key);
            _isRoot = mark.IsRoot ? (byte)1 : (byte)0;
        }
    }

    /// <summary>The block of extended attributes, if any; not counted in <see cref="Blocks"/>.</summary>
    public uint XattrBlock
    {
        readonly get => IsDevice ? _xattrBlockOfDevice : _xattrBlock;
        set => (IsDevice ? ref _xattrBlockOfDevice : ref _xattrBlock) = value;
    }

    public readonly bool IsInline => (Flags & InodeFlags.Inline) != 0;
    public readonly bool IsDirectory => (Mode & ModeBits.TypeMask) == ModeBits.Directory;
    public readonly bool IsRegular => (Mode & ModeBits.TypeMask) == ModeBits.Regular;

    /// <summary>Whether it has a chunk map, or still counts the blocks of chunks.</summary>
    public readonly bool HasChunks =>
        IsRegular && !IsInline && (ChunkBlocks != 0 || ChunkMap[..].ContainsAnyExcept(0u));

    /// <summary>The blocks that programs are shown.</summary>
    public readonly ulong AllBlocks => Blocks + (IsRegular && !IsInline ? (ulong)ChunkBlocks : 0);

    /// <summary>
    /// What it counts in its list of retained files. The total of claimed files is a limit, so it includes chunks. That
    /// of the others is promised as free space, which a shared chunk would not yield.
    /// </summary>
    public readonly uint RetainedBlocks => (Flags & InodeFlags.Claimed) != 0 ? (uint)AllBlocks : Blocks;

    public readonly bool HasXattrs => (Flags & InodeFlags.Xattrs) != 0;
    public readonly bool IsUnnamed => (Flags & InodeFlags.Unnamed) != 0;
    public readonly bool HasAcl => (Flags & InodeFlags.Acl) != 0;

    /// <summary>Linux goes by the mode alone if the ACL's mask, which the group's bits show, is empty.</summary>
    public readonly bool AppliesAcl(int version) =>
        HasAcl && (!Feature.EmptyAclMask.IsIn(version) || (Mode & GroupPermissions) != 0);

    public readonly bool HasDefaultAcl => (Flags & InodeFlags.DefaultAcl) != 0;
    public readonly bool HasCapabilities => (Flags & InodeFlags.Capabilities) != 0;
    public readonly bool IsImmutable => (Flags & InodeFlags.Immutable) != 0;

    /// <summary>Immutable or append-only: its names, mode and owner cannot change.</summary>
    public readonly bool IsProtected => (Flags & (InodeFlags.Immutable | InodeFlags.AppendOnly)) != 0;
    public readonly bool IsDevice => (Mode & ModeBits.TypeMask) is ModeBits.CharDevice or ModeBits.BlockDevice;
    public readonly bool IsSymlink => (Mode & ModeBits.TypeMask) == ModeBits.Symlink;

    /// <summary>Of a file that has several names: its one recorded parent holds them all.</summary>
    public readonly bool HasAllNamesInOneDirectory => FirstParent != 0 && FirstParent == SecondParent;

    /// <summary>Of a file that has a name: one may be in a directory that is no recorded parent.</summary>
    public readonly bool HasUnrecordedNames => !HasAllNamesInOneDirectory && Nlink > RecordedParents;

    private readonly int RecordedParents => (FirstParent, SecondParent) switch { (0, _) => 0, (_, 0) => 1, _ => 2 };

    /// <summary>Of an allocated inode: it was reserved with a delegation, and is not a file yet.</summary>
    public readonly bool IsReserved => Nlink == 0 && CtimeNanos == 0;

    /// <summary>The file has no name, and is retained for clients that may have it open.</summary>
    public readonly bool IsRetained => OrphanOwner > Volume.MaxClients;

    /// <summary>The expiry of a retained file, to the second.</summary>
    public readonly long RetainedUntilNanos => (OrphanOwner - Volume.MaxClients - 1) * NanosPerSecond;

    public void RetainUntil(long nanos) =>
        OrphanOwner = (uint)Math.Clamp(Volume.MaxClients + 1 + (nanos / NanosPerSecond), Volume.MaxClients + 1,
            uint.MaxValue);

    /// <summary>Records that a client has locked the file.</summary>
    public void NoteLock(int client)
    {
        Flags &= ~InodeFlags.ChangedByOthers;
        LockedBy = (ushort)(client + 1);
    }

    /// <summary>
    /// Whether it is certain that no other client has locked or changed the file since a client locked it locally at
    /// this change time.
    /// </summary>
    public readonly bool IsUnusedByOthers(int client, long ctimeNanos) => (LockedBy == 0 || LockedBy == client + 1)
        // Not "later than": a power failure can roll change times back.
        && (CtimeNanos == ctimeNanos || (ChangedBy == client + 1 && (Flags & InodeFlags.ChangedByOthers) == 0));

    /// <summary>The blocks that are charged to quotas. Deferred blocks are charged until they are free.</summary>
    public readonly uint QuotaBlocks
    {
        get
        {
            uint pages = IsRegular ? Blocks - Freed : Blocks;
            uint xattrs = (Flags & InodeFlags.XattrsCharged) != 0 ? 1u : 0;
            uint chunks = IsRegular && !IsInline ? ChunkBlocks - ChunkBlocksFreed : 0;
            return pages + xattrs + chunks;
        }
    }

    /// <summary>Corrects the block count for the deferred blocks that have been freed.</summary>
    public void DropFreed()
    {
        (Blocks, Freed) = (Blocks - Freed, 0);
        if (IsRegular && !IsInline)
        {
            (ChunkBlocks, ChunkBlocksFreed) = (ChunkBlocks - ChunkBlocksFreed, 0);
        }
    }

    /// <summary>Whether the fields satisfy the invariants of an allocated inode.</summary>
    public readonly bool IsPlausible =>
        (Mode & ModeBits.TypeMask) is ModeBits.Fifo or ModeBits.CharDevice or ModeBits.Directory or ModeBits.BlockDevice
            or ModeBits.Regular or ModeBits.Symlink or ModeBits.Socket
        && LockedBy <= (IsRegular ? Volume.MaxClients : 0)
        && (IsDirectory || !IsInline || Size <= (ulong)InlineLimit)
        && (!IsEncrypted || (_firstKey > 0 && _firstKey <= _key && _key <= KeyringLayout.MaxEntries))
        && (OrphanOwner == 0 || Nlink == 0);
}
