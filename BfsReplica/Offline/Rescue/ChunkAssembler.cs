using System.Numerics;
using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.State;
using BfsDrive.Chunks;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Puts one chunk at a time together from the fragments of several directories. It works by <em>stripes</em>, the
/// blocks at one index of all fragments, so a bad sector costs one block at most.
/// </summary>
internal sealed class ChunkAssembler(FragmentSources sources)
{
    private const int BlockBytes = ChunkShape.BlockBytes;

    private readonly byte[] _body = new byte[ChunkShape.Full(1).DiskBytes];

    /// <summary>For each stripe, a bit for each fragment whose block was read and verified.</summary>
    private readonly ulong[] _read = new ulong[ChunkShape.Full(1).Blocks];

    /// <summary>The same for the blocks that were decoded.</summary>
    private readonly ulong[] _decoded = new ulong[ChunkShape.Full(1).Blocks];

    /// <summary>All fragments, one after the other, so the content comes first.</summary>
    private byte[] _fragments = [];
    private ChunkShape _shape;

    public void Load(ChunkId chunk)
    {
        _shape = chunk.Shape;
        Array.Clear(_read);
        Array.Clear(_decoded);
        if (sources.ReadLabel(chunk) is not { } digests)
        {
            return;
        }
        if (_fragments.Length < digests.Length * _shape.FragmentBytes)
        {
            _fragments = new byte[digests.Length * _shape.FragmentBytes];
        }
        foreach (SavedFragments store in sources.Stores)
        {
            if (!store.TryReadBody(chunk, _body.AsSpan(0, _shape.DiskBytes - BlockBytes)))
            {
                continue;
            }
            TakeBody(digests);
            if (DecodeAll(digests))
            {
                return;
            }
        }
    }

    /// <summary>A block of the loaded chunk's content; empty if it is unknown.</summary>
    public ReadOnlySpan<byte> Block(int index)
    {
        (int fragment, int stripe) = Math.DivRem(index, _shape.FragmentBlocks);
        return Has(_read[stripe] | _decoded[stripe], fragment) ? BlocksOf(fragment, stripe, 1).Span : default;
    }

    private static bool Has(ulong fragments, int fragment) => ((fragments >> fragment) & 1) != 0;

    private bool CanDecode(ulong fragments) => BitOperations.PopCount(fragments) >= _shape.DataFragments;

    private Memory<byte> BlocksOf(int fragment, int first, int count) =>
        _fragments.AsMemory((fragment * _shape.FragmentBytes) + (first * BlockBytes), count * BlockBytes);

    /// <summary>Keeps all blocks if they have a fragment's digest, else those that its stored list confirms.</summary>
    private void TakeBody(Digest[] digests)
    {
        ReadOnlySpan<byte> list = _body.AsSpan(_shape.FragmentBytes, _shape.ListBytes);
        ReadOnlySpan<Digest> listed = MemoryMarshal.Cast<byte, Digest>(list);
        Span<Digest> actual = stackalloc Digest[_shape.FragmentBlocks];
        PageDigests.Of(_body.AsSpan(0, _shape.FragmentBytes), actual);
        (Digest ofBlocks, Digest ofList) = (Sha256.Of(MemoryMarshal.AsBytes(actual)), Sha256.Of(list));
        // Several fragments may be equal.
        for (int fragment = 0; fragment < digests.Length; fragment++)
        {
            for (int stripe = 0; stripe < actual.Length; stripe++)
            {
                if (digests[fragment] == ofBlocks || (digests[fragment] == ofList && actual[stripe] == listed[stripe]))
                {
                    _body.AsSpan(stripe * BlockBytes, BlockBytes).CopyTo(BlocksOf(fragment, stripe, 1).Span);
                    _read[stripe] |= 1UL << fragment;
                }
            }
        }
    }

    /// <returns>Whether the content is whole.</returns>
    private bool DecodeAll(Digest[] digests)
    {
        Array.Clear(_decoded);
        bool isWhole = true;
        for (int fragment = 0; fragment < _shape.DataFragments; fragment++)
        {
            isWhole &= Decode(fragment, digests[fragment]);
        }
        return isWhole;
    }

    /// <summary>
    /// A fragment that remains incomplete cannot be compared with its digest. Its decoded blocks come from verified
    /// ones, so they are right unless the writer has coded inconsistently.
    /// </summary>
    /// <returns>Whether the fragment is whole.</returns>
    private bool Decode(int fragment, Digest digest)
    {
        (bool isWhole, bool isDecoded) = (true, false);
        for (int first = 0, count; first < _shape.FragmentBlocks; first += count)
        {
            ulong known = _read[first];
            count = _read.Take(_shape.FragmentBlocks).Skip(first).TakeWhile(other => other == known).Count();
            if (Has(known, fragment))
            {
                continue;
            }
            if (!CanDecode(known))
            {
                isWhole = false;
                continue;
            }
            Derive(fragment, first, count);
            isDecoded = true;
        }
        if (isWhole && isDecoded && DigestOf(fragment) != digest)
        {
            for (int stripe = 0; stripe < _decoded.Length; stripe++)
            {
                _decoded[stripe] &= ~(1UL << fragment);
            }
            return false;
        }
        return isWhole;
    }

    /// <summary>For stripes of which the same fragments were read.</summary>
    private void Derive(int fragment, int first, int count)
    {
        (int, ReadOnlyMemory<byte>)[] known =
        [
            .. Enumerable.Range(0, Limits.MaxReplicas).Where(other => Has(_read[first], other))
                .Take(_shape.DataFragments)
                .Select(other => (other, (ReadOnlyMemory<byte>)BlocksOf(other, first, count))),
        ];
        ReedSolomon.Derive(known, fragment, BlocksOf(fragment, first, count).Span);
        for (int stripe = first; stripe < first + count; stripe++)
        {
            _decoded[stripe] |= 1UL << fragment;
        }
    }

    private Digest DigestOf(int fragment)
    {
        Span<Digest> pages = stackalloc Digest[_shape.FragmentBlocks];
        PageDigests.Of(BlocksOf(fragment, 0, pages.Length).Span, pages);
        return Sha256.Of(MemoryMarshal.AsBytes(pages));
    }
}
