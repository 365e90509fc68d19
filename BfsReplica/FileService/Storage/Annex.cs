namespace BfsReplica.FileService.Storage;

/// <summary>Frozen numbers: indexes into <see cref="Superblock.Annex"/>, which holds each page's block or 0.</summary>
internal enum AnnexPage
{
    RestoreNotes = 0,

    /// <summary>The first of two.</summary>
    SilentHolders = 1,

    Chunks = 3,
    Quotas = 4,
    BlockTurns = 5,
    ChangeCounts = 6,
    Keyrings = 7,
}

/// <summary>
/// Continues the superblock, whose page is nearly full. A page of the annex takes a block only while it has content, so
/// a new one needs no conversion of existing drives. No snapshot contains it.
/// </summary>
internal static class Annex
{
    /// <summary>Empty if the page has no block.</summary>
    public static ReadOnlySpan<byte> Read(Volume volume, AnnexPage page) =>
        volume.Super.Annex[(int)page] is not 0 and var block ? volume.SystemBlock(block) : default;

    /// <summary>Allocates a zeroed block if the page has none; the caller has checked the space.</summary>
    public static Span<byte> Change(Volume volume, AnnexPage page)
    {
        if (volume.Super.Annex[(int)page] == 0)
        {
            volume.ChangeSuper().Annex[(int)page] = volume.AllocateSystemBlock(Reach.Wide);
        }
        return volume.ChangeSystemBlock(volume.Super.Annex[(int)page]);
    }

    public static void Free(Volume volume, AnnexPage page)
    {
        if (volume.Super.Annex[(int)page] is not 0 and var block)
        {
            volume.FreeSystemBlock(block);
            volume.ChangeSuper().Annex[(int)page] = 0;
        }
    }
}
