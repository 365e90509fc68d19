using BfsClient.Async;

namespace BfsTests.Fuse;

public class ArrivalTests
{
    [Fact]
    public void All_who_wait_go_on_where_it_comes()
    {
        LeasingService.RunContinuationsHere();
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
