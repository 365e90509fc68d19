using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsClient.Fuse;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Where replies go: the device, or a test.</summary>
internal interface IFuseReplies
{
    /// <summary>One whole message. What the kernel no longer waits for is dropped.</summary>
    void Send(ReadOnlySpan<byte> message);
}

/// <summary>
/// Translates between the kernel's requests and file operations: parses a request, starts the operation, and replies
/// when it is done. It runs in the event loop, with many requests in flight. This file receives and replies; the other
/// parts handle one group of requests each.
/// </summary>
internal sealed partial class FuseSession
{
    private readonly FileOperations _files;
    private readonly IFuseReplies _replies;
    private readonly FuseSessionOptions _options;
    private readonly Func<uint, bool> _isKilled;
    private readonly Action<Action> _later;
    private readonly InodeNumbers _inodeNumbers;
    private readonly KernelView _kernel = new();
    private readonly KernelPages _pages;
    private readonly KernelDentries _dentries;
    private readonly KernelLinkCounts _linkCounts = new();
    private readonly CopyUpDetector _copyUps = new();
    private readonly Dictionary<ulong, FuseRequest> _active = [];
    private readonly Stack<FuseRequest> _pool = new();
    private readonly HandleTable _handles = new();
    private readonly ReadBuffers _readBuffers = new();
    private readonly BackgroundWork _work;
    private bool _hasReplied;

    /// <param name="isKilled">Whether a thread, by its number, is about to die of a signal.</param>
    /// <param name="later">Runs an action after about a second.</param>
    public FuseSession(FileOperations files, IFuseReplies replies, FuseSessionOptions options,
        Func<uint, bool> isKilled,
        Action<Action> later)
    {
        (_files, _replies, _options, _isKilled, _later) = (files, replies, options, isKilled, later);
        _inodeNumbers = new InodeNumbers(options.Root.Handle);
        _pages = new KernelPages(_kernel, (file, minSize) => InvalidatePages(file, minSize));
        _dentries = new KernelDentries(files, options.EntryMicros);
        EventPump.Drain(files.Events.StaleAttributes, InvalidateAttributes);
        EventPump.Serve(files.Events.PageWriteBacks, _pages.DropAsync);
        EventPump.Serve(files.Events.Invalidations, InvalidateCachesAsync);
        _work = new BackgroundWork(Fail);
        _retries = new StaleRetries(files.Unpin);
        _capabilities = new CapabilityCheck(files, _kernel.Rights, _dentries, options.ExtendedAttributes,
            caller => CapabilitiesOf(caller));
    }

    /// <summary>
    /// Makes the kernel write back and drop a file's pages, drop its attributes, and then extend its cached size to the
    /// given one. That may block in the kernel, so it is done off the loop; it completes on the loop.
    /// </summary>
    public Func<FileHandle, ulong, ValueTask> InvalidatePages { get; init; } = (_, _) => default;

    /// <summary>Called when the kernel's INIT was answered: the drive is usable.</summary>
    public Action? Started { get; set; }

    /// <summary>Called when the kernel offers to send its requests over io_uring.</summary>
    public Func<bool> AcceptsRings { get; init; } = () => false;

    /// <summary>Whether the kernel has offered to send SYNCFS.</summary>
    public bool ReceivesSyncFs { get; private set; }

    /// <summary>Files and directories that programs have open.</summary>
    public int OpenFiles => _handles.Count;

    /// <summary>Requests without a reply yet.</summary>
    public int ActiveRequests => _active.Count;

    public CallCounters Counters { get; } = new();

    /// <summary>The requests whose callers still wait.</summary>
    public IEnumerable<PendingCall> Pending => _active.Values.Where(r => !r.Abandoned).Select(r => r.ToPending());

    /// <summary>
    /// Whether a program may be about to call: none waits, or one has got its reply since the last check.
    /// </summary>
    public bool ExpectsCall()
    {
        bool expects = _hasReplied || _active.Count == 0;
        _hasReplied = false;
        return expects;
    }

    /// <summary>One message from the device. Data that is too short or contradicts itself is refused.</summary>
    public void Receive(ReadOnlySpan<byte> message)
    {
        FuseReader reader = new(message);
        FuseInHeader header = reader.Take<FuseInHeader>();
        if (!reader.Ok || header.Length != message.Length || _active.ContainsKey(header.Unique))
        {
            return;
        }
        header.NodeId = _options.Root.HandleOf(header.NodeId).Packed;
        try
        {
            Serve(header, message[Unsafe.SizeOf<FuseInHeader>()..]);
        }
        catch (Exception e) when (e is not UntrustedStateException)
        {
            Fail(e, header.Unique);
        }
    }

