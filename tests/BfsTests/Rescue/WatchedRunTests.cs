using BfsCore.State;
using BfsReplica.Offline;

namespace BfsTests.Rescue;

public sealed class WatchedRunTests
{
    private static readonly TimeSpan s_never = TimeSpan.FromMinutes(10);

    [Fact]
    public async Task A_loop_through_the_state_is_given_up_and_ends()
    {
        using PagedState state = new(1 << 20);
        StateRegion region = state.Window(0, state.SizeBytes);
        TaskCompletionSource ended = new();

        Assert.False(WatchedRun.TryRun(state, TimeSpan.FromMilliseconds(20), _ =>
        {
            try
            {
                for (long next = 0; next == 0; next = region.Get<long>(next))
                {
                    Thread.Yield();
                }
            }
            finally
            {
                ended.SetResult();
            }
        }));

        await ended.Task.WaitAsync(s_never, TestContext.Current.CancellationToken);
    }

    [Fact]
    public void Work_that_ends_gives_its_result_or_its_exception()
    {
        using PagedState state = new(1 << 20);
        Assert.True(WatchedRun.TryRun(state, s_never, step => step()));
        Assert.Throws<IOException>(() => WatchedRun.TryRun(state, s_never, _ => throw new IOException()));
    }
}
