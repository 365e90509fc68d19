using BfsClient.Mount.Async;

namespace BfsTests.Fuse;

/// <summary>The queues by which a layer of the mount reports to the one above it.</summary>
public sealed class EventQueueTests
{
    private readonly EventQueue<int> _events = new();
    private readonly RequestQueue<int> _requests = new();
    private readonly List<int> _seen = [];

    [Fact]
    public void Events_are_handled_in_order_before_the_poster_continues_and_never_nested()
    {
        EventPump.Drain(_events, number =>
        {
            _seen.Add(number);
            if (number == 1)
            {
                _events.Post(2);
            }
            _seen.Add(-number);
        });
        _events.Post(1);
        Assert.Equal([1, -1, 2, -2], _seen);
    }

    [Fact]
    public void Events_without_a_reader_are_dropped()
    {
        _events.Post(1);
        EventPump.Drain(_events, _seen.Add);
        _events.Post(2);
        _events.Close();
        _events.Post(3);
        Assert.Equal([2], _seen);
        Assert.False(_events.TryTake(out _));
        Assert.True(_requests.PostAsync(1).IsCompletedSuccessfully);
    }

    [Fact]
    public void A_handler_that_throws_ends_the_relay()
    {
        EventPump.Drain(_events, _ => throw new InvalidOperationException());
        Assert.IsType<InvalidOperationException>(
            Assert.Throws<UntrustedStateException>(() => _events.Post(1)).InnerException);
    }

    [Fact]
    public void A_request_ends_with_its_own_work_and_gets_its_exception()
    {
        TestDrive.RunContinuationsHere();
        Latch slow = new();
        EventPump.Serve(_requests, number => number == 1 ? slow.WaitAsync() : throw new InvalidOperationException());
        ValueTask first = _requests.PostAsync(1), second = _requests.PostAsync(2);
        Assert.Equal((false, true), (first.IsCompleted, second.IsFaulted));
        slow.Set();
        Assert.True(first.IsCompletedSuccessfully);
    }
}
