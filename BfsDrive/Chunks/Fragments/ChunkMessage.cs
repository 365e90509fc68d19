using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;

namespace BfsDrive.Chunks.Fragments;

/// <summary>The header of every chunk message, and the part that its MAC covers. Little-endian.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ChunkHeader
{
    public const int SizeBytes = 64;

    public ChunkTag Tag;
    public ushort DataFragments;
    public int MessageBytes;
    public int Sender;
    public uint Slot;

    /// <summary>
    /// In a FETCH and its answer: a range of the fragment's blocks, and the requester's number for the fetch.
    /// </summary>
    public ushort FirstBlock;
    public ushort Blocks;
    public uint Request;

    /// <summary>In a STORE of a whole chunk: a bit for each replica that is to get its fragment.</summary>
    /// <remarks>
    /// In a FETCH: non-zero if a replica asks for its own fragment from the founder's seeds. In a DEAD: a bit
    /// for each slot whose fragment may be dropped.
    /// </remarks>
    public ulong Targets;
    public Digest Digest;

    public static ChunkHeader Of(ChunkTag tag, in ChunkId chunk) =>
        new() { Tag = tag, DataFragments = (ushort)chunk.DataFragments, Slot = chunk.Slot, Digest = chunk.Digest };
}

/// <summary>
/// The fixed part of a chunk's label. The fragments' digests follow it, and the chunk's digest covers both.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ChunkLabel
{
    public const int SizeBytes = 40;

    public uint Slot;
    public int Client;
    public long ReservedNanos;
    public int Bytes;
    public int DataFragments;

    /// <summary>Random, so that nobody can guess the digest.</summary>
    public InlineArray16<byte> Salt;

    public readonly ChunkShape Shape => new(DataFragments, Bytes);
}

/// <summary>
/// A chunk message in a pooled buffer. STORE and FRAGMENT begin with a head of one block, which is also the first block
/// of a fragment on disk. ASK-DEAD has a list after the sender's MACs, and all other messages end with those MACs.
///
///        0 <see cref="ChunkHeader"/>      64 the sender's MAC for each replica; for a client, the first
///      576 <see cref="ChunkLabel"/>      616 the fragments' digests
///     3072 the writer's MAC of the chunk's digest for each replica, which another replica can pass on
///     4096 blocks; then, on disk and in a FRAGMENT, the page digests of the whole fragment
/// </summary>
internal readonly struct ChunkMessage(PooledMessage pooled)
{
    public const int HeadBytes = ChunkShape.BlockBytes;

    private const int LabelAt = ChunkHeader.SizeBytes + (Limits.MaxReplicas * MessageHeader.TagBytes);
    private const int WriterMacsAt = 3072;

    public PooledMessage Pooled => pooled;

    public ref ChunkHeader Header => ref MemoryMarshal.AsRef<ChunkHeader>(pooled.Buffer);

    /// <summary>Valid only if <see cref="HasHead"/>, like every other part of the head after the MACs.</summary>
    public ref ChunkLabel Label => ref MemoryMarshal.AsRef<ChunkLabel>(pooled.Buffer[LabelAt..]);

    public bool HasHead => pooled.Length >= HeadBytes;

    public Span<byte> Head => pooled.Buffer[..HeadBytes];

    /// <summary>All that follows the head.</summary>
    public Memory<byte> Body => pooled.Memory[HeadBytes..];

    public ChunkId Chunk => new(Label.Slot, Label.DataFragments, Label.Bytes, Header.Digest);

    /// <summary>A message without a head.</summary>
    public static ChunkMessage Short(in ChunkHeader header, int replicas)
    {
        var message = new ChunkMessage(new PooledMessage(ShortBytes(replicas)));
        message.Pooled.Memory.Span.Clear();
        message.Header = header;
        return message;
    }

    /// <summary>A message with a copy of the given head. The caller fills the body.</summary>
    /// <param name="head">Empty for zeros.</param>
    public static ChunkMessage WithHead(ReadOnlySpan<byte> head, int bodyBytes)
    {
        var message = new ChunkMessage(new PooledMessage(HeadBytes + bodyBytes));
        message.Head.Clear();
        head.CopyTo(message.Head);
        return message;
    }

    public static int ShortBytes(int replicas) => ChunkHeader.SizeBytes + (replicas * MessageHeader.TagBytes);

    public ref Digest DigestOf(int fragment) => ref MemoryMarshal.AsRef<Digest>(
        pooled.Buffer[(LabelAt + ChunkLabel.SizeBytes + (fragment * Digest.SizeBytes))..]);

    public Digest HashLabel(int replicas) => Sha256.Of(
        pooled.Buffer.Slice(LabelAt, ChunkLabel.SizeBytes + (Label.Shape.FragmentsFor(replicas) * Digest.SizeBytes)));

    /// <summary>
    /// True if the label has a valid shape, and matches the slot, data fragments and digest in the header.
    /// </summary>
    public bool HasValidLabel(int replicas) => HasHead && Label.Shape.IsValidFor(replicas)
        && (Label.Slot, Label.DataFragments) == (Header.Slot, Header.DataFragments)
        && HashLabel(replicas) == Header.Digest;

    /// <summary>Completes the header, and authenticates it for one principal.</summary>
    public void Sign(IPeerKeys keys, int to)
    {
        (Header.MessageBytes, Header.Sender) = (pooled.Length, keys.Self);
        keys.Sign(to, pooled.Bytes[..ChunkHeader.SizeBytes], TagAt(ChunkHeader.SizeBytes, to));
    }

    public bool IsAuthentic(IPeerKeys keys, int replicas) => pooled.Length >= ShortBytes(replicas)
        && keys.Verify(Header.Sender, pooled.Bytes[..ChunkHeader.SizeBytes], TagAt(ChunkHeader.SizeBytes, keys.Self));

    public void SignAsWriter(IPeerKeys keys, int replicas)
    {
        ChunkHeader claim = WritersClaim;
        for (int replica = 0; replica < replicas; replica++)
        {
            keys.Sign(replica, BytesOf(in claim), TagAt(WriterMacsAt, replica));
        }
    }

    /// <summary>True if the writer's MAC proves that the client named in the label made this chunk.</summary>
    public bool IsOfWriter(IPeerKeys keys)
    {
        ChunkHeader claim = WritersClaim;
        return Label.Client >= Limits.FirstClientId
            && keys.Verify(Label.Client, BytesOf(in claim), TagAt(WriterMacsAt, keys.Self));
    }

    /// <summary>Erases the MACs that a fragment was stored with, because readers do not need them.</summary>
    public void ClearMacs()
    {
        Head[ChunkHeader.SizeBytes..LabelAt].Clear();
        Head[WriterMacsAt..].Clear();
    }

    public void Release() => pooled.Release();

    /// <summary>
    /// What the writer's MACs cover. Its length field is zero, so it cannot pass for a real message's header.
    /// </summary>
    private ChunkHeader WritersClaim => new() { Tag = ChunkTag.Store, Digest = Header.Digest };

    private static ReadOnlySpan<byte> BytesOf(ref readonly ChunkHeader header) =>
        MemoryMarshal.AsBytes(new ReadOnlySpan<ChunkHeader>(in header));

    private Span<byte> TagAt(int start, int receiver) => pooled.Buffer.Slice(
        start + (receiver < Limits.FirstClientId ? receiver * MessageHeader.TagBytes : 0), MessageHeader.TagBytes);
}
