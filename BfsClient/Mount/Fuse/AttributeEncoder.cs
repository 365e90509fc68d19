using System.Runtime.InteropServices;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using static BfsClient.Mount.Fuse.FuseTimes;

namespace BfsClient.Mount.Fuse;

/// <summary>Encodes attributes for the kernel, and records what it may have cached as a result.</summary>
internal sealed class AttributeEncoder(FileOperations files, FuseSessionOptions options, IFuseReplies device,
    KernelView kernel, KernelLinkCounts linkCounts, PathResolver paths)
{
    /// <summary>
    /// st_blksize, a power of two. The C library's streams buffer this much, so that a small file is written by one
    /// request.
    /// </summary>
    public const uint PreferredBytes = 64 * 1024;

    public InodeNumbers Numbers { get; } = new(options.Root.Handle);

    /// <summary>
    /// The TTL for the attributes in a reply; zero for SETATTR and LINK unless the file is delegated. The kernel
    /// applies those replies whenever their thread runs, even after a later open or lock has invalidated the
    /// attributes.
    /// </summary>
    public long AttributeMicrosFor(FuseOpcode opcode, FileHandle file) =>
        opcode is FuseOpcode.SetAttr or FuseOpcode.Link && !files.IsDelegated(file) ? 0 : options.AttributeMicros;

    /// <summary>Builds a dentry for the kernel, and counts the lookup.</summary>
    public FuseEntryOut EntryOf(in FileAttributes attributes, FuseOpcode opcode = FuseOpcode.Lookup)
    {
        NoteSent(attributes, lookups: 1);
        (long entryMicros, long attributeMicros) =
            (paths.CachesDentries ? options.EntryMicros : 0, AttributeMicrosFor(opcode, attributes.Handle));
        FileHandle node = options.Root.NodeOf(attributes.Handle);
        return new FuseEntryOut
        {
            NodeId = node.Packed,
            Generation = node.Generation,
            EntryValid = TtlSeconds(entryMicros),
            EntryValidNanos = TtlNanos(entryMicros),
            AttrValid = TtlSeconds(attributeMicros),
            AttrValidNanos = TtlNanos(attributeMicros),
            Attr = AttrOf(attributes),
        };
    }

    /// <inheritdoc cref="KernelView.NoteSent"/>
    public void NoteSent(in FileAttributes attributes, ulong lookups = 0)
    {
        if (LinkCountToKeep(attributes) != attributes.Nlink)
        {
            // The kernel discards attributes that it requested before an invalidation; stat still gets them.
            InvalidateAttributes(attributes.Handle);
        }
        kernel.NoteSent(attributes, lookups);
    }

    public uint LinkCountToKeep(in FileAttributes attributes) =>
        linkCounts.NoteSent(attributes, kernel.SizeOf(attributes.Handle.Packed));

    /// <summary>
    /// Invalidates the kernel's attributes of a file that is open or being opened, including replies that it has not
    /// applied yet. This cannot block: with a negative offset the kernel takes no page lock, and an inode in use is not
    /// being evicted.
    /// </summary>
    public void InvalidateAttributes(FileHandle file)
    {
        FuseInvalidation message = new(options.Root.NodeOf(file).Packed, offset: -1);
        device.Send(MemoryMarshal.AsBytes(new ReadOnlySpan<FuseInvalidation>(in message)));
    }

    public FuseAttr AttrOf(in FileAttributes attributes) => new()
    {
        Inode = Numbers.Of(attributes.Handle),
        Size = attributes.SizeBytes,
        Blocks = attributes.Blocks512,
        Atime = Seconds(attributes.AtimeNanos),
        Mtime = Seconds(attributes.MtimeNanos),
        Ctime = Seconds(attributes.CtimeDateNanos),
        AtimeNanos = NanosOfSecond(attributes.AtimeNanos),
        MtimeNanos = NanosOfSecond(attributes.MtimeNanos),
        CtimeNanos = NanosOfSecond(attributes.CtimeDateNanos),
        Mode = attributes.Mode,
        Nlink = attributes.Nlink,
        Uid = attributes.Uid,
        Gid = attributes.Gid,
        Rdev = attributes.Rdev,
        BlockSize = PreferredBytes,
    };
}
