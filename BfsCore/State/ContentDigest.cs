using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore.Crypto;
using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// The digest of an operation or a result (§2.3.2, §5.1.1), built from page digests (§5.3.1), so that content whose
/// pages have known digests need not be hashed. The content is cut into blocks of 4 KB from its end, because a short
/// header precedes a file's pages. With the remainder in front as the head, the digest is SHA-256(prefix | head | page
/// digest of each block). The prefix has a fixed size and includes the content's length; for a result it is the length
/// alone, u64. So the prefix determines which bytes are the head and which are digests. Without the length, a short
/// string that equals the head and digests of a long one would collide with it.
/// </summary>
internal static class ContentDigest
{
    public const int BlockBytes = PagedState.PageBytes;

    /// <summary>Longest string, bytes: results and ordinary operations are shorter.</summary>
    public const int MaxContentBytes = 64 * 1024;

    private const int MaxPrefixBytes = 64;

    /// <summary>The digest of a string of at most <see cref="MaxContentBytes"/> under the prefix of results.</summary>
    public static Digest Of(ReadOnlySpan<byte> content)
    {
        BfsAssert.That(content.Length <= MaxContentBytes);
        Span<Digest> blocks = stackalloc Digest[BlocksIn(content.Length)];
        DigestBlocks(content, blocks);
        return Combine(HeadOf(content), blocks);
    }

    /// <summary>The digest of a result, from its head and the digests of its blocks.</summary>
    internal static Digest Combine(ReadOnlySpan<byte> head, ReadOnlySpan<Digest> blocks)
    {
        Span<byte> length = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(length, (ulong)(head.Length + (blocks.Length * BlockBytes)));
        return Combine(length, head, blocks);
    }

    /// <summary>
    /// The digest of a string under another prefix, which must have a fixed size and include the string's length.
    /// </summary>
    /// <param name="blocks">Gets the digests of its blocks: <see cref="BlocksIn"/> of them.</param>
    internal static Digest OfPrefixed(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> content, Span<Digest> blocks)
    {
        DigestBlocks(content, blocks);
        return Combine(prefix, HeadOf(content), blocks);
    }

    internal static int BlocksIn(int contentBytes)
    {
        BfsAssert.That(contentBytes <= BulkLimits.MaxOperationBytes);
        return contentBytes / BlockBytes;
    }

    /// <summary>The bytes before a string's blocks.</summary>
    internal static ReadOnlySpan<byte> HeadOf(ReadOnlySpan<byte> content) => content[..(content.Length % BlockBytes)];

    internal static void DigestBlocks(ReadOnlySpan<byte> content, Span<Digest> blocks) =>
        PageDigests.Of(content[HeadOf(content).Length..], blocks);

    internal static Digest Combine(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> head, ReadOnlySpan<Digest> blocks)
    {
        BfsAssert.That(prefix.Length <= MaxPrefixBytes && head.Length < BlockBytes
            && blocks.Length <= BulkLimits.MaxOperationBytes / BlockBytes);
        ReadOnlySpan<byte> digests = MemoryMarshal.AsBytes(blocks);
        Span<byte> input = stackalloc byte[prefix.Length + head.Length + digests.Length];
        prefix.CopyTo(input);
        head.CopyTo(input[prefix.Length..]);
        digests.CopyTo(input[(prefix.Length + head.Length)..]);
        return Sha256.Of(input);
    }
}
