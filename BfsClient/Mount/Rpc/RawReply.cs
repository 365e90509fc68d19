using System.Buffers;
using System.Buffers.Binary;
using BfsCore;
using BfsDrive.Chunks.Client;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>The result of an operation that a command has encoded, and that bypasses all caches.</summary>
internal readonly record struct RawReply(Errno Status, byte[] Body)
{
    public WireReader Reader => new(Body);

    /// <summary>Zero for an operation that is too short.</summary>
    public static FileOp OpOf(byte[] operation) => (FileOp)new WireReader(operation).U16();

    /// <summary>Whether an operation may be sent again when its result is unknown.</summary>
    public static bool IsRepeatable(byte[] operation) =>
        OpOf(operation) is not (FileOp.CreateSnapshot or FileOp.RestoreSnapshot);

    /// <summary>
    /// Sends a command's operation. Refuses those that would disturb a mount's cache, locks or delegation.
    /// </summary>
    /// <param name="chunks">Answers a <see cref="RawFetch"/>.</param>
    public static async Task<RawReply> InvokeAsync(IRpcInvoker invoker, byte[] operation, CallToken? call,
        ChunkClient? chunks = null)
    {
        FileOp op = OpOf(operation);
        if (op == RawFetch.Op)
        {
            return await RawFetch.InvokeAsync(chunks, operation);
        }
        bool isRead = op is FileOp.GetSnapshots or FileOp.GetAttr or FileOp.Lookup or FileOp.Readdir or FileOp.Read
            or FileOp.Seek or FileOp.Readlink or FileOp.ListExtended or FileOp.GetExtended or FileOp.Statfs
            or FileOp.MapChunks or FileOp.ReadMasked or FileOp.FindGrants;
        if (!isRead && op is not (FileOp.CreateSnapshot or FileOp.RestoreSnapshot or FileOp.Fsync))
        {
            return new RawReply(Errno.EINVAL, []);
        }
        byte[] body = ArrayPool<byte>.Shared.Rent(Limits.MaxResultBytes);
        InvokeResult result = await (op == FileOp.Fsync
            ? invoker.InvokeAsync(operation, isRead, body, call: null, Delivery.Durable | Delivery.NoRecall)
            : invoker.InvokeAsync(operation, isRead, body, call));
        var reply = new RawReply(result.Status, body[..result.BodyBytes]);
        ArrayPool<byte>.Shared.Return(body);
        return reply;
    }

    public static RawReply Decode(byte[] bytes) =>
        new((Errno)BinaryPrimitives.ReadInt32LittleEndian(bytes), bytes[sizeof(int)..]);

    public byte[] Encode() => [.. BitConverter.GetBytes((int)Status), .. Body];
}
