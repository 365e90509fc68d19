using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Brings the kernel's pages and size of an open file up to date before a lock or an open returns. Attribute replies
/// cannot do that: the kernel discards one that races with a write or an invalidation, and keeps using its cached pages
/// and size.
/// <para>
/// Invariant: the size of an open file never rises through an attribute reply. The kernel would apply the size first
/// and drop its pages afterwards, and meanwhile programs would read the zeros that pad the former last page.
/// </para>
/// </summary>
/// <param name="invalidate">See <see cref="FuseSession.InvalidatePages"/>.</param>
internal sealed class KernelPages(KernelView view, InodeTable inodes, OtherWriters writers,
    Func<FileHandle, ulong, ValueTask> invalidate)
{
    /// <summary>A stream of readers delays an invalidation by at most this many reads.</summary>
    private const int MaxReadsAwaited = 8;

    // By node. Invalidations of a file are serialized, so that calls which need the same one share it.
    private readonly Dictionary<ulong, Latch> _turns = new(HandleComparer.Instance);
    private readonly Dictionary<ulong, int> _reads = new(HandleComparer.Instance);
    private readonly Dictionary<ulong, Signal> _awaitingRead = new(HandleComparer.Instance);

    /// <summary>A lock was granted, or another mount may have changed the file.</summary>
    /// <param name="current">The file's attributes since then. Without them the pages are always invalidated.</param>
    public async ValueTask RefreshAsync(OpenFile file, Outcome<FileAttributes> current)
    {
        if (!current.Failed && !_turns.ContainsKey(file.Handle.Packed) && view.IsCurrent(current.Value))
        {
            return;
        }
        using Turn turn = await TakeTurnAsync(file.Handle);
        FileAttributes newest = file.Inode.Cached.Newest(current.Value).AsPlaintext();
        file.Inode.Cached.RevalidateIfInexact(newest);
        if (current.Failed)
        {
            await InvalidateAsync(file.Handle, minSize: 0);
        }
        else if (!view.IsCurrent(newest))
        {
            await InvalidateAsync(file.Handle, newest.SizeBytes);
            view.Invalidated(newest);
        }
    }

    /// <summary>
    /// Raises the kernel's size of a file that is being opened. At an open the kernel invalidates its pages, but keeps
    /// its old size, at which reads would end.
    /// </summary>
    public ValueTask ExtendAsync(OpenFile file)
    {
        if (!file.IsOnlyOpen && !file.Truncates)
        {
            writers.Observe(file.Attributes);
        }
        file.Inode.Cached.RevalidateIfInexact(file.Attributes);
        return MayEndEarlier(file.Attributes) ? ExtendInTurnAsync(file) : default;
    }

    /// <summary>Whether a reply with these attributes might raise the size of an open file.</summary>
    public bool WouldExtend(in FileAttributes file) =>
        FileTypes.IsRegular(file) && inodes.Find(file.Handle) is { IsInUse: true } && MayEndEarlier(file);

    /// <summary>
    /// Must precede every reply with attributes. If they would extend the file, extends it first, after which the
    /// kernel discards the reply and asks again.
    /// </summary>
    public ValueTask BeforeReplyAsync(in Outcome<FileAttributes> reply)
    {
        if (reply.Failed)
        {
            return default;
        }
        writers.Observe(reply.Value);
        if (view.TakeMayLackWrite(reply.Value.Handle.Packed))
        {
            // The new times would drop the pages too, but the kernel discards a reply that races with the next write.
            return DropAndExtendAsync(reply.Value);
        }
        return WouldExtend(reply.Value) ? ExtendInTurnAsync(reply.Value) : default;
    }

    /// <summary>
    /// Must precede the reply to a write that bypassed the page cache. Linux 6.12 drops the written range only before
    /// the request, so a reader may have cached the old content again, or the zeros after the old end.
    /// </summary>
    public ValueTask AfterDirectWriteAsync(OpenFile file) =>
        (file.IsMappable || !file.IsOnlyOpen) && view.TakeFilled(file.Handle.Packed) ? DropAsync(file.Handle) : default;

    /// <summary>Invalidation is also the only way to make the kernel write dirty pages.</summary>
    public async ValueTask DropAsync(FileHandle file)
    {
        using Turn turn = await TakeTurnAsync(file);
        await InvalidateAsync(file, minSize: 0);
    }

    /// <summary>
    /// A request on an open file proves that its open has returned, and has dropped the pages if it was told to.
    /// </summary>
    public void NoteOpenReturned(OpenFile file)
    {
        if (file.DropsPages)
        {
            file.DropsPages = false;
            view.PagesDropped(file.Attributes);
        }
    }

    /// <summary>
    /// Writes were undone: these files' pages are invalidated now, and all others at their next open.
    /// </summary>
    public async ValueTask InvalidateAllAsync(FileHandle[] files)
    {
        view.InvalidateAll();
        foreach (FileHandle file in files)
        {
            await DropAsync(file);
        }
    }

    /// <summary>The kernel has locked pages, and asks for their content.</summary>
    public void BeginRead(FileHandle file, uint thread)
    {
        view.NoteFilled(file.Packed, thread);
        _reads[file.Packed] = _reads.GetValueOrDefault(file.Packed) + 1;
    }

    public void EndRead(FileHandle file)
    {
        if (_reads.Remove(file.Packed, out int count) && count > 1)
        {
            _reads.Add(file.Packed, count - 1);
        }
        if (_awaitingRead.Remove(file.Packed, out Signal? signal))
        {
            signal.Set();
        }
    }

    /// <summary>
    /// Whether the kernel's size may be below the file's. True during any invalidation, because the bounds already
    /// include an extension in progress.
    /// </summary>
    private bool MayEndEarlier(in FileAttributes file) =>
        _turns.ContainsKey(file.Handle.Packed) || view.SizeOf(file.Handle.Packed).Min < file.SizeBytes;

    private async ValueTask ExtendInTurnAsync(OpenFile file)
    {
        using Turn turn = await TakeTurnAsync(file.Handle);
        file.RefreshAttributes();
        await ExtendNowAsync(file.Attributes);
    }

    private async ValueTask ExtendInTurnAsync(FileAttributes file)
    {
        using Turn turn = await TakeTurnAsync(file.Handle);
        await ExtendNowAsync(inodes.Find(file.Handle)?.Newest(file).AsPlaintext() ?? file);
    }

    private async ValueTask DropAndExtendAsync(FileAttributes file)
    {
        await DropAsync(file.Handle);
        if (WouldExtend(file))
        {
            await ExtendInTurnAsync(file);
        }
    }

    private async ValueTask ExtendNowAsync(FileAttributes file)
    {
        inodes.Find(file.Handle)?.RevalidateIfInexact(file);
        if (view.SizeOf(file.Handle.Packed).Min < file.SizeBytes)
        {
            await InvalidateAsync(file.Handle, file.SizeBytes);
            view.Invalidated(file);
        }
    }

    private async ValueTask InvalidateAsync(FileHandle file, ulong minSize)
    {
        view.SizeRaised(file.Packed, minSize);
        await invalidate(file, minSize);
    }

    /// <summary>
    /// Waits for earlier invalidations of the file, and for reads in progress, which hold page locks. A wait for those
    /// locks in the kernel cannot be interrupted: a relay killed meanwhile would never exit, and its mount would hang.
    /// </summary>
    private async ValueTask<Turn> TakeTurnAsync(FileHandle file)
    {
        while (_turns.TryGetValue(file.Packed, out Latch? earlier))
        {
            await earlier.WaitAsync();
        }
        _turns.Add(file.Packed, new Latch());
        for (int i = 0; i < MaxReadsAwaited && _reads.ContainsKey(file.Packed); i++)
        {
            var signal = Signal.Rent();
            _awaitingRead.Add(file.Packed, signal);
            await signal.Task;
        }
        return new Turn(this, file);
    }

    private readonly struct Turn(KernelPages pages, FileHandle file) : IDisposable
    {
        public void Dispose()
        {
            pages._turns.Remove(file.Packed, out Latch? ended);
            ended!.Set();
        }
    }
}
