using System.Runtime.InteropServices;
using BfsCore.Model;

namespace BfsCore.State;

/// <summary>Reads whole pages, damaged or not, for saves, state transfer and scrubbing.</summary>
/// <param name="verifier">Null for a state without an image.</param>
internal sealed unsafe class CheckpointReader(PageMemory memory, PartitionTree tree, WriteEpoch epoch,
    CheckpointChain checkpoints, UnsavedPages unsaved, ImageVerifier? verifier)
{
    private const int PageBytes = PageMemory.PageBytes;

    public ReadOnlySpan<byte> CurrentPage(long page)
    {
        verifier?.Verify(page);
        unsaved.Materialize(page);
        return memory.Page(page);
    }

    public ReadOnlySpan<byte> PageAt(SeqNum n, long page)
    {
        BfsAssert.That(page >= 0 && page < memory.PageCount);
        ReadOnlySpan<byte> copy = checkpoints.FindCopy(n, page);
        return copy.IsEmpty ? CurrentPage(page) : copy;
    }

    /// <summary>As many pages from <paramref name="first"/> on as are contiguous in memory, up to a limit.</summary>
    public ReadOnlySpan<byte> PagesAt(SeqNum n, long first, long max)
    {
        ref byte start = ref MemoryMarshal.GetReference(PageAt(n, first));
        int count = 1;
        while (count < max
            && Unsafe.AreSame(ref Unsafe.Add(ref start, count * PageBytes),
                ref MemoryMarshal.GetReference(PageAt(n, first + count))))
        {
            count++;
        }
        return MemoryMarshal.CreateReadOnlySpan(ref start, count * PageBytes);
    }

    /// <summary>One more than the last page that is not zero at a checkpoint.</summary>
    public long EndOfUse(SeqNum n)
    {
        if (checkpoints.NodeDigestAt(n, 0, 0).IsZero)
        {
            return 0;
        }
        long index = 0;
        for (int level = 1; level < tree.Levels; level++)
        {
            index = Math.Min((index + 1) * TreeLayout.Fanout, tree.NodesAt(level)) - 1;
            while (checkpoints.NodeDigestAt(n, level, index).IsZero)
            {
                index--;
            }
        }
        return index + 1;
    }

    /// <summary>Whether a page, or its copy if it was modified, matches the newest checkpoint's digest.</summary>
    public bool IsIntact(long page)
    {
        Digest digest = tree[tree.PageLevel, page];
        bool isCleared = unsaved.IsCleared(page);
        if (isCleared && digest.IsZero)
        {
            return true;
        }
        if (!isCleared && (verifier is null || verifier.IsVerified(page)))
        {
            ReadOnlySpan<byte> copy = checkpoints.FindCopy(checkpoints.Newest.Number, page);
            return PartitionTree.PageDigest(copy.IsEmpty ? memory.Page(page) : copy) == digest;
        }
        // The result is not recorded, because several threads may call this.
        Span<byte> content = stackalloc byte[PageBytes];
        return memory.Image!.TryRead(page, content) && PartitionTree.PageDigest(content) == digest;
    }

    /// <summary>The index of the first damaged page among at most <see cref="PageDigests.Batch"/>, or -1.</summary>
    public int FirstDamaged(ReadOnlySpan<long> pages)
    {
        for (int i = 0; i < pages.Length; i++)
        {
            verifier?.Verify(pages[i]);
            if (memory.HasDamageIn(pages[i], 1))
            {
                return i;
            }
        }
        Span<Digest> digests = stackalloc Digest[PageDigests.Batch];
        PageDigests.Of(in *memory.Start, pages, digests[..pages.Length]);
        for (int i = 0; i < pages.Length; i++)
        {
            if (epoch.IsModified(pages[i]) ? !IsIntact(pages[i]) : digests[i] != tree[tree.PageLevel, pages[i]])
            {
                return i;
            }
        }
        return -1;
    }
}