    /// <summary>A bug while serving one call: that call fails, unless it has its reply already.</summary>
    private void Fail(Exception failure, ulong unique)
    {
        _active.TryGetValue(unique, out FuseRequest? request);
        _files.Cache.NoteFailure(request is null ? "after a call"
            : $"{request.Opcode} of inode {request.Node.Inode} fails with EIO", failure);
        _kernel.InvalidateAll();
        // It is not pooled again: operations that it has started may still refer to it.
        if (_active.Remove(unique) && !request!.Abandoned)
        {
            request.Abandoned = true;
            SendHeader(request, Errno.EIO);
        }
    }

    private void Serve(in FuseInHeader header, ReadOnlySpan<byte> arguments)
    {
        FuseReader reader = new(arguments);
        switch (header.Opcode)
        {
            case FuseOpcode.Forget:
                Forget(header.NodeId, ref reader);
                return;
            case FuseOpcode.BatchForget:
                ForgetMany(ref reader);
                return;
            case FuseOpcode.Interrupt:
                Interrupt(ref reader);
                return;
        }
        FuseRequest request = Begin(header);
        if (header.Uid != 0 && IsCheckedByKernel(header.Opcode))
        {
            request.SaveForRetry(arguments);
        }
        ValueTask handled = Dispatch(request, header.Opcode, ref reader);
        if (reader.Ok)
        {
            request.HasWaited = !handled.IsCompleted;
            _work.Start(handled, header.Unique);
        }
        else
        {
            BfsAssert.That(handled.IsCompleted && _active.ContainsKey(request.Unique));
            ReplyError(request, Errno.EINVAL);
        }
    }

    private ValueTask Dispatch(FuseRequest request, FuseOpcode opcode, ref FuseReader reader) => opcode switch
    {
        FuseOpcode.Init => Init(request, ref reader),
        FuseOpcode.Destroy => Done(request),
        FuseOpcode.Lookup => Lookup(request, ref reader),
        FuseOpcode.GetAttr => GetAttr(request, ref reader),
        FuseOpcode.Statx => StatxAsync(request),
        FuseOpcode.SetAttr => SetAttr(request, ref reader),
        FuseOpcode.Readlink => ReadlinkAsync(request),
        FuseOpcode.Symlink => Symlink(request, ref reader),
        FuseOpcode.Mknod => Mknod(request, ref reader),
        FuseOpcode.Mkdir => Mkdir(request, ref reader),
        FuseOpcode.Unlink => Unlink(request, ref reader),
        FuseOpcode.Rmdir => Rmdir(request, ref reader),
        FuseOpcode.Rename => Rename(request, ref reader),
        FuseOpcode.Rename2 => Rename2(request, ref reader),
        FuseOpcode.Link => Link(request, ref reader),
        FuseOpcode.Open => Open(request, ref reader),
        FuseOpcode.Create => Create(request, ref reader),
        FuseOpcode.TmpFile => TmpFile(request, ref reader),
        FuseOpcode.Read => Read(request, ref reader),
        FuseOpcode.Write => Write(request, ref reader),
        FuseOpcode.Flush => Flush(request, ref reader),
        FuseOpcode.Fsync => Fsync(request, ref reader),
        FuseOpcode.FsyncDir => Fsync(request, ref reader),
        FuseOpcode.SyncFs => ReplyStatusAsync(request, _files.SyncFsAsync()),
        FuseOpcode.Release => Release(request, ref reader),
        FuseOpcode.ReleaseDir => Release(request, ref reader),
        FuseOpcode.OpenDir => OpenDir(request, ref reader),
        FuseOpcode.ReadDir => ReadDir(request, plus: false, ref reader),
        FuseOpcode.ReadDirPlus => ReadDir(request, plus: true, ref reader),
        FuseOpcode.Statfs => StatfsAsync(request),
        FuseOpcode.Access => Access(request, ref reader),
        FuseOpcode.SetXattr when _options.ExtendedAttributes => SetXattr(request, ref reader),
        FuseOpcode.GetXattr when _options.ExtendedAttributes => GetXattr(request, lists: false, ref reader),
        FuseOpcode.ListXattr when _options.ExtendedAttributes => GetXattr(request, lists: true, ref reader),
        FuseOpcode.RemoveXattr when _options.ExtendedAttributes => RemoveXattr(request, ref reader),
        FuseOpcode.Fallocate => Fallocate(request, ref reader),
        FuseOpcode.CopyFileRange => CopyFileRange(request, ref reader),
        FuseOpcode.Lseek => Lseek(request, ref reader),
        FuseOpcode.GetLock => GetLock(request, ref reader),
        FuseOpcode.SetLock => SetLock(request, waits: false, ref reader),
        FuseOpcode.SetLockWait => SetLock(request, waits: true, ref reader),
        FuseOpcode.Ioctl => Ioctl(request, ref reader),
        _ => Refuse(request, Errno.ENOSYS),
    };

