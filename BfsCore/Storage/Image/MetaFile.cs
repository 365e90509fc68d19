namespace BfsCore.Storage.Image;

/// <summary>Replaces state.meta, which commits each change of the image.</summary>
/// <param name="written">The file's content; null if that is unknown.</param>
internal sealed class MetaFile(IStateDisk disk, JournalReserve reserve, StateMeta? written)
{
    private StateMeta? _written = written;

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
        if (meta != _written)
        {
            _written = null;
            disk.ReplaceMeta(meta.Encode());
            _written = meta;
        }
    }
}
