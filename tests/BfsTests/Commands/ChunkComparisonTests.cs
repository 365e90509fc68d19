using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Commands;

/// <summary>What "bfs snapshot diff" reads of files with chunks. Each side is two windows of one chunk.</summary>
public sealed class ChunkComparisonTests
{
    private const int WindowBytes = ChunkWire.WindowBytes;

    private static readonly FileAttributes s_file = new()
    {
        Mode = ModeBits.Regular,
        SizeBytes = 2 * WindowBytes,
        Flags = AttributeFlags.HasChunks,
    };

    private readonly List<FileOp> _sent = [];

    [Fact]
    public async Task Shared_chunks_are_not_read()
    {
        Assert.True(await CompareAsync(otherSlot: 1, Errno.Ok));
        Assert.Equal([FileOp.MapChunks, FileOp.MapChunks], _sent);
    }

    [Fact]
    public async Task Other_chunks_are_compared_by_content()
    {
        Assert.True(await CompareAsync(otherSlot: 2, Errno.Ok));
        Assert.Contains(RawFetch.Op, _sent);
    }

    [Fact]
    public async Task A_lost_chunk_is_a_difference_so_that_its_file_can_be_restored() =>
        Assert.False(await CompareAsync(otherSlot: 2, Errno.EIO));

    [Fact]
    public async Task Silent_replicas_are_no_difference() =>
        await Assert.ThrowsAsync<CommandException>(() => CompareAsync(otherSlot: 2, Errno.EAGAIN));

    [Fact]
    public async Task Having_chunks_is_no_attribute() => Assert.True(
        await new FileComparer(new BatchedReads(_ => [])).HasSameAttributesAsync(s_file, s_file with { Flags = 0 }));

    private Task<bool> CompareAsync(uint otherSlot, Errno fetched)
    {
        // Tasks must continue inside Send.
        SynchronizationContext.SetSynchronizationContext(null);
        var reads = new BatchedReads(calls => [.. calls.Select(call => Answer(call, fetched))]);
        Task<bool> same = new FileComparer(reads).HasSameContentAsync(s_file with { Handle = new FileHandle(1, 0) },
            s_file with { Handle = new FileHandle(otherSlot, 0) });
        while (!same.IsCompleted)
        {
            reads.Send();
        }
        return same;
    }

    /// <summary>A file's inode is its chunk's slot, and all bytes are zeros.</summary>
    private RawReply Answer(DriveCall call, Errno fetched)
    {
        _sent.Add(call.Op);
        byte[] arguments = new byte[128], body = new byte[WindowBytes];
        WireWriter request = new(arguments), reply = new(body);
        call.Arguments(ref request);
        if (call.Op == RawFetch.Op)
        {
            return new RawReply(fetched, new byte[BitConverter.ToInt32(arguments, request.Length - sizeof(int))]);
        }
        ChunkWindow window =
            new(new ChunkId(new WireReader(arguments).Handle().Inode, 1, WindowBytes, default), WindowBytes, 0);
        if (call.Op == FileOp.MapChunks)
        {
            reply.U64(s_file.SizeBytes);
            window.Write(ref reply);
        }
        window.Write(ref reply);
        return new RawReply(Errno.Ok,
            body[..(reply.Length + (call.Op == FileOp.MapChunks ? 0 : ChunkWire.MaskBytes + ChunkWire.UnitBytes))]);
    }
}
