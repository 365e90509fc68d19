using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Chunks.Client;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Sends the operations of "bfs snapshot" as this mount's client, so that its delegation need not be recalled. The
/// cache holds nothing that a new snapshot changes.
/// </summary>
internal sealed class SnapshotOperations(RpcClient rpc, OrderedRpc ordered, WriteBuffer writes, ChunkClient? chunks)
{
    /// <param name="operation">Complete, with its caller's credentials.</param>
    public async Task<RawReply> InvokeAsync(byte[] operation, CallToken call)
    {
        // A comparison with the live drive begins with a GetAttr of its root.
        if (RawReply.OpOf(operation) is FileOp.CreateSnapshot or FileOp.RestoreSnapshot or FileOp.GetAttr)
        {
            // Write errors go to the programs that wrote.
            _ = await writes.FlushAllAsync(own: null);
            await ordered.FlushAsync();
        }
        return await RawReply.InvokeAsync(rpc, operation, call, chunks);
    }
}
