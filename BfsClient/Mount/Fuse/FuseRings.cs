using System.Runtime.InteropServices;
using BfsClient.Mount.Async;
using BfsCore.Hosting;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// FUSE over io_uring (Documentation/filesystems/fuse/fuse-io-uring.rst): once started, requests that need a reply come
/// through a <see cref="RingQueue"/> for each processor. All other messages still use the device.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class FuseRings(EventLoop loop, FuseDevice device, string mountPoint) : IFuseReplies, IDisposable
{
    private readonly List<RingQueue> _queues = [];
    private readonly Dictionary<ulong, RingEntry> _unanswered = [];
    private readonly Queue<(long Round, Signal Signal)> _waiting = new();
    private long _round;

    public required Action<ReadOnlySpan<byte>> Received { get; init; }

    /// <summary>Takes the reason why the rings have failed.</summary>
    public required Action<string> Failed { get; init; }

    public int Descriptor => device.Descriptor;

    public bool AreOpen => _queues.Count > 0;

    /// <summary>Counts the calls of <see cref="EarlierCallsArrivedAsync"/>; readable from any thread.</summary>
    public long Round => Interlocked.Read(ref _round);

    /// <summary>
    /// Must precede the reply to INIT, after which the kernel holds all calls until the rings are started.
    /// </summary>
    /// <returns>Why the rings could not be opened; empty on success.</returns>
    public string Open()
    {
        try
        {
            if (!Processors.AllAreAllowed)
            {
                return "this process may not run on all processors";
            }
            for (int processor = 0, count = Processors.Possible; processor < count; processor++)
            {
                _queues.Add(new RingQueue(this, loop, processor, mountPoint));
            }
            return "";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Dispose();
            return e.Message;
        }
    }

    public void Start()
    {
        loop.AdmitVisitors();
        _queues.ForEach(queue => queue.Start());
    }

    /// <summary>
    /// Waits until all calls made so far have arrived. Calls on different processors are not ordered, so each queue
    /// must have been found empty.
    /// </summary>
    public ValueTask EarlierCallsArrivedAsync()
    {
        if (!AreOpen)
        {
            return default;
        }
        var signal = Signal.Rent();
        _waiting.Enqueue((Interlocked.Increment(ref _round), signal));
        _queues.ForEach(queue => queue.Wake());
        return signal.Task;
    }

    public void OnRoundEnded()
    {
        long ended = _queues.Min(queue => queue.Round);
        while (_waiting.TryPeek(out (long Round, Signal Signal) first) && first.Round <= ended)
        {
            _waiting.Dequeue().Signal.Set();
        }
    }

    public void Receive(RingEntry entry)
    {
        _unanswered.Add(entry.Unique, entry);
        Received(entry.Request());
    }

    /// <summary>Sends a reply through the ring that brought its request, or else through the device.</summary>
    public void Send(ReadOnlySpan<byte> message)
    {
        if (_unanswered.Remove(MemoryMarshal.Read<FuseOutHeader>(message).Unique, out RingEntry? entry))
        {
            entry.PutReply(message);
            entry.Queue.Answer(entry);
        }
        else
        {
            device.Send(message);
        }
    }

    /// <summary>The first call must be on the loop's own thread.</summary>
    public void Dispose()
    {
        loop.DismissVisitors();
        _unanswered.Clear();
        _queues.ForEach(queue => queue.Dispose());
        _queues.Clear();
    }
}