    private FuseRequest Begin(in FuseInHeader header)
    {
        if (!_pool.TryPop(out FuseRequest? request))
        {
            request = new FuseRequest();
        }
        _linkCounts.Heard(header.Pid);
        request.Begin(header, _retries.HasFound(header.Pid, header.NodeId));
        _active.Add(header.Unique, request);
        request.MayBeSignalled = _missesSignals;
        if (_missesSignals)
        {
            ArmSignalPoll();
        }
        return request;
    }

    private void Forget(ulong node, ref FuseReader reader)
    {
        ulong lookups = reader.Take<ulong>();
        if (reader.Ok)
        {
            Forget(node, lookups);
        }
    }

    private void Forget(ulong node, ulong lookups)
    {
        if (_kernel.Forget(node, lookups))
        {
            _dentries.Forget(node);
        }
        if (!_kernel.Knows(node))
        {
            _linkCounts.Forget(node);
        }
    }

    private void ForgetMany(ref FuseReader reader)
    {
        uint count = reader.Take<FuseBatchForgetIn>().Count;
        for (uint i = 0; i < count && reader.Ok; i++)
        {
            FuseForgetOne one = reader.Take<FuseForgetOne>();
            Forget(one.NodeId, one.Lookups);
        }
    }

    private ValueTask Refuse(FuseRequest request, Errno error)
    {
        ReplyError(request, error);
        return default;
    }

    private ValueTask Done(FuseRequest request)
    {
        Reply(request, default);
        return default;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyStatusAsync(FuseRequest request, ValueTask<Errno> pending)
    {
        Errno error = await pending;
        if (error == Errno.Ok)
        {
            Reply(request, default);
        }
        else
        {
            ReplyError(request, error);
        }
    }

    private void ReplyStruct<T>(FuseRequest request, in T value)
        where T : unmanaged =>
        Reply(request, MemoryMarshal.AsBytes(new ReadOnlySpan<T>(in value)));

    private void Reply(FuseRequest request, ReadOnlySpan<byte> payload)
    {
        Span<byte> message = request.Small.AsSpan(0, Unsafe.SizeOf<FuseOutHeader>() + payload.Length);
        payload.CopyTo(message[Unsafe.SizeOf<FuseOutHeader>()..]);
        ReplyMessage(request, message, Errno.Ok);
    }

    private void ReplyError(FuseRequest request, Errno error)
    {
        if (error is Errno.EACCES or Errno.EPERM && request.MayBeRetried)
        {
            ulong unique = request.Unique;
            _work.Start(RetryIfCapableAsync(request, error), unique);
            return;
        }
        error = error == Errno.ESTALE ? NoteStale(request) : error;
        // The kernel takes -1 to -511.
        Errno known = (int)error is > 0 and < 512 ? error : Errno.EIO;
        ReplyMessage(request, request.Small.AsSpan(0, Unsafe.SizeOf<FuseOutHeader>()), known);
    }

    private void SendHeader(FuseRequest request, Errno error)
    {
        FuseOutHeader header = HeaderOf(request, Unsafe.SizeOf<FuseOutHeader>(), error);
        _replies.Send(MemoryMarshal.AsBytes(new ReadOnlySpan<FuseOutHeader>(in header)));
    }

    /// <summary>Sends a message that has room for the header before its payload; the request is over.</summary>
    private void ReplyMessage(FuseRequest request, Span<byte> message, Errno error)
    {
        BfsAssert.That(_active.Remove(request.Unique));
        if (!request.Abandoned)
        {
            FuseOutHeader header = HeaderOf(request, message.Length, error);
            MemoryMarshal.Write(message, in header);
            _replies.Send(message);
            _hasReplied = true;
            Counters.Count(request, message, error);
        }
        _pool.Push(request);
    }

    private static FuseOutHeader HeaderOf(FuseRequest request, int length, Errno error) =>
        new() { Length = (uint)length, Error = -(int)error, Unique = request.Unique };
}
