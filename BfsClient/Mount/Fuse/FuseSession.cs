using BfsClient.Mount.Async;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Receives the kernel's requests, and hands each to the class for its group, which parses it, starts the file
/// operation and replies when that is done. It runs in the event loop, with many requests in flight.
/// </summary>
internal sealed class FuseSession
{
    /// <summary>
    /// The kernel features that the relay uses. READDIRPLUS_AUTO is left out: listings bring attributes anyway, and
    /// with it "ls -l" looks up most files one by one.
    /// </summary>
    private const FuseInitFlags Wanted = FuseInitFlags.AsyncRead | FuseInitFlags.AtomicTruncate
        | FuseInitFlags.ExportSupport | FuseInitFlags.PosixLocks | FuseInitFlags.FlockLocks | FuseInitFlags.BigWrites
        | FuseInitFlags.AutoInvalidateData | FuseInitFlags.DoReadDirPlus | FuseInitFlags.AsyncDirectIo
        | FuseInitFlags.ParallelDirOps | FuseInitFlags.AbortError | FuseInitFlags.MaxPages | FuseInitFlags.InitExt
        | FuseInitFlags.HandleKillPrivV2 | FuseInitFlags.HasExpireOnly | FuseInitFlags.DirectIoAllowMmap
        | FuseInitFlags.HasSyncFs;

    /// <summary>With these the kernel reads the ACLs of files that the caller does not own.</summary>
    private const FuseInitFlags WantedForAcls = FuseInitFlags.PosixAcl | FuseInitFlags.DontMask;

    private readonly FileOperations _files;
    private readonly FuseSessionOptions _options;
    private readonly BackgroundWork _work;
    private readonly RequestTable _requests;
    private readonly SignalWatch _signals;
    private readonly PathResolver _paths;
    private readonly CapabilityCheck _capabilities;
    private readonly KernelView _kernel;
    private readonly KernelDentries _dentries;
    private readonly KernelLinkCounts _linkCounts = new();
    private readonly HandleTable _handles = new();
    private readonly NameRequests _names;
    private readonly AttributeRequests _attributes;
    private readonly OpenRequests _opens;
    private readonly DataRequests _data;
    private readonly ListingRequests _listings;
    private readonly LockRequests _locks;
    private readonly XattrRequests _xattrs;
    private readonly IoctlRequests _ioctls;

