using BfsCore.State;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>A search of a bitmap reads no page whose digest shows it to be full, or empty.</summary>
public sealed class BitmapTests : IDisposable
{
    private const long SizeBytes = 18L << 40;
    private const int FullPages = 1000;
    private const long PerPage = Bitmap.BitsPerPage;

    /// <summary>The full pages begin below 2^32 bits, and end above.</summary>
    private const long First = (1L << 32) - (10 * PerPage), End = First + (FullPages * PerPage);

    private readonly PagedState _pages = new(SizeBytes);
    private readonly Bitmap _bitmap;

    public BitmapTests()
    {
        StateRegion region = _pages.Window(0, SizeBytes);
        var layout = VolumeLayout.For(region);
        _bitmap = new Bitmap(region, layout, Part.BlockBitmap);
        region.Modify(layout.PageOf(Part.BlockBitmap, First / PerPage) * Volume.BlockBytes,
            FullPages * Volume.BlockBytes).Fill(byte.MaxValue);
        Work.Checkpoint(_pages);
    }

    public void Dispose() => _pages.Dispose();

    [Fact]
    public void Full_and_empty_pages_are_skipped_unread()
    {
        Assert.Equal(End, _bitmap.Find(First + 1, End + PerPage, used: false));
        Assert.Equal(First, _bitmap.Find(0, End, used: true));
        Assert.Equal(End - 5, _bitmap.Find(First, End - 5, used: false));
        Assert.Equal(3, _bitmap.PageReads);
    }

    [Fact]
    public void A_search_sees_changes_since_the_checkpoint_and_their_rollback()
    {
        const long Bit = First + (500 * PerPage) + 77;
        _bitmap.Set(Bit, used: false);
        Assert.Equal(Bit, _bitmap.Find(First, End, used: false));
        _pages.RollbackTo(_pages.LastCheckpoint);
        Assert.Equal(End, _bitmap.Find(First, End, used: false));
    }
}
