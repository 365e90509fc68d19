using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// Tracks how the state differs from the image on disk, across saves. A page whose content is in the image can be
/// <em>cleared lazily</em>: it counts as zeros, but is not read, copied or written until it is accessed or a save
/// punches a hole for it. So removing a large file takes the same time whether or not it is in memory.
/// </summary>
internal sealed class UnsavedPages(PageMemory memory, CheckpointChain checkpoints) : IDisposable
{
    private readonly PageSet _cleared = new(memory.PageCount);

    /// <summary>Pages that may differ from the image or, during a save, from the checkpoint being saved.</summary>
    public PageSet Dirty { get; private set; } = new(memory.PageCount);

    /// <summary>The pages that the save in progress writes.</summary>
    public PageSet Saving { get; private set; } = new(memory.PageCount);

    public long ClearedCount => _cleared.Count;

    public bool IsCleared(long page) => _cleared.Contains(page);

    /// <summary>Lets the image prepare a page's memory for a write.</summary>
    public void BeforeModifying(long page) => memory.Image?.BeforeModifying(page, Dirty, Saving);

    /// <returns>False if the image does not hold the page's current content.</returns>
    public bool TryClearLazily(long page)
    {
        if (memory.Image is not { } image || memory.IsDamaged || Dirty.Contains(page) || Saving.Contains(page)
            || !image.ShowsFile(page))
        {
            return false;
        }
        checkpoints.RecordInImage(page);
        Dirty.Add(page);
        _cleared.Add(page);
        return true;
    }

    /// <summary>In a new state: the page is zero, whatever the image holds there.</summary>
    public void MarkCleared(long page)
    {
        Dirty.Add(page);
        _cleared.Add(page);
    }

    /// <summary>Before a page is accessed: if it was cleared lazily, zeroes its memory.</summary>
    public void Materialize(long page)
    {
        if (!_cleared.Contains(page))
        {
            return;
        }
        if (checkpoints.FindInImage(page, out int slot) is { } copies)
        {
            checkpoints.CopyFromImage(copies, slot);
        }
        BeforeModifying(page);
        memory.Page(page).Clear();
        _cleared.Remove(page);
    }

    public void MaterializeAll()
    {
        for (long page = _cleared.Next(0); page >= 0; page = _cleared.Next(page + 1))
        {
            Materialize(page);
        }
    }

    /// <summary>Before a rollback to a checkpoint: cancels the lazy clearing that followed it.</summary>
    public void CancelClearingSince(SeqNum n)
    {
        for (int i = checkpoints.RequirePositionOf(n); i < checkpoints.Count && _cleared.Count > 0; i++)
        {
            CheckpointCopies copies = checkpoints[i];
            for (int slot = 0; slot < copies.Count; slot++)
            {
                _cleared.Remove(copies.PageIndex(slot));
            }
        }
    }

    /// <summary>The dirty pages are to be saved; only those modified after the checkpoint stay dirty.</summary>
    public void BeginSave(SeqNum n)
    {
        BfsAssert.That(Saving.Count == 0);
        int position = checkpoints.RequirePositionOf(n);
        for (int i = 0; i < position; i++)
        {
            // Other replicas may fetch an older checkpoint, which cannot rely on the image any longer.
            for (int slot = 0; slot < checkpoints[i].Count; slot++)
            {
                checkpoints.CopyFromImage(checkpoints[i], slot);
            }
        }
        (Dirty, Saving) = (Saving, Dirty);
        for (int i = position; i < checkpoints.Count; i++)
        {
            CheckpointCopies copies = checkpoints[i];
            for (int slot = 0; slot < copies.Count; slot++)
            {
                long page = copies.PageIndex(slot);
                Dirty.Add(page);
                if (copies.IsInImage(slot) || _cleared.Contains(page))
                {
                    // The image has the page as of the checkpoint, even if a read has caused a copy since.
                    Saving.Remove(page);
                }
            }
        }
    }

    /// <param name="saved">False if the save failed: its pages become dirty again.</param>
    public void EndSave(bool saved)
    {
        if (saved)
        {
            EndClearing();
        }
        else
        {
            Dirty.AddAll(Saving);
        }
        Saving.Clear();
    }

    /// <summary>The memory has more pages now.</summary>
    public void Grow()
    {
        Dirty.Grow(memory.PageCount);
        Saving.Grow(memory.PageCount);
        _cleared.Grow(memory.PageCount);
    }

    public void Dispose()
    {
        Dirty.Dispose();
        Saving.Dispose();
        _cleared.Dispose();
    }

    /// <summary>The save has punched holes for cleared pages. A mapping of the file reads as zeros by itself.</summary>
    private void EndClearing()
    {
        for (long page = _cleared.Next(0); page >= 0; page = _cleared.Next(page + 1))
        {
            if (Saving.Contains(page))
            {
                if (!memory.Image!.ShowsFile(page))
                {
                    memory.Page(page).Clear();
                }
                _cleared.Remove(page);
            }
        }
    }
}