    /// <param name="isKilled">Whether a thread, by its number, is about to die of a signal.</param>
    /// <param name="later">Runs an action after about a second.</param>
    public FuseSession(FileOperations files, IFuseReplies replies, FuseSessionOptions options,
        Func<uint, bool> isKilled, Action<Action> later)
    {
        (_files, _options, _work) = (files, options, new BackgroundWork(Fail));
        _requests = new RequestTable(replies, StartRetry, request => _paths!.NoteStale(request));
        _signals = new SignalWatch(files, _requests, isKilled, thread => IsSignalled(thread), later);
        _kernel = new KernelView(options.MaxNodes);
        _dentries = new KernelDentries(files, options.EntryMicros, options.MaxDentries);
        _paths = new PathResolver(files, options, _requests, _dentries, _linkCounts, later);
        _capabilities = new CapabilityCheck(files, _kernel.Rights, _dentries, options.ExtendedAttributes,
            caller => CapabilitiesOf(caller));
        AttributeEncoder encoder = new(files, options, replies, _kernel, _linkCounts, _paths);
        OtherWriters writers = new(files, _kernel, options.WallNanos);
        KernelPages pages =
            new(_kernel, files.Cache.Inodes, writers, (file, minSize) => InvalidatePages(file, minSize));
        PageWatch watch = new(files, _kernel, pages, _handles, _work, later);
        (CopyUpDetector copyUps, ReadBuffers buffers) = (new(), new());
        _names = new NameRequests(files, _requests, _paths, encoder, pages, _dentries, _linkCounts, buffers);
        _attributes =
            new AttributeRequests(files, options, _requests, _paths, encoder, _kernel, pages, _handles, copyUps);
        _opens = new OpenRequests(files, options, _requests, _paths, encoder, _kernel, pages, writers, watch, _handles,
            copyUps);
        _data = new DataRequests(files, options, _requests, encoder, _kernel, pages, _handles, buffers);
        _listings = new ListingRequests(files, _requests, _paths, encoder, pages, _dentries, _handles, buffers);
        _locks = new LockRequests(files, _requests, pages, _handles);
        _xattrs = new XattrRequests(files, _requests, _kernel.Rights, copyUps, buffers);
        _ioctls = new IoctlRequests(files, _requests, _handles);
        EventPump.Drain(files.Events.StaleAttributes, encoder.InvalidateAttributes);
        EventPump.Drain(options.Root.Replacements, _ =>
        {
            _paths.DistrustDentries();
            encoder.InvalidateAttributes(options.Root.Handle);
        });
        EventPump.Drain(files.Events.Impostors, _ => _paths.DistrustDentries());
        EventPump.Serve(files.Events.PageWriteBacks, pages.DropAsync);
        EventPump.Serve(files.Events.Invalidations, pages.InvalidateAllAsync);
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

    /// <summary>Whether a thread that waits for a reply has got a signal.</summary>
    public Func<uint, bool> IsSignalled { get; init; } = _ => false;

    /// <summary>Reads the capabilities of a thread that waits for a reply.</summary>
    public Func<Caller, ProcessCapabilities> CapabilitiesOf { get; init; } = _ => ProcessCapabilities.None;

    /// <summary>Whether the kernel has offered to send SYNCFS.</summary>
    public bool ReceivesSyncFs { get; private set; }

    /// <summary>Files and directories that programs have open.</summary>
    public int OpenFiles => _handles.Count;

    /// <summary>Requests without a reply yet.</summary>
    public int ActiveRequests => _requests.All.Count;

    public CallCounters Counters => _requests.Counters;

    /// <summary>The requests whose callers still wait.</summary>
    public IEnumerable<PendingCall> Pending => _requests.All.Where(r => !r.Abandoned).Select(r => r.ToPending());

    public bool ExpectsCall() => _requests.ExpectsCall();

    /// <summary>One message from the device. Data that is too short or contradicts itself is refused.</summary>
    public void Receive(ReadOnlySpan<byte> message)
    {
        FuseReader reader = new(message);
        FuseInHeader header = reader.Take<FuseInHeader>();
        if (!reader.Ok || header.Length != message.Length || _requests.Find(header.Unique) is not null)
        {
            return;
        }
        ulong node = header.NodeId;
        header.NodeId = _options.Root.HandleOf(node).Packed;
        try
        {
            Serve(header, node, message[Unsafe.SizeOf<FuseInHeader>()..]);
        }
        catch (Exception e) when (e is not UntrustedStateException)
        {
            Fail(e, header.Unique);
        }
    }

    /// <summary>A bug while serving one call: that call fails, unless it has its reply already.</summary>
    private void Fail(Exception failure, ulong unique)
    {
        FuseRequest? request = _requests.Find(unique);
        _files.Cache.NoteFailure(request is null ? "after a call"
            : $"{request.Opcode} of inode {request.Node.Inode} fails with EIO", failure);
        _kernel.InvalidateAll();
        _requests.Discard(unique);
    }

    /// <param name="node">The node identifier as the kernel sent it. In the header it has been replaced by the
    /// handle.</param>
    private void Serve(in FuseInHeader header, ulong node, ReadOnlySpan<byte> arguments)
    {
        FuseReader reader = new(arguments);
        switch (header.Opcode)
        {
            case FuseOpcode.Forget:
                ulong lookups = reader.Take<ulong>();
                if (reader.Ok)
                {
                    Forget(header.NodeId, lookups);
                }
                return;
            case FuseOpcode.BatchForget:
                ForgetMany(ref reader);
                return;
            case FuseOpcode.Interrupt:
                _signals.Interrupt(ref reader);
                return;
        }
        _linkCounts.Heard(header.Pid);
        FuseRequest request = _requests.Begin(header, _paths.Retries.HasFound(header.Pid, header.NodeId));
        request.SecondNode = SecondNodeOf(header.Opcode, arguments);
        _signals.NoteArrival(request);
        if (header.Uid != 0 && IsCheckedByKernel(header.Opcode))
        {
            request.SaveForRetry(arguments);
        }
        FileHandle root = _options.Root.Handle;
        bool usesRoot = (request.Node == root || request.SecondNode == root)
            && !PathResolver.IsOnDescriptor(header.Opcode) && header.Opcode != FuseOpcode.ReleaseDir;
        if (usesRoot && !_options.Root.IsCurrent)
        {
            _work.Start(StartInCurrentRootAsync(request, node, arguments.ToArray()), header.Unique);
        }
        else
        {
            Start(request, arguments);
        }
    }

    private async ValueTask StartInCurrentRootAsync(FuseRequest request, ulong node, byte[] arguments)
    {
        ValueTask refreshed = _options.Root.RefreshAsync();
        request.HasWaited = !refreshed.IsCompleted;
        await refreshed;
        if (request.Abandoned)
        {
            _requests.ReplyError(request, Errno.EINTR);
            return;
        }
        request.Node = _options.Root.HandleOf(node);
        request.SecondNode = SecondNodeOf(request.Opcode, arguments);
        Start(request, arguments);
    }

    private void Start(FuseRequest request, ReadOnlySpan<byte> arguments)
    {
        // The handler may reply at once, and the request be reused.
        ulong unique = request.Unique;
        FuseReader reader = new(arguments);
        ValueTask handled = Dispatch(request, request.Opcode, ref reader);
        if (reader.Ok)
        {
            request.HasWaited |= !handled.IsCompleted;
            _work.Start(handled, unique);
        }
        else
        {
            BfsAssert.That(handled.IsCompleted && _requests.Find(unique) == request);
            _requests.ReplyError(request, reader.Error);
        }
    }

    /// <summary>Handlers get every node as a handle, because node 1 need not be the drive's root.</summary>
    private FileHandle SecondNodeOf(FuseOpcode opcode, ReadOnlySpan<byte> arguments) =>
        opcode is FuseOpcode.Rename or FuseOpcode.Rename2 or FuseOpcode.Link
            ? _options.Root.HandleOf(new FuseReader(arguments).Take<ulong>())
            : default;

    /// <summary>A handler starts nothing and does not reply if the reader has found a reason to refuse.</summary>
    private ValueTask Dispatch(FuseRequest request, FuseOpcode opcode, ref FuseReader reader) => opcode switch
    {
        FuseOpcode.Init => Init(request, ref reader),
        FuseOpcode.Destroy => _requests.Done(request),
        FuseOpcode.Lookup => _names.Lookup(request, ref reader),
        FuseOpcode.GetAttr => _attributes.GetAttr(request, ref reader),
        FuseOpcode.Statx => _attributes.StatxAsync(request),
        FuseOpcode.SetAttr => _attributes.SetAttr(request, ref reader),
        FuseOpcode.Readlink => _names.ReadlinkAsync(request),
        FuseOpcode.Symlink => _names.Symlink(request, ref reader),
        FuseOpcode.Mknod => _names.Mknod(request, ref reader),
        FuseOpcode.Mkdir => _names.Mkdir(request, ref reader),
        FuseOpcode.Unlink => _names.Unlink(request, ref reader),
        FuseOpcode.Rmdir => _names.Rmdir(request, ref reader),
        FuseOpcode.Rename or FuseOpcode.Rename2 => _names.Rename(request, ref reader),
        FuseOpcode.Link => _names.Link(request, ref reader),
        FuseOpcode.Open => _opens.Open(request, ref reader),
        FuseOpcode.Create => _opens.Create(request, ref reader),
        FuseOpcode.TmpFile => _opens.TmpFile(request, ref reader),
        FuseOpcode.Read => _data.Read(request, ref reader),
        FuseOpcode.Write => _data.Write(request, ref reader),
        FuseOpcode.Flush => _data.Flush(request, ref reader),
        FuseOpcode.Fsync or FuseOpcode.FsyncDir => _data.Fsync(request, ref reader),
        FuseOpcode.SyncFs => _requests.ReplyStatusAsync(request, _files.SyncFsAsync()),
        FuseOpcode.Release or FuseOpcode.ReleaseDir => _opens.Release(request, ref reader),
        FuseOpcode.OpenDir => _opens.OpenDir(request, ref reader),
        FuseOpcode.ReadDir => _listings.ReadDir(request, plus: false, ref reader),
        FuseOpcode.ReadDirPlus => _listings.ReadDir(request, plus: true, ref reader),
        FuseOpcode.Statfs => _attributes.StatfsAsync(request),
        FuseOpcode.Access => _attributes.Access(request, ref reader),
        FuseOpcode.SetXattr when _options.ExtendedAttributes => _xattrs.SetXattr(request, ref reader),
        FuseOpcode.GetXattr when _options.ExtendedAttributes => _xattrs.GetXattr(request, lists: false, ref reader),
        FuseOpcode.ListXattr when _options.ExtendedAttributes => _xattrs.GetXattr(request, lists: true, ref reader),
        FuseOpcode.RemoveXattr when _options.ExtendedAttributes => _xattrs.RemoveXattr(request, ref reader),
        FuseOpcode.Fallocate => _data.Fallocate(request, ref reader),
        FuseOpcode.CopyFileRange => _data.CopyFileRange(request, ref reader),
        FuseOpcode.Lseek => _data.Lseek(request, ref reader),
        FuseOpcode.GetLock => _locks.GetLock(request, ref reader),
        FuseOpcode.SetLock => _locks.SetLock(request, waits: false, ref reader),
        FuseOpcode.SetLockWait => _locks.SetLock(request, waits: true, ref reader),
        FuseOpcode.Ioctl => _ioctls.Ioctl(request, ref reader),
        _ => _requests.Refuse(request, Errno.ENOSYS),
    };

    private ValueTask Init(FuseRequest request, ref FuseReader reader)
    {
        FuseInitIn init = reader.Take<FuseInitIn>();
        ulong offered = init.Flags;
        if ((offered & (ulong)FuseInitFlags.InitExt) != 0 && reader.Remaining >= sizeof(uint))
        {
            offered |= (ulong)reader.Take<uint>() << 32;
        }
        reader.Require(init.Major >= FuseConstants.Major, Errno.EPROTO);
        if (!reader.Ok)
        {
            return default;
        }
        ulong agreed = offered & (ulong)(_options.ExtendedAttributes ? Wanted | WantedForAcls : Wanted);
        _signals.MissesSignals = (offered & (ulong)FuseInitFlags.OverIoUring) != 0 && init.Major == FuseConstants.Major
            && AcceptsRings();
        if (_signals.MissesSignals)
        {
            agreed |= (ulong)FuseInitFlags.OverIoUring;
        }
        _opens.MayBypassPages = (agreed & (ulong)FuseInitFlags.DirectIoAllowMmap) != 0;
        ReceivesSyncFs = (agreed & (ulong)FuseInitFlags.HasSyncFs) != 0;
        FuseInitOut reply = new()
        {
            Major = FuseConstants.Major,
            Minor = init.Major > FuseConstants.Major ? FuseConstants.Minor : Math.Min(init.Minor, FuseConstants.Minor),
            MaxReadahead = Math.Min(init.MaxReadahead, (uint)_options.ReadaheadBytes),
            Flags = (uint)agreed,
            Flags2 = (uint)(agreed >> 32),
            MaxBackground = 64,
            CongestionThreshold = 48,
            MaxWrite = FuseConstants.MaxTransferBytes,
            MaxPages = (ushort)(FuseConstants.MaxTransferBytes / _options.PageBytes),
            TimeGranularity = 1,
        };
        _requests.ReplyStruct(request, reply);
        if (init.Major == FuseConstants.Major)
        {
            Started?.Invoke();
        }
        return default;
    }

    private void Forget(ulong node, ulong lookups)
    {
        if (_kernel.Forget(node, lookups))
        {
            _dentries.Forget(node);
            _linkCounts.Forget(node);
        }
    }

    private void ForgetMany(ref FuseReader reader)
    {
        uint count = reader.Take<FuseBatchForgetIn>().Count;
        for (uint i = 0; i < count && reader.Ok; i++)
        {
            FuseForgetOne one = reader.Take<FuseForgetOne>();
            Forget(_options.Root.HandleOf(one.NodeId).Packed, one.Lookups);
        }
    }

    /// <summary>
    /// Whether the kernel checks permissions before it sends this request (default_permissions); never for an ioctl.
    /// </summary>
    private static bool IsCheckedByKernel(FuseOpcode opcode) => opcode is FuseOpcode.Lookup or FuseOpcode.SetAttr
        or FuseOpcode.Symlink or FuseOpcode.Mknod or FuseOpcode.Mkdir or FuseOpcode.Unlink or FuseOpcode.Rmdir
        or FuseOpcode.Rename or FuseOpcode.Rename2 or FuseOpcode.Link or FuseOpcode.Open or FuseOpcode.OpenDir
        or FuseOpcode.Create or FuseOpcode.TmpFile or FuseOpcode.SetXattr or FuseOpcode.GetXattr
        or FuseOpcode.RemoveXattr;

    /// <summary>
    /// For callers with capabilities(7), such as the root of a user namespace or a backup program: a call that the
    /// kernel has allowed and the replicas refuse is retried with capable credentials, if these are confirmed.
    /// </summary>
    private void StartRetry(FuseRequest request, Errno refusal)
    {
        // The retry may end at once, and the request be reused.
        ulong unique = request.Unique;
        _work.Start(RetryIfCapableAsync(request, refusal), unique);
    }

    private async ValueTask RetryIfCapableAsync(FuseRequest request, Errno refusal)
    {
        request.BecomeCapable();
        if (await _capabilities.AllowsAsync(request) && !request.Abandoned)
        {
            FuseReader reader = new(request.Arguments);
            await Dispatch(request, request.Opcode, ref reader);
        }
        else
        {
            _requests.ReplyError(request, refusal);
        }
    }
}
