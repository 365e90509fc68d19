using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.State;

namespace BfsDrive.Chunks.Fragments;

/// <summary>Splits, codes and hashes the fragments in messages. May run on any thread.</summary>
internal static class FragmentCoding
{
    /// <summary>
    /// Returns a STORE for each distinct fragment, each with a copy of the head. The caller releases them.
    /// </summary>
    /// <param name="whole">Its body is the chunk's content, in whole blocks.</param>
    public static ChunkMessage[] Split(ChunkMessage whole, int replicas)
    {
        ChunkShape shape = whole.Label.Shape;
        var fragments = new ChunkMessage[shape.FragmentsFor(replicas)];
        if (fragments.Length == 1)
        {
            return [new ChunkMessage(whole.Pooled.Hold())];
        }
        var data = new (int, ReadOnlyMemory<byte>)[shape.DataFragments];
        ReadOnlySpan<byte> rest = whole.Body.Span;
        for (int i = 0; i < fragments.Length; i++)
        {
            fragments[i] = ChunkMessage.WithHead(whole.Head, shape.FragmentBytes);
            Span<byte> body = fragments[i].Body.Span;
            if (i >= data.Length)
            {
                ReedSolomon.Derive(data, i, body);
                continue;
            }
            int count = Math.Min(rest.Length, body.Length);
            rest[..count].CopyTo(body);
            body[count..].Clear();
            rest = rest[count..];
            data[i] = (i, fragments[i].Body);
        }
        return fragments;
    }

    /// <summary>
    /// Returns the digest of a STORE's fragment. Also writes the page digests into the buffer after the message's end,
    /// so that the buffer has the layout of the disk.
    /// </summary>
    public static Digest Hash(ChunkMessage fragment)
    {
        ChunkShape shape = fragment.Label.Shape;
        Span<byte> behind = fragment.Pooled.Buffer[fragment.Pooled.Length..shape.DiskBytes];
        behind.Clear();
        PageDigests.Of(fragment.Body.Span, MemoryMarshal.Cast<byte, Digest>(behind[..shape.ListBytes]));
        return Sha256.Of(behind[..shape.ListBytes]);
    }

    /// <summary>Whether a FRAGMENT with a valid label has these blocks of one of the chunk's fragments.</summary>
    public static bool IsIntact(ChunkMessage answer, int fragment, int firstBlock, int blocks)
    {
        ReadOnlySpan<byte> body = answer.Body.Span;
        int dataBytes = blocks * ChunkShape.BlockBytes;
        if (body.Length != dataBytes + answer.Label.Shape.ListBytes
            || firstBlock + blocks > answer.Label.Shape.FragmentBlocks
            || Sha256.Of(body[dataBytes..]) != answer.DigestOf(fragment))
        {
            return false;
        }
        Span<Digest> digests = stackalloc Digest[blocks];
        PageDigests.Of(body[..dataBytes], digests);
        return body[(dataBytes + (firstBlock * Digest.SizeBytes))..].StartsWith(MemoryMarshal.AsBytes(digests));
    }

    /// <summary>Computes a fragment from k whole, intact ones.</summary>
    /// <returns>
    /// Null if the result does not match its digest in the label: the writer has coded the chunk inconsistently.
    /// </returns>
    public static ChunkMessage? Rebuild(IReadOnlyList<(int Index, ChunkMessage Message)> known, int wanted)
    {
        ChunkMessage first = known[0].Message;
        int bytes = first.Label.Shape.FragmentBytes;
        ChunkMessage rebuilt = ChunkMessage.WithHead(first.Head, bytes);
        ReedSolomon.Derive([.. known.Select(one => (one.Index, (ReadOnlyMemory<byte>)one.Message.Body[..bytes]))],
            wanted, rebuilt.Body.Span);
        if (Hash(rebuilt) == rebuilt.DigestOf(wanted))
        {
            return rebuilt;
        }
        rebuilt.Release();
        return null;
    }
}
