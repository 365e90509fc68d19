using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Win32.SafeHandles;

namespace BfsTests.State;

/// <summary>Pages that only the disk has are read and verified in the background.</summary>
public sealed partial class PageLoaderTests : IDisposable
{
    private const int Pages = 2048, PageBytes = PagedState.PageBytes, Family = PagedState.Fanout;

    private readonly SlowImage _image = new(Pages);

    public PageLoaderTests()
    {
        Fill(State);
        _image.Save();
        _image.EvictFrom(0);
    }

    private PagedState State => _image.State;

    public void Dispose()
    {
        State.Dispose();
        _image.Dispose();
    }

    [Fact]
    public void Families_load_in_parallel_and_are_then_used_without_a_system_call()
    {
        long[] firsts = [.. Enumerable.Range(0, Pages / Family).Select(family => (long)family * Family)];
        Assert.DoesNotContain(firsts, first => State.TryLoad(first, Family) || State.TryLoad(first, Family));
        Assert.Equal(firsts.Length, _image.Queued.Count);
        _image.EndLoads();

        int calls = _image.Calls;
        Assert.All(firsts, first => Assert.True(State.TryLoad(first, Family)));
        Assert.All(Enumerable.Range(0, Pages), page => Assert.Equal(1, At(page)));
        Assert.Equal((calls, 0), (_image.Calls, _image.PagesWaitedFor));
    }

    [Fact]
    public void A_page_that_was_not_loaded_costs_one_small_read()
    {
        Assert.Equal(1, At(100));
        Assert.Equal(FamilyMask.GroupPages, _image.PagesWaitedFor);
    }

    [Fact]
    public void A_page_in_use_is_not_loaded_again_because_its_siblings_were_evicted()
    {
        _ = At(Family);
        _image.EvictFrom(Family + 1);
        Assert.True(State.TryLoad(Family, 1));
    }

    [Fact]
    public void A_scan_waits_only_until_the_readahead_has_begun()
    {
        for (int page = 0; page < Pages; page++)
        {
            State.BeforeReading(page);
            _image.EndLoads();
            _ = At(page);
        }
        Assert.InRange(_image.PagesWaitedFor, 1, 2 * FamilyMask.GroupPages);
    }

    [Fact]
    public void An_evicted_page_is_verified_again()
    {
        Assert.Equal(1, At(100));
        _image.EvictFrom(0);
        _image.Flip(100);
        Assert.Throws<DamagedStateException>(() => At(100));
    }

    [Fact]
    public void A_page_that_was_evicted_with_its_digest_is_verified_again()
    {
        var digests = new SlowDigests(Pages);
        using var image = new SlowImage(Pages, digests);
        using PagedState state = image.State;
        Fill(state);
        image.Save();
        image.EvictFrom(0);
        digests.AreEvicted = true;
        image.Flip(100);

        Assert.False(state.TryLoad(100, 1));
        image.EndLoads();
        Assert.Equal([100], state.Damaged);
    }

    [Fact]
    public void After_a_divergence_a_page_in_the_page_cache_is_verified_again()
    {
        Assert.Equal(1, At(100));
        _image.Flip(100);
        Assert.Equal(0, State.RecomputeDigestsOfMemory());
        Assert.Throws<DamagedStateException>(() => At(100));
    }

    [Fact]
    public void A_load_leaves_out_the_pages_between_the_wanted_ones()
    {
        const ulong FirstAndLast = 1UL | (1UL << (Family - 1));
        Assert.False(State.TryLoad(0, Family, FirstAndLast));
        Assert.Equal(FirstAndLast, _image.Queued.Peek().Load.Pages);
    }

    [Fact]
    public void A_load_marks_wrong_pages_and_does_not_read_a_bad_sector_again()
    {
        _image.Flip(3);
        _image.BadSectors.Add(5);
        Assert.False(State.TryLoad(0, Family));
        _image.EndLoads();
        Assert.True(State.TryLoad(0, Family));
        Assert.Equal([3, 5], State.Damaged);
        Assert.Equal(0, _image.PagesWaitedFor);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_load_that_a_change_has_outdated_finds_no_damage(bool isSaved)
    {
        _image.BadSectors.Add(5);
        Assert.False(State.TryLoad(0, Family));
        _image.EndLoads(meanwhile: () =>
        {
            _image.BadSectors.Clear();
            State.Modify(0, 8 * PageBytes).Fill(2);
            State.TakeCheckpoint(new SeqNum(2));
            if (isSaved)
            {
                _image.Save();
            }
        });
        Assert.True(State.TryLoad(0, Family));
        Assert.Equal((false, 2), (State.IsDamaged, At(5)));
    }

    [Fact]
    public void A_page_whose_lazy_clearing_is_rolled_back_is_verified_although_it_is_dirty()
    {
        _image.Flip(100);
        State.ClearPage(100 * PageBytes);
        State.RollbackTo(new SeqNum(1));
        Assert.Throws<DamagedStateException>(() => At(100));
    }

    [Fact]
    public void A_family_that_another_has_displaced_is_not_taken_for_verified()
    {
        using var verified = new VerifiedPages();
        Assert.False(verified.TryGet(0, out _));
        verified.Set(1, pages: 7);
        verified.Set(1 + VerifiedPages.Capacity, pages: 7);
        Assert.False(verified.AreReady(1, pages: 1) || verified.TryGet(1, out _));
        Assert.True(verified.AreReady(1 + VerifiedPages.Capacity, pages: 1));
        Assert.Equal(1, verified.HighestDisplaced);
    }

    [Fact]
    public void Threads_load_what_the_kernel_has_evicted_and_find_its_damage()
    {
        using var directory = new TempDirectory();
        using (StateFile saved = StateFile.Open(directory.Path, Pages * PageBytes))
        {
            Fill(saved.State);
            saved.Save(new SeqNum(1));
        }
        using (SafeFileHandle image = File.OpenHandle(Path.Combine(directory.Path, "state.image"), FileMode.Open,
            FileAccess.Write))
        {
            RandomAccess.Write(image, [9], 1000 * PageBytes);
            DurableFile.FlushContent(image, "state.image");
            const int DontNeed = 4;
            Assert.Equal(0, Advise(image, 0, 0, DontNeed));
        }
        using var posted = new BlockingCollection<Action>();
        using StateFile file = StateFile.Open(directory.Path, Pages * PageBytes);
        using var readers = new BackgroundReaders(SystemStorage.Instance, posted.Add);
        file.State.UseReaders(readers);

        while (Enumerable.Range(0, Pages / Family).Sum(i => file.State.TryLoad(i * Family, Family) ? 0 : 1) > 0)
        {
            Assert.True(posted.TryTake(out Action? ended, TimeSpan.FromMinutes(1)));
            ended();
        }
        Assert.Equal([1000], file.State.Damaged);
        Assert.Equal((Pages / Family, 0), (file.State.Loader!.LoadsEnded, file.State.Loader.Waits));
    }

    private static void Fill(PagedState state)
    {
        state.Modify(0, Pages * PageBytes).Fill(1);
        state.TakeCheckpoint(new SeqNum(1));
    }

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    private static partial int Advise(SafeFileHandle file, long offset, long length, int advice);

    private int At(int page) => State.Read(page * (long)PageBytes, 1)[0];
}
