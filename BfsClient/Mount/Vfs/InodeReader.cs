using System.Buffers;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Reads attributes, link targets and small files through the cache. On a miss it flushes the file's queued mutations,
/// fetches from the replicas and stores the reply.
/// </summary>
internal sealed class InodeReader(RpcClient rpc, OrderedRpc ordered, ClientCache cache, Prefetcher prefetcher)
{
    private static readonly int s_openReplyBytes = FileAttributes.WireBytes + DataCache.MaxFileBytes;

    private readonly InodeTable _inodes = cache.Inodes;

    /// <summary>
    /// Stores a reply's attributes and returns the newest. They are fetched once more if they may predate a mutation of
    /// this mount.
    /// </summary>
    public ValueTask<Outcome<FileAttributes>> ReconcileAsync(in Credentials cred, in FileAttributes reply,
        in CacheStamp stamp, CallToken? call, Delivery delivery = Delivery.Normal, bool isRetry = false)
    {
        cache.StoreAttributes(reply, stamp);
        if (_inodes.LastMutationOf(reply.Handle) <= stamp.Mutation)
        {
            return new(cache.Newest(reply));
        }
        if (_inodes.Find(reply.Handle) is { } inode && inode.TryGetValid(out FileAttributes cached))
        {
            return new(cached);
        }
        return isRetry
            ? new(cache.Newest(reply)) : FetchAttributesAsync(cred, reply.Handle, call, delivery, isRetry: true);
    }

    /// <returns>The length of the target, bytes.</returns>
    public async ValueTask<Outcome<int>> ReadLinkAsync(Credentials cred, FileHandle link, Memory<byte> target,
        CallToken? call)
    {
        if (cache.TryGetTarget(cred, link, out byte[]? cached))
        {
            cached.CopyTo(target);
            return cached.Length;
        }
        if (!ordered.IsFlushedFor(link))
        {
            await ordered.FlushAsync();
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Readlink, cred, link);
        InvokeResult result = await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, target, call);
        rpc.Return(buffer);
        if (result is { Status: Errno.Ok, IsLeased: true })
        {
            cache.StoreTarget(cred, link, target[..result.BodyBytes].ToArray());
        }
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    /// <summary>The current attributes of a file, as close-to-open needs them.</summary>
    /// <param name="withContent">Also caches a small file's data: the kernel has none, and will probably read.</param>
    public ValueTask<Outcome<FileAttributes>> OpenAsync(in Credentials cred, FileHandle file, bool withContent,
        CallToken? call)
    {
        bool isCached = cache.TryOpen(cred, file, withContent, out FileAttributes cached);
        if (!withContent)
        {
            return isCached ? new(cached) : FetchAttributesAsync(cred, file, call);
        }
        ValueTask<Outcome<FileAttributes>> opened = isCached ? new(cached) : AwaitOrFetchFileAsync(cred, file, call);
        if (prefetcher.NoteOpened(cred, file) is { } wanted)
        {
            foreach (FileHandle next in wanted)
            {
                if (prefetcher.TryBegin(next))
                {
                    prefetcher.Track(next, FetchFileAsync(cred, next, call: null, Delivery.Background));
                }
            }
        }
        return opened;
    }

    /// <summary>Reads up to <see cref="FileLimits.MaxTransferBytes"/> from the replicas, bypassing the cache.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<int>> FetchDataAsync(Credentials cred, FileHandle file, ulong offset,
        Memory<byte> destination, CallToken? call)
    {
        OpBuffer buffer = ordered.Rent();
        WireWriter writer = buffer.Begin(FileOp.Read, cred, file);
        writer.U64(offset);
        writer.U32((uint)destination.Length);
        InvokeResult result = await ordered.ReadAsync(buffer.Written(writer), destination, call);
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    /// <summary>Fetches the attributes after a cache miss.</summary>
    /// <param name="isRetry">An earlier reply predated a mutation of this mount.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<FileAttributes>> FetchAttributesAsync(Credentials cred, FileHandle file,
        CallToken? call, Delivery delivery = Delivery.Normal, bool isRetry = false)
    {
        // Mutations from now on may not be at the replicas when they execute the request.
        long flushed = _inodes.LastMutation;
        if (!ordered.IsFlushedFor(file))
        {
            await ordered.FlushAsync();
            if (cache.Access.IsAccepted(cred.Uid) && _inodes.TryGetLeased(file, out FileAttributes cached))
            {
                return cached;
            }
        }
        CacheStamp stamp = cache.Validity.Stamp(flushed);
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, cred, file);
        InvokeResult result =
            await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body, call, delivery);
        WireReader body = buffer.Result(result);
        FileAttributes attributes = body.Attributes();
        bool isWellFormed = body.Ok;
        rpc.Return(buffer);
        if (result.Status != Errno.Ok || !isWellFormed)
        {
            return result.Status != Errno.Ok ? result.Status : Errno.EIO;
        }
        cache.Access.NoteAccepted(cred.Uid);
        return await ReconcileAsync(cred, attributes, stamp.ForReply(result.IsLeased), call, delivery, isRetry);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AwaitOrFetchFileAsync(Credentials cred, FileHandle file,
        CallToken? call)
    {
        if (prefetcher.InFlight(file) is { } prefetch)
        {
            await prefetch.WaitAsync();
            if (cache.TryOpen(cred, file, withContent: true, out FileAttributes prefetched))
            {
                return prefetched;
            }
        }
        return await FetchFileAsync(cred, file, call);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> FetchFileAsync(Credentials cred, FileHandle file, CallToken? call,
        Delivery delivery = Delivery.Normal)
    {
        long flushed = _inodes.LastMutation;
        if (!ordered.IsFlushedFor(file))
        {
            await ordered.FlushAsync();
            if (cache.TryOpen(cred, file, withContent: true, out FileAttributes cached))
            {
                return cached;
            }
        }
        CacheStamp stamp = cache.Validity.Stamp(flushed);
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Open, cred, file);
        writer.U32(DataCache.MaxFileBytes);
        byte[] body = ArrayPool<byte>.Shared.Rent(s_openReplyBytes);
        InvokeResult result =
            await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, body, call, delivery);
        rpc.Return(buffer);
        stamp = stamp.ForReply(result.IsLeased);
        bool isWellFormed =
            cache.StoreOpened(cred, body.AsSpan(0, result.BodyBytes), stamp, out FileAttributes attributes);
        ArrayPool<byte>.Shared.Return(body);
        if (result.Status != Errno.Ok)
        {
            return result.Status;
        }
        return isWellFormed ? await ReconcileAsync(cred, attributes, stamp, call, delivery) : Errno.EIO;
    }
}
