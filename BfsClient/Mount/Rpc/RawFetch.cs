using BfsDrive.Chunks.Client;
using BfsDrive.Chunks.Reading;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// A command's read of a range of a chunk. It travels among the command's operations, but the relay or the command's
/// own client answers it from the chunk store.
/// </summary>
internal static class RawFetch
{
    /// <summary>No operation of the file protocol has this number.</summary>
    public const FileOp Op = (FileOp)ushort.MaxValue;

    private const int ArgumentBytes = ChunkWindow.WireBytes + (2 * sizeof(int));

    public static void WriteArguments(ref WireWriter writer, in ChunkWindow window, int offset, int count)
    {
        window.Write(ref writer);
        writer.I32(offset);
        writer.I32(count);
    }

    /// <returns>EIO if the chunk is freed or lost, and EAGAIN if the replicas that have it do not answer.</returns>
    public static Task<RawReply> InvokeAsync(ChunkClient? chunks, byte[] operation)
    {
        // The credentials before the arguments do not matter: whoever knows a chunk's digest may read it.
        WireReader reader = new(operation.AsSpan(Math.Max(0, operation.Length - ArgumentBytes)));
        (ChunkWindow window, int offset, int count) = (ChunkWindow.Read(ref reader), reader.I32(), reader.I32());
        if (chunks is null || !reader.Ok || !window.Chunk.Shape.IsValidFor(chunks.Replicas) || offset < 0 || count <= 0
            || count > window.Chunk.Bytes - offset)
        {
            return Task.FromResult(new RawReply(Errno.EINVAL, []));
        }
        var reply = new TaskCompletionSource<RawReply>();
        chunks.Fetch(window.Chunk, offset, count, (status, data) =>
        {
            byte[] content = new byte[data is null ? 0 : count];
            data?.CopyTo(offset, content);
            data?.Release();
            reply.SetResult(new RawReply(ErrorOf(status), content));
        });
        return reply.Task;
    }

    private static Errno ErrorOf(FetchStatus status) => status switch
    {
        FetchStatus.Ok => Errno.Ok,
        FetchStatus.Unreachable => Errno.EAGAIN,
        _ => Errno.EIO,
    };
}
