using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace BfsCore.State;

// What the storage layer needs: which pages differ from the image on disk, and a start from such an image.
public sealed unsafe partial class PagedState
{
    // Pages that may differ from the saved image; while a save is under way, from what it saves.
    private PageSet _dirty;

    // What a save under way brings to the image.
    private PageSet _saving;

    // A checkpoint that somebody is reading, what ends that at once, and what was to be discarded meanwhile.
    private (SeqNum Checkpoint, Action End)? _reading;
    private SeqNum _discardNext;

    /// <summary>Pages that may differ from the image last saved, or from the one being saved.</summary>
    internal PageSet Dirty => _dirty;

    /// <summary>What was dirty when the save under way began.</summary>
    internal PageSet Saving => _saving;

    /// <summary>
    /// A save of checkpoint <paramref name="n"/>, which must be held, begins: what is dirty is to be saved, and from
    /// here on only what was modified after the checkpoint is dirty.
    /// </summary>
    internal void BeginSave(SeqNum n)
    {
        BfsAssert.That(_saving.Count == 0);
        int position = RequirePositionOf(n);
        for (int i = 0; i < position; i++)
        {
            // Others fetch an older checkpoint, and the image will be that no longer.
            for (int slot = 0; slot < _checkpoints[i].Count; slot++)
            {
                _ = ContentOf(_checkpoints[i], slot);
            }
        }
        (_dirty, _saving) = (_saving, _dirty);
        for (int i = position; i < _checkpoints.Count; i++)
        {
            for (int slot = 0; slot < _checkpoints[i].Count; slot++)
            {
                long page = _checkpoints[i].PageIndex(slot);
                _dirty.Add(page);
                if (_checkpoints[i].IsInImage(slot) || _cleared.Contains(page))
                {
                    // At the checkpoint it was as the image has it, also if a reader has had it copied since.
                    _saving.Remove(page);
                }
            }
        }
    }

    /// <summary>
    /// Checkpoint <paramref name="n"/>, which must be held, stays so until <see cref="EndReading"/>, whoever discards
    /// it meanwhile.
    /// </summary>
    /// <param name="end">Called when it can be kept no longer: is to read the rest and to end this.</param>
    internal void BeginReading(SeqNum n, Action end)
    {
        BfsAssert.That(_reading is null && HasCheckpoint(n));
        (_reading, _discardNext) = ((n, end), default);
    }

    internal void EndReading()
    {
        _reading = null;
        DiscardBefore(_discardNext);
    }

    /// <summary>To be called before anything is done to checkpoints that nobody can go on reading after.</summary>
    private void FinishReading()
    {
        _reading?.End();
        BfsAssert.That(_reading is null);
    }

    /// <summary>The save that was begun has ended.</summary>
    /// <param name="saved">Whether the image holds the checkpoint now; if not, what was to be saved is dirty
    /// still.</param>
    internal void EndSave(bool saved)
    {
        if (saved)
        {
            EndClearing();
        }
        else
        {
            _dirty.AddAll(_saving);
        }
        _saving.Clear();
    }

    /// <summary>
    /// How many pages there are up to the last one that is not zero at checkpoint <paramref name="n"/>, which must be
    /// held.
    /// </summary>
    internal long EndOfUse(SeqNum n)
    {
        if (NodeDigestAt(n, 0, 0).IsZero)
        {
            return 0;
        }
        long index = 0;
        for (int level = 1; level < Levels; level++)
        {
            index = Math.Min((index + 1) * Fanout, NodesAt(level)) - 1;
            while (NodeDigestAt(n, level, index).IsZero)
            {
                index--;
            }
        }
        return index + 1;
    }

    /// <summary>
    /// Pages at checkpoint <paramref name="n"/>, which must be held, from one on: at most so many, and as many as lie
    /// beside each other in memory. Valid until the state is next changed.
    /// </summary>
    internal ReadOnlySpan<byte> PagesAt(SeqNum n, long first, long most)
    {
        ref byte start = ref MemoryMarshal.GetReference(PageAt(n, first));
        int count = 1;
        while (count < most
            && Unsafe.AreSame(ref Unsafe.Add(ref start, count * PageBytes),
                ref MemoryMarshal.GetReference(PageAt(n, first + count))))
        {
            count++;
        }
        return MemoryMarshal.CreateReadOnlySpan(ref start, count * PageBytes);
    }
}
