using BfsClient.Mount.Async;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;

namespace BfsClient.Mount.Fuse;

/// <summary>The drive as a FUSE file system of Linux.</summary>
/// <param name="root">The directory to mount.</param>
[SupportedOSPlatform("linux")]
internal sealed class FuseFrontEnd(EventLoop loop, FileOperations files, MountRoot root, RelayOptions options,
    Action<string> warn, Action<string> inform) : IFrontEnd
{
    /// <summary>The most requests read from the kernel before other descriptors get their turn.</summary>
    private const int MaxRequestsPerTurn = 32;

    private FuseDevice? _device;
    private FuseRings? _rings;
    private FuseSession? _session;
    private SyncListener? _syncs;
    private volatile bool _isServing;

    public bool IsUsable { get; private set; }

    public bool IsServing => _isServing;

    public string Failure { get; private set; } = "";

    public CallCounters Counters => _session!.Counters;

    public IEnumerable<PendingCall> Pending => _session!.Pending;

    public string Start()
    {
        int descriptor = FuseMount.Mount(options.MountPoint, options.Mount, options.ViaHelper, out string error);
        if (descriptor < 0)
        {
            return error;
        }
        _device = new FuseDevice(descriptor);
        _rings = new FuseRings(loop, _device, options.MountPoint)
        {
            Received = message => _session!.Receive(message),
            Failed = OnRingFailed,
        };
        _session = new FuseSession(files, _rings, SessionOptions(), ProcessStatus.IsKilled,
            action => loop.AddTimer(TimeSpan.FromSeconds(1), action))
        {
            Started = OnStarted,
            AcceptsRings = OpenRings,
            IsSignalled = ProcessStatus.IsSignalled,
            CapabilitiesOf = ProcessCapabilities.Of,
            InvalidatePages = (file, size) =>
                IsServing ? PageInvalidation.RunAsync(loop, _device!, file, size) : default,
        };
        _isServing = true;
        loop.AddReader(descriptor, OnReadable);
        loop.MayLinger = _session.ExpectsCall;
        return "";
    }

    public bool TryUnmount(bool lazy, out string error) => FuseMount.Unmount(options.MountPoint, lazy, out error);

    /// <summary>Closes the device; pending calls on the drive get ENOTCONN.</summary>
    public void Dispose()
    {
        _syncs?.Dispose();
        _syncs = null;
        _rings?.Dispose();
        if (_device is not null)
        {
            loop.RemoveReader(_device.Descriptor);
            _device.Dispose();
            _device = null;
        }
    }

    private FuseSessionOptions SessionOptions() => new()
    {
        AttributeMicros = options.Mount.AttributeMillis * 1000,
        EntryMicros = options.Mount.EntryMillis * 1000,
        Strict = options.Mount.Strict,
        ExtendedAttributes = options.Mount.ExtendedAttributes,
        ReadaheadBytes = options.Mount.ReadaheadKib * 1024,
        WallNanos = () => loop.Now.WallNanos,
        Root = root,
    };

    private bool OpenRings()
    {
        if (options.Mount.OverIoUring)
        {
            string problem = _rings!.Open();
            inform(problem.Length == 0 ? "calls come over io_uring" : $"calls do not come over io_uring: {problem}");
        }
        return _rings!.AreOpen;
    }

    private async void StartRings()
    {
        loop.MayLinger = () => false;
        EventPump.Serve(files.Events.CallBarriers, _ => _rings!.EarlierCallsArrivedAsync());
        _rings!.Start();
        // After this the kernel has accepted each ring.
        await _rings.EarlierCallsArrivedAsync();
        loop.Post(() => IsUsable = true);
    }

    private void OnRingFailed(string problem)
    {
        // An unmount may be the cause.
        OnReadable();
        if (IsServing)
        {
            StopServing($"io_uring failed ({problem}); mount with -o nouring");
        }
    }

    private void OnStarted()
    {
        IsUsable = !_rings!.AreOpen;
        if (_rings.AreOpen)
        {
            StartRings();
        }
        ListenForSyncs();
        MountTable.TrySetReadahead(options.MountPoint, options.Mount.ReadaheadKib);
        UnmountWatch.Start(options.MountPoint, () =>
        {
            if (IsServing)
            {
                loop.Post(EndWhenUnused);
            }
        });
    }

    private void ListenForSyncs()
    {
        try
        {
            _syncs = !_session!.ReceivesSyncFs && SyncListener.IsPossible ? new SyncListener(loop, files, warn) : null;
        }
        catch (IOException e)
        {
            warn(SyncListener.Unavailable(e));
        }
    }

    /// <summary>
    /// Stops serving once no file is open. The drive was unmounted here, but the kernel still holds it for open files,
    /// or in another namespace.
    /// </summary>
    private void EndWhenUnused()
    {
        if (IsServing && _session!.OpenFiles == 0)
        {
            StopServing("");
        }
        else if (IsServing)
        {
            loop.AddTimer(TimeSpan.FromSeconds(1), EndWhenUnused);
        }
    }

    private void OnReadable()
    {
        for (int i = 0; i < MaxRequestsPerTurn && IsServing; i++)
        {
            switch (_device!.TryRead(out ReadOnlySpan<byte> message))
            {
                case FuseReadResult.Message:
                    _session!.Receive(message);
                    break;
                case FuseReadResult.Empty:
                    return;
                case FuseReadResult.Unmounted:
                    StopServing("");
                    return;
                default:
                    // A request that races with an unmount gives the same error as an abort (fuse_dev_do_read).
                    bool isMounted = MountTable.Find(options.MountPoint) is not null;
                    StopServing(isMounted ? "the kernel aborted the connection to the drive" : "");
                    return;
            }
        }
    }

    private void StopServing(string failure)
    {
        _isServing = false;
        Failure = failure;
        _rings!.Dispose();
        loop.Post(() => loop.RemoveReader(_device!.Descriptor));
    }
}
