using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Platform;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Win32.SafeHandles;

namespace BfsTests.State;

/// <summary>The steps of scrubbing, on the real files of a sparse state of 1 TB.</summary>
public sealed class PageAuditTests : IDisposable
{
    private const int PageBytes = PagedState.PageBytes;
    private const long SizeBytes = 1L << 40;
    private const long Page = (SizeBytes / PageBytes) - 2;
    private const long Family = Page / PagedState.Fanout;

    private readonly TempDirectory _temp = new();
    private readonly ImageScan _scan;
    private readonly StateFile _file;

    public PageAuditTests()
    {
        _scan = new ImageScan(SystemStorage.Instance, _temp.Path);
        _file = StateFile.Open(_temp.Path, SizeBytes);
        State.Modify(70 * PageBytes, 1)[0] = 1;
        Save(1);
    }

    private PagedState State => _file.State;

    public void Dispose()
    {
        _file.Dispose();
        _temp.Dispose();
    }

    [Fact]
    public void Only_used_families_are_visited()
    {
        PageAudit audit = State.Audit;
        Assert.Equal((1, Family, -1),
            (audit.NextUsedFamily(0), audit.NextUsedFamily(2), audit.NextUsedFamily(Family + 1)));
    }

    [Theory]
    [InlineData(Page)]
    [InlineData(Page + 1)]
    public void Damage_in_a_family_that_was_verified_is_found(long page)
    {
        const int WriteOnly = 1;
        Assert.Equal(1, State.Read(Page * PageBytes, 1)[0]);
        // .NET would respect the file's lock.
        using (SafeFileHandle image = new(LibC.Open(_temp.File("state.image"), WriteOnly), ownsHandle: true))
        {
            RandomAccess.Write(image, [9], page * PageBytes);
        }
        Scan();
        Judge();
        Assert.Equal([page], State.Damaged);
        Assert.True(State.Dirty.Contains(page));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_page_that_changes_during_the_scan_is_not_damaged(bool isSaved)
    {
        Scan();
        State.Modify(Page * PageBytes, 1)[0] = 2;
        State.TakeCheckpoint(new SeqNum(2));
        if (isSaved)
        {
            _file.Save(new SeqNum(2));
        }
        Judge();
        Assert.False(State.IsDamaged);
    }

    [Fact]
    public void Memory_is_checked_only_where_somebody_has_written_to_it()
    {
        var damaged = new List<long>();
        ReadOnlySpan<byte> content = State.Read(Page * PageBytes, 1);
        Assert.Equal((1, 0), (content[0], State.Audit.CheckMemory(Family, damaged.Add)));
        MemoryMarshal.GetReference(content) = 9;
        Assert.Equal(1, State.Audit.CheckMemory(Family, damaged.Add));
        Assert.Equal([Page], damaged);
    }

    [Fact]
    public void After_a_divergence_damage_in_memory_is_found_without_hashing_the_image()
    {
        MemoryMarshal.GetReference(State.Read(Page * PageBytes, 1)) = 9;
        (Digest root, long hashed) = (State.CheckpointDigest(State.LastCheckpoint), State.PagesHashed);
        Assert.Equal(1, State.RecomputeDigestsOfMemory());
        Assert.NotEqual(root, State.CheckpointDigest(State.LastCheckpoint));
        Assert.Equal((false, hashed), (State.IsTrusted, State.PagesHashed));
    }

    private void Save(int number)
    {
        State.Modify(Page * PageBytes, 1)[0] = (byte)number;
        State.TakeCheckpoint(new SeqNum(number));
        _file.Save(new SeqNum(number));
    }

    private void Scan() => _scan.Run(State.Audit.Layout, Family, 1);

    private void Judge() => State.Audit.JudgeFile(Family, _scan.Found(0), _scan.IsStored(0));
}
