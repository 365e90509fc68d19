using System.Security.Principal;
using BfsClient.Mount.Async;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsCore.Hosting;
using BfsDrive.Protocol;
using DokanNet;
using DokanNet.Logging;

namespace BfsClient.Mount.Dokan;

/// <summary>The drive as a file system of Windows, through Dokan's driver.</summary>
/// <param name="mountPoint">"B:\" or an empty directory of an NTFS volume.</param>
/// <param name="sleepBeat">For tests: see <see cref="SleepWatch"/>.</param>
[SupportedOSPlatform("windows")]
internal sealed class DokanFrontEnd(EventLoop loop, WindowsFileSystem files, string mountPoint, bool isReadOnly,
    Func<DokanFrontEnd, DokanOperations> operations, TimeSpan? sleepBeat = null) : IFrontEnd
{
    private const string WhereToGetIt =
        "install Dokany 2 (Dokan_x64.msi of https://github.com/dokan-dev/dokany/releases), "
        + "restart Windows if it asks for it, and mount again";

    private const int MaxLabel = 32;

    /// <summary>"B:\"</summary>
    private const int LetterLength = 3;

    /// <summary>An error names at most this many open files.</summary>
    private const int MaxNamed = 5;

    /// <summary>The time that Windows needs to release a drive letter.</summary>
    private static readonly TimeSpan s_beforeAnotherMount = TimeSpan.FromSeconds(1);

    private readonly SleepWatch _sleep = new(loop, sleepBeat ?? TimeSpan.FromSeconds(5));
    private DokanNet.Dokan? _library;
    private volatile DokanInstance? _instance;
    private volatile RawArguments? _rawArguments;
    private DokanOperations? _calls;
    private volatile string _mountedOn = "";
    private volatile bool _isToEnd;
    private bool _isMounting;

    public bool IsUsable { get; private set; }

    public bool IsServing { get; private set; }

    public string Failure { get; private set; } = "";

    /// <summary>Outlasts a mount that is repeated after sleep.</summary>
    public DokanCalls Calls { get; } = new();

    public CallCounters Counters => Calls.Counters;

    public IEnumerable<PendingCall> Pending => Calls.Pending;

    /// <summary>Receives messages for the operator.</summary>
    public Action<string>? Warn { get; init; }

    /// <summary>The front end of a relay.</summary>
    /// <param name="root">The directory to mount.</param>
    /// <param name="user">The credentials of all users of this machine.</param>
    /// <param name="warn">Receives errors that cannot be returned to programs.</param>
    public static DokanFrontEnd Over(EventLoop loop, FileOperations operations, MountRoot root, Caller user,
        RelayOptions options, Action<string> warn)
    {
        user = EffectiveUser.Of(user, options.Rights);
        using var identity = WindowsIdentity.GetCurrent();
        SecurityIdentifier owner = identity.User!;
        var requestors = new Requestors(owner);
        var files = new WindowsFileSystem(operations, user, () => loop.Now.MonotonicMicros, root)
        {
            Lost = (name, error) => warn($"{name}: what was done last did not reach the replicas: {error}"),
            // The library has one thread per processor, within these bounds.
            MaxLockWaiters = Math.Clamp(Environment.ProcessorCount, 2, 16) - 1,
        };
        string label = options.Mount.Source[..Math.Min(options.Mount.Source.Length, MaxLabel)];
        // A snapshot needs its own serial number: programs take an equal serial number and index for the same file.
        uint serial = root.Handle.IsOfSnapshot() ? options.VolumeSerial ^ root.Handle.Generation : options.VolumeSerial;
        return new DokanFrontEnd(loop, files, options.MountPoint, options.Mount.ReadOnly, front =>
            new DokanOperations(loop, files, new Volume(label, serial),
                new SecurityText(user.Uid, Descriptors.TextOf(owner)),
                info => options.Mount.AllowOther || requestors.MayUse(info))
            {
                WhenMounted = front.OnMounted,
                WhenUnmounted = front.OnUnmounted,
                Calls = front.Calls,
                Failures = new FailureLog(warn),
            })
        {
            Warn = warn,
        };
    }

    public string Start()
    {
        if (mountPoint.Length == LetterLength
            && DriveInfo.GetDrives().Any(d => d.Name.Equals(mountPoint, StringComparison.OrdinalIgnoreCase)))
        {
            return $"{mountPoint} is in use: choose another letter";
        }
        try
        {
            _library = new DokanNet.Dokan(new NullLogger());
        }
        catch (Exception e) when (e is TypeLoadException or BadImageFormatException)
        {
            // There is no dokan2.dll, or not the one that this program was made for.
            return $"Dokan's library is not here: {WhereToGetIt}";
        }
        IsServing = true;
        BeginToMount();
        return "";
    }

    /// <summary>Dokan has mounted the drive, possibly not at the requested mount point.</summary>
    public void OnMounted(string where) => _mountedOn = where;

    public void OnUnmounted() => loop.Post(() =>
    {
        if (_isToEnd || !_sleep.HasJustWoken)
        {
            End("");
        }
        else if (!_isMounting)
        {
            // Open handles are lost, but remounting gives programs the drive back.
            IsUsable = false;
            Warn?.Invoke($"Windows gave {mountPoint} up while the machine slept; it is mounted again");
            files.CloseAll();
            BeginToMount();
        }
    });

    public bool TryUnmount(bool lazy, out string error)
    {
        string[] used = lazy ? [] : FilesInUse();
        if (used.Length > 0)
        {
            string names = string.Join(", ", used.Take(MaxNamed)) + (used.Length > MaxNamed ? ", ..." : "");
            error = $"{mountPoint} is in use: close {names}, or unmount with --lazy";
            return false;
        }
        _isToEnd = true;
        _instance?.Dispose();
        error = "";
        return true;
    }

    public void Dispose()
    {
        _isToEnd = true;
        _calls?.Abandon();
        _instance?.Dispose();
        GC.KeepAlive(_rawArguments);
        _library?.Dispose();
        _library = null;
    }

    private void BeginToMount()
    {
        _isMounting = true;
        DokanOperations calls = _calls = operations(this);
        // Mount on another thread, because Windows calls the drive during the mount, and this thread must answer.
        new Thread(() => Mount(calls)) { IsBackground = true }.Start();
    }

    private void Mount(DokanOperations calls)
    {
        string problem;
        try
        {
            if (_instance is not null)
            {
                _instance.Dispose();
                Thread.Sleep(s_beforeAnotherMount);
            }
            DokanInstance instance = new DokanInstanceBuilder(_library!).ConfigureOptions(o =>
            {
                o.MountPoint = mountPoint;
                // The library fetches requests with one thread per processor, and each may wait for the replicas. A
                // request that stays in the driver meanwhile cannot extend its timeout, so we set the longest timeout.
                // With batching, the first free thread fetches all requests, and starts a thread for each.
                o.Options = DokanOptions.MountManager | DokanOptions.AllowIpcBatching | DokanOptions.UserModeLock
                    | (isReadOnly ? DokanOptions.WriteProtection : 0);
                o.TimeOut = TimeSpan.FromMilliseconds(DokanOperations.TimeoutMillis);
            }).Build(calls);
            _rawArguments = new RawArguments(instance);
            _instance = instance;
            if (_isToEnd)
            {
                // Somebody unmounted the drive while it was being mounted again.
                _instance.Dispose();
            }
            // The mount manager gives another letter when this one is taken.
            bool isThere =
                _mountedOn.TrimEnd('\\').Equals(mountPoint.TrimEnd('\\'), StringComparison.OrdinalIgnoreCase);
            problem = isThere ? "" : $"{mountPoint} is in use by another drive";
        }
        catch (DokanException e)
        {
            problem = e.ErrorStatus switch
            {
                DokanStatus.DriverInstallError or DokanStatus.StartError or DokanStatus.VersionError =>
                    $"Dokan's driver does not run: {WhereToGetIt}",
                DokanStatus.DriveLetterError or DokanStatus.MountPointError =>
                    $"{mountPoint} cannot be a mount point: choose a free drive letter, or an empty NTFS directory",
                DokanStatus.MountError => $"{mountPoint} is in use, or cannot be assigned",
                _ => $"Dokan cannot mount the drive: {e.Message}",
            };
        }
        loop.Post(() =>
        {
            _isMounting = false;
            IsUsable = problem.Length == 0;
            if (problem.Length > 0)
            {
                End(problem);
            }
        });
    }

    private void End(string failure)
    {
        if (IsServing)
        {
            Failure = failure;
        }
        IsServing = false;
    }

    private string[] FilesInUse()
    {
        var used = new TaskCompletionSource<string[]>();
        loop.Post(() => used.SetResult([.. files.FilesInUse.Distinct()]));
        return used.Task.Result;
    }
}
