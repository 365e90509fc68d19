using System.Buffers;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Looks up names and lists directories through the cache. On a miss it flushes the queued mutations, fetches from the
/// replicas and stores the reply.
/// </summary>
internal sealed class DirectoryReader(RpcClient rpc, OrderedRpc ordered, ClientCache cache, InodeReader inodeReader,
    Prefetcher prefetcher)
{
    private readonly InodeTable _inodes = cache.Inodes;
    private readonly DirectoryCache _directories = new(cache);

    public ValueTask<Outcome<FileAttributes>> LookUpAsync(in Credentials cred, FileHandle directory,
        ReadOnlySpan<byte> name, CallToken? call) =>
        _directories.TryLookUp(cred, directory, name, out Outcome<FileAttributes> cached)
            ? new(cached) : FetchNameAsync(cred, directory, name.ToArray(), call);

    /// <summary>Lists from the cache. A hit on a prefetched directory confirms a tree walk, and extends it.</summary>
    public bool TryList(in Credentials cred, FileHandle directory, ulong cookie, int maxBytes, DirectoryPage page)
    {
        if (!_directories.TryList(cred, directory, cookie, maxBytes, page, out CachedInode? prefetched))
        {
            return false;
        }
        if (prefetched is not null)
        {
            Prefetch(cred, prefetcher.NoteEntered(cred, directory));
            foreach (DentryCache dentries in prefetcher.NextParents(prefetched))
            {
                Prefetch(cred, prefetcher.NextSubdirectories(cred, dentries, except: default));
            }
        }
        return true;
    }

    /// <summary>Lists from a cookie on, for a caller that has missed the cache.</summary>
    public async ValueTask<Errno> ListAsync(Credentials cred, FileHandle directory, ulong cookie, int maxBytes,
        DirectoryPage page, CallToken? call, Delivery delivery = Delivery.Normal)
    {
        if (cookie == 0)
        {
            Prefetch(cred, prefetcher.NoteEntered(cred, directory));
        }
        if (prefetcher.InFlight(directory) is { } prefetch)
        {
            await prefetch.WaitAsync();
            if (TryList(cred, directory, cookie, maxBytes, page))
            {
                return Errno.Ok;
            }
        }
        return await FetchListingAsync(cred, directory, cookie, maxBytes, page, call, delivery);
    }

    private static void Decode(ReadOnlySpan<byte> listing, DirectoryPage page)
    {
        for (WireReader reader = new(listing); reader.Remaining > 0;)
        {
            ulong next = reader.U64();
            FileAttributes attributes = reader.Attributes();
            byte[] name = reader.Name().ToArray();
            if (!reader.Ok)
            {
                return;
            }
            page.TryAdd(new DirectoryPage.Entry(next, attributes, name), int.MaxValue);
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> FetchNameAsync(Credentials cred, FileHandle directory, byte[] name,
        CallToken? call)
    {
        if (_directories.NoteMiss(cred, directory, name) is { } cookie)
        {
            await ListForLookupAsync(cred, directory, cookie);
            if (_directories.TryLookUp(cred, directory, name, out Outcome<FileAttributes> listed))
            {
                return listed;
            }
        }
        // Mutations from now on may not be at the replicas when they execute the request.
        long flushed = _inodes.LastMutation;
        if (!ordered.IsFlushedIn(directory))
        {
            await ordered.FlushAsync();
            if (_directories.TryLookUp(cred, directory, name, out Outcome<FileAttributes> cached))
            {
                return cached;
            }
        }
        CacheStamp stamp = cache.Validity.Stamp(flushed);
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Lookup, cred, directory);
        writer.Name(name);
        InvokeResult result =
            await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body, call);
        stamp = stamp.ForReply(result.IsLeased);
        WireReader body = buffer.Result(result);
        FileAttributes found = body.Attributes();
        bool isWellFormed = body.Ok;
        rpc.Return(buffer);
        if (result.Status is Errno.Ok or Errno.ENOENT)
        {
            _directories.StoreDentry(cred, directory, name, result.Status == Errno.Ok ? found.Handle : default, stamp);
        }
        if (result.Status != Errno.Ok || !isWellFormed)
        {
            return result.Status != Errno.Ok ? result.Status : Errno.EIO;
        }
        // ESTALE from a lookup would mean that the directory is gone. The name did lead to this file during the call.
        Outcome<FileAttributes> newest = await inodeReader.ReconcileAsync(cred, found, stamp, call);
        return newest.Error == Errno.ESTALE ? found : newest;
    }

    private async ValueTask ListForLookupAsync(Credentials cred, FileHandle directory, ulong cookie)
    {
        Errno status = await ListAsync(cred, directory, cookie, FileLimits.MaxTransferBytes, new DirectoryPage(),
            call: null, Delivery.NoRecall);
        if (status != Errno.Ok)
        {
            _inodes.Find(directory)?.Dentries?.MayBeListed = false;
        }
    }

    private async ValueTask<Errno> FetchListingAsync(Credentials cred, FileHandle directory, ulong cookie, int maxBytes,
        DirectoryPage page, CallToken? call, Delivery delivery = Delivery.Normal)
    {
        long flushed = _inodes.LastMutation;
        if (!ordered.IsFlushedIn(directory))
        {
            await ordered.FlushAsync();
            if (TryList(cred, directory, cookie, maxBytes, page))
            {
                return Errno.Ok;
            }
        }
        CacheStamp stamp = cache.Validity.Stamp(flushed);
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Readdir, cred, directory);
        writer.U64(cookie);
        writer.U32((uint)maxBytes);
        byte[] body = ArrayPool<byte>.Shared.Rent(maxBytes);
        InvokeResult result = await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true,
            body.AsMemory(0, maxBytes), call, delivery);
        rpc.Return(buffer);
        page.Begin(cookie, stamp.ForReply(result.IsLeased));
        if (result.Status == Errno.Ok)
        {
            Decode(body.AsSpan(0, result.BodyBytes), page);
            _directories.StoreListing(cred, directory, page);
        }
        ArrayPool<byte>.Shared.Return(body);
        return result.Status;
    }

    private void Prefetch(in Credentials cred, List<FileHandle>? directories)
    {
        for (int i = 0; i < directories?.Count; i++)
        {
            if (prefetcher.TryBegin(directories[i]))
            {
                prefetcher.Track(directories[i], PrefetchAsync(cred, directories[i]));
            }
        }
    }

    private async ValueTask<Errno> PrefetchAsync(Credentials cred, FileHandle directory)
    {
        Errno status = await FetchListingAsync(cred, directory, 0, FileLimits.MaxTransferBytes, new DirectoryPage(),
            call: null, Delivery.Background);
        _inodes.Find(directory)?.Dentries?.WasPrefetched = true;
        return status;
    }
}
