using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Serves statfs, without a round trip while this mount has the delegation: .NET calls it for each file that it opens
/// for writing.
/// </summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class StatfsCache(RpcClient rpc, OrderedRpc ordered, ClientCache cache, MutationQueue queue,
    QuotaBudget quotas, Mutator mutator, Func<long> nowMicros)
{
    /// <summary>The figures also change by themselves: blocks of removed files are freed in the background.</summary>
    private const long TtlMicros = 1_000_000;

    private DriveStatistics _statistics;
    private ulong _available;
    private long _untilMicros = long.MinValue;

    public async ValueTask<Outcome<DriveStatistics>> GetAsync(Credentials cred, FileHandle file, CallToken? call)
    {
        // A tree with a quota has figures of its own.
        bool isCached = cache.Inodes.TryGetLeased(file, out FileAttributes attributes);
        bool isWholeDrive = mutator.HasDelegation && (!quotas.AreSet || (isCached && attributes.Tree == 0));
        if (isCached && isWholeDrive && TryGet(out DriveStatistics cached))
        {
            cache.NoteHit();
            return cached;
        }
        // The reply may lack the mutations of the last milliseconds, but the replicas must know the file.
        if (!ordered.IsFlushedFor(file))
        {
            if (isCached && isWholeDrive)
            {
                file = FileHandle.Root;
            }
            else
            {
                await ordered.FlushAsync();
            }
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Statfs, cred, file);
        InvokeResult result =
            await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body, call);
        WireReader body = buffer.Result(result);
        DriveStatistics reply = new(body.U32(), body.U32(), body.U64(), body.U64(), body.U64(), body.U64(), body.U64());
        bool isWellFormed = body.Ok;
        rpc.Return(buffer);
        if (result.Status != Errno.Ok || !isWellFormed)
        {
            return result.Status != Errno.Ok ? result.Status : Errno.EIO;
        }
        if (mutator.HasDelegation && isWholeDrive && !mutator.HasDirectMutations && queue.KnowsBlocksAvailable)
        {
            (_statistics, _available, _untilMicros) = (reply, queue.BlocksAvailable, nowMicros() + TtlMicros);
        }
        return reply;
    }

    /// <summary>The cached figures, adjusted by the free blocks that batch results have reported since.</summary>
    private bool TryGet(out DriveStatistics statistics)
    {
        ulong freed = queue.BlocksAvailable - _available;
        statistics = _statistics with
        {
            BlocksFree = _statistics.BlocksFree + freed,
            BlocksAvailable = _statistics.BlocksAvailable + freed,
        };
        return nowMicros() < _untilMicros && queue.KnowsBlocksAvailable;
    }
}
