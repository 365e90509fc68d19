using System.Buffers.Binary;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// The block with a file's extended attributes, one after the other: length of the name u8, of the value u16, name,
/// value. A zero ends them.
/// </summary>
internal static class ExtendedEntries
{
    private const int HeadBytes = 3;

    /// <summary>The entries of a file, without what is behind them.</summary>
    public static ReadOnlySpan<byte> Of(Volume volume, in Inode inode)
    {
        if (!inode.HasExtended)
        {
            return default;
        }
        ReadOnlySpan<byte> block = volume.Block(inode.ExtendedBlock);
        int length = 0;
        while (length < FileLimits.MaxExtendedBytes && block[length] != 0
            && length + BytesAt(block, length) <= FileLimits.MaxExtendedBytes)
        {
            length += BytesAt(block, length);
        }
        return block[..length];
    }

    /// <returns>Where the entry with this name is; -1 if there is none.</returns>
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

    /// <summary>What an entry takes.</summary>
    public static int BytesAt(ReadOnlySpan<byte> all, int at) => HeadBytes + all[at] + ValueBytesAt(all, at);

    public static int BytesOf(scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value) =>
        HeadBytes + name.Length + value.Length;

    public static ReadOnlySpan<byte> NameAt(ReadOnlySpan<byte> all, int at) => all.Slice(at + HeadBytes, all[at]);

    public static ReadOnlySpan<byte> ValueAt(ReadOnlySpan<byte> all, int at) =>
        all.Slice(ValueStart(all, at), ValueBytesAt(all, at));

    /// <summary>Where the value of an entry begins.</summary>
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
