using BfsBench;
using BfsCore.Hosting.Storage;

namespace BfsTests.Library;

/// <summary>A program may host the engine itself.</summary>
public sealed class OwnLoopTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void A_counter_runs_in_loops_of_its_own()
    {
        const int Operations = 20;
        (long sum, long read) = OwnLoopCounter.Run(_directory.File("cluster"), FreePorts.Find(4), Operations);
        Assert.Equal((Operations * (Operations + 1) / 2, sum), (sum, read));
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
