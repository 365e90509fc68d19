using BfsBench;
using BfsCore.Hosting.Storage;
using EarlierProgram;

namespace BfsTests.Library;

/// <summary>Programs that were written against earlier versions of the library compile and work.</summary>
public sealed class EarlierProgramTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void A_counter_from_before_there_was_a_host_works()
    {
        const int Operations = 20;
        (long sum, long read) = EarlierCounter.Run(_directory.File("cluster"), FreePorts.Find(4), Operations);
        Assert.Equal((Operations * (Operations + 1) / 2, sum), (sum, read));
    }

    [Fact]
    public void A_program_uses_the_drive_through_the_released_types_of_the_mount()
    {
        using var drive = new Fuse.LoopMount();
        byte[] content = [.. Enumerable.Range(0, 100_000).Select(i => (byte)i)];
        (byte[] read, ulong size) = drive.Wait(EarlierFiles.WriteAndReadAsync(drive.Invoker, content,
            () => drive.NowMicros, drive.After));
        Assert.Equal(content, read);
        Assert.Equal((ulong)content.Length, size);
    }

    [Fact]
    public async Task A_host_that_syncs_its_vote_log_in_the_background_may_then_rotate_it()
    {
        using VoteLogFile log = VoteLogFile.Open(Directory.CreateDirectory(_directory.File("replica")).FullName);
        log.Reserve(8).Fill(1);
        log.Append();
        Assert.False(log.MayBegin);
        await log.SyncBehind();
        Assert.True(log.MayBegin);
    }
}
