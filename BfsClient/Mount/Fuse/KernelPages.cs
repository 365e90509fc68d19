using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Brings the kernel's pages and size of an open file up to date before a lock or an open returns. Attribute replies
/// cannot do that: the kernel discards one that crosses a write or an invalidation, and reads on with what it has.
/// </summary>
/// <param name="invalidate">See <see cref="FuseSession.InvalidatePages"/>.</param>
internal sealed class KernelPages(KernelView view, Func<FileHandle, ulong, ValueTask> invalidate)
{
    /// <summary>A stream of readers delays an invalidation by at most this many reads.</summary>
    private const int MaxReadsAwaited = 8;

    // By node. Invalidations of a file are serialized, so that calls which need the same one share it.
    private readonly Dictionary<ulong, Latch> _turns = new(HandleComparer.Instance);
    private readonly Dictionary<ulong, int> _reads = new(HandleComparer.Instance);
    private readonly Dictionary<ulong, Signal> _awaitingRead = new(HandleComparer.Instance);

    /// <summary>A lock was granted.</summary>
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
    /// A file is being opened. The kernel invalidates its pages by itself then, but keeps the size, at which reads
    /// would end.
    /// </summary>
    public ValueTask ExtendAsync(OpenFile file)
    {
        file.Inode.Cached.RevalidateIfInexact(file.Attributes);
        return _turns.ContainsKey(file.Handle.Packed) || MayEndEarlier(file) ? ExtendInTurnAsync(file) : default;
    }

    /// <summary>Invalidation is also the only way to make the kernel write dirty pages.</summary>
    public async ValueTask DropAsync(FileHandle file)
    {
        using Turn turn = await TakeTurnAsync(file);
        await InvalidateAsync(file, minSize: 0);
    }

    /// <summary>A request through a file shows that its open has returned, and dropped the pages if told to.</summary>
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

    public void BeginRead(FileHandle file) => _reads[file.Packed] = _reads.GetValueOrDefault(file.Packed) + 1;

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

    private bool MayEndEarlier(OpenFile file) => view.SizeOf(file.Handle.Packed).Min < file.Attributes.SizeBytes;

    private async ValueTask ExtendInTurnAsync(OpenFile file)
    {
        using Turn turn = await TakeTurnAsync(file.Handle);
        file.RefreshAttributes();
        file.Inode.Cached.RevalidateIfInexact(file.Attributes);
        if (MayEndEarlier(file))
        {
            FileAttributes attributes = file.Attributes;
            await InvalidateAsync(file.Handle, attributes.SizeBytes);
            view.Invalidated(attributes);
        }
    }

    private async ValueTask InvalidateAsync(FileHandle file, ulong minSize)
    {
        view.SizeRaised(file.Packed, minSize);
        await invalidate(file, minSize);
    }

    /// <summary>
    /// Also waits for reads in progress, which hold page locks. Waiting for those in the kernel cannot be interrupted:
    /// a relay that is killed meanwhile would never exit, and its mount would hang.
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
