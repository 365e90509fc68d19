namespace BfsCore.Hosting.Storage;

/// <summary>Replaces state.meta, which commits each change of the image.</summary>
/// <param name="written">The file's content; null if that is unknown.</param>
internal sealed class MetaFile(IStateDisk disk, JournalReserve reserve, StateMeta? written)
{
    private StateMeta? _written = written;

    /// <inheritdoc cref="StateMeta.IsShared"/>
    public bool IsShared { get; private set; } = written?.IsShared ?? false;

    /// <summary>Marks the image as shared, unless the disk fails.</summary>
    public void TryShare(StateMeta meta)
    {
        try
        {
            InvalidateJournalDurably();
            IsShared = true;
            Write(meta);
        }
        catch (IOException)
        {
            IsShared = false;
        }
    }

    /// <summary>Replaces the file after a journal was applied, or when there is none.</summary>
    public void Commit(StateJournal? journal, StateMeta meta)
    {
        reserve.Spend(journal, () => Write(meta));
        if (journal is { HasHoles: true })
        {
            reserve.Truncate();
        }
    }

    public void Write(StateMeta meta)
    {
        meta = meta with { IsShared = IsShared };
        if (meta != _written)
        {
            _written = null;
            disk.ReplaceMeta(meta.Encode());
            _written = meta;
        }
    }

    /// <summary>In a shared image, replaying an applied journal could erase a page that was placed since.</summary>
    public void InvalidateJournalDurably()
    {
        StateJournal.Invalidate(disk, long.MaxValue);
        disk.Sync(StatePart.Journal);
    }
}
