using BfsClient.Mount.Async;

namespace BfsTests.Fuse;

public class LatchTests
{
    [Fact]
    public void All_waiters_resume_on_the_thread_that_sets_it()
    {
        TestDrive.RunContinuationsHere();
        Latch arrival = new();
        List<int> threads = [];
        async void Wait()
        {
            await arrival.WaitAsync();
            threads.Add(Environment.CurrentManagedThreadId);
        }
        Wait();
        Wait();
        Wait();
        Assert.Empty(threads);
        arrival.Set();
        Wait();
        Assert.Equal(Enumerable.Repeat(Environment.CurrentManagedThreadId, 4), threads);
    }
}
