using BfsCore.Messages;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;

namespace BfsTests.Hosting;

/// <summary>The data of chunks shares streams and channels with the engine's messages.</summary>
public sealed class ChunkQueueTests
{
    private const int ChunkBytes = (1 << 20) + 4096, RequestBytes = 20_000;

    private readonly OutgoingPackets _packets = new(new Stack<PacketBody>(), new PathMtu(), new RequestsInTransit());
    private int _messages;

    [Fact]
    public void A_channel_carries_a_whole_window_of_chunks_across_a_change_of_keys()
    {
        byte[][] chunks = [.. Enumerable.Range(0, 12).Select(_ => Chunk())];
        Array.ForEach(chunks, chunk => _packets.Add(chunk, congested: true));
        _packets.Add(chunks[0], congested: true);
        _packets.Add(Request(), congested: true);

        _packets.DropBulk(nowMicros: 0);
        List<byte[]> arrived = Drain();

        Assert.Equal(chunks.Length, arrived.Count);
        Assert.True(chunks.Zip(arrived).All(pair => pair.First.AsSpan().SequenceEqual(pair.Second)));
    }

    [Fact]
    public void A_channel_bounds_its_chunks_and_they_keep_no_request_waiting()
    {
        for (int i = 0; i < 24; i++)
        {
            _packets.Add(Chunk(), congested: false);
        }
        Assert.Equal(0, _packets.BulkBytes);

        _packets.Add(Request(), congested: false);
        List<byte[]> arrived = Drain();

        Assert.Equal(RequestBytes, arrived[0].Length);
        Assert.InRange(arrived.Count, 13, 18);
    }

    [Fact]
    public void A_request_overtakes_the_chunks_that_wait_for_a_stream()
    {
        var outbox = new StreamOutbox(new StreamPace(toleranceMicros: 0), isClient: true);
        Queue(Chunk());
        Assert.Equal(0, outbox.EngineBytes);
        Assert.False(outbox.IsQueueing(nowMicros: 10_000_000));
        Queue(Request());

        Assert.Equal(RequestBytes, Take());
        Assert.Equal(ChunkBytes, Take());
        Array.ForEach(outbox.TakeAll(), message => message.Release());

        void Queue(byte[] bytes)
        {
            PooledMessage message = PooledMessage.CopyOf(bytes);
            outbox.Add(message, nowMicros: 0);
            message.Release();
        }

        int Take()
        {
            PooledMessage message = outbox.Take(nowMicros: 0);
            int length = message.Length;
            message.Release();
            return length;
        }
    }

    /// <summary>The messages that the queued packets make, in the order of their completion.</summary>
    private List<byte[]> Drain()
    {
        var reassembler = new Reassembler();
        List<byte[]> messages = [];
        while (_packets.TryTake(urgentOnly: false, out PacketBody body))
        {
            ReadOnlySpan<byte> whole = reassembler.Add(body.Bytes.AsSpan(PacketBody.Start..body.End), default);
            if (!whole.IsEmpty)
            {
                messages.Add(whole.ToArray());
            }
        }
        return messages;
    }

    private byte[] Chunk() => Message((MessageTag)ChunkTag.Store, ChunkBytes);

    private byte[] Request() => Message(MessageTag.Request, RequestBytes);

    private byte[] Message(MessageTag tag, int bytes)
    {
        byte[] message = new byte[bytes];
        message[20] = message[^1] = (byte)++_messages;
        MessageHeader.Write(message, tag, 0, bytes);
        return message;
    }
}
