using System.Buffers.Binary;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// The block of a file's extended attributes. Each entry has: name length u8, value length u16, name, value. A zero
/// byte ends the list.
/// </summary>
internal static class XattrEntries
{
    private const int HeadBytes = 3;

    /// <summary>A file's entries, without the unused rest of the block.</summary>
    public static ReadOnlySpan<byte> Of(Volume volume, in Inode inode)
    {
        if (!inode.HasXattrs)
        {
            return default;
        }
        ReadOnlySpan<byte> block = volume.Block(inode.XattrBlock);
        int length = 0;
        while (length < FileLimits.MaxExtendedBytes && block[length] != 0
            && length + BytesAt(block, length) <= FileLimits.MaxExtendedBytes)
        {
            length += BytesAt(block, length);
        }
        return block[..length];
    }

    /// <summary>The value of an attribute; empty if the file does not have it.</summary>
    public static ReadOnlySpan<byte> ValueOf(Volume volume, in Inode inode, scoped ReadOnlySpan<byte> name)
    {
        ReadOnlySpan<byte> all = Of(volume, inode);
        return Find(all, name) is >= 0 and var at ? ValueAt(all, at) : default;
    }

    /// <summary>Not well-formed unless the inode is a root that has one.</summary>
    public static KeyringLayout KeyringOf(Volume volume, in Inode inode) =>
        new(ValueOf(volume, inode, KeyringLayout.AttributeName));

    /// <returns>The offset of the entry with this name; -1 if there is none.</returns>
    public static int Find(scoped ReadOnlySpan<byte> all, scoped ReadOnlySpan<byte> name)
    {
        for (int at = 0; at < all.Length; at += BytesAt(all, at))
        {
            if (NameAt(all, at).SequenceEqual(name))
            {
                return at;
            }
        }
        return -1;
    }

    /// <summary>The size of an entry.</summary>
    public static int BytesAt(ReadOnlySpan<byte> all, int at) => HeadBytes + all[at] + ValueBytesAt(all, at);

    public static int BytesOf(scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value) =>
        HeadBytes + name.Length + value.Length;

    public static ReadOnlySpan<byte> NameAt(ReadOnlySpan<byte> all, int at) => all.Slice(at + HeadBytes, all[at]);

    public static ReadOnlySpan<byte> ValueAt(ReadOnlySpan<byte> all, int at) =>
        all.Slice(ValueStart(all, at), ValueBytesAt(all, at));

    public static int ValueStart(ReadOnlySpan<byte> all, int at) => at + HeadBytes + all[at];

    public static void Write(Span<byte> to, scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value)
    {
        to[0] = (byte)name.Length;
        BinaryPrimitives.WriteUInt16LittleEndian(to[1..], (ushort)value.Length);
        name.CopyTo(to[HeadBytes..]);
        value.CopyTo(to[(HeadBytes + name.Length)..]);
    }

    private static int ValueBytesAt(ReadOnlySpan<byte> all, int at) =>
        BinaryPrimitives.ReadUInt16LittleEndian(all[(at + 1)..]);
}
