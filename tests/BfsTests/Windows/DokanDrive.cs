using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Dokan;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsDrive.Protocol;
using BfsTests.Fuse;
using static BfsTests.Windows.DokanDriver;

namespace BfsTests.Windows;

/// <summary>
/// The real file service, mounted through DokanNet on what stands in for Dokan's driver; and a mount of Linux beside
/// it.
/// </summary>
#pragma warning disable CA1416 // DokanNet says that it is for Windows; what it needs of it is here.
internal sealed class DokanDrive : IDisposable
{
    public const uint Serial = 0xB0F5;

    private readonly TestDrive _drive = new() { FollowsWallClock = true };
    private readonly LoopMount _here;
    private readonly DokanFrontEnd _front;
    private readonly Thread _thread;
    private volatile bool _ends;

    /// <param name="patience">How long a call waits before it asks the driver for more time.</param>
    /// <param name="sleepBeat">Three times as long without an event is taken for sleep.</param>
    public DokanDrive(TimeSpan? patience = null, TimeSpan? sleepBeat = null)
    {
        Load();
        _here = new LoopMount(drive: _drive) { HasRealTimers = true };
        Assert.Equal(Errno.Ok, _here.Wait(_here.Stack.StartAsync()));
        var owner = new AttributeChange(SetAttrMask.Mode, 0x3FF, 0, 0, 0, 0, 0);
        Assert.Equal(Errno.Ok, _here.Wait(_here.Files.SetAttrAsync(LoopMount.Root, FileHandle.Root, owner)).Error);
        var files = new WindowsFileSystem(_here.Files, new Caller(WindowsDrive.User, WindowsDrive.User),
            () => _here.NowMicros)
        {
            Lost = (name, error) => Lost.Add($"{name}: {error}"),
        };
        var security = new SecurityText(WindowsDrive.User, "S-1-5-21-1-2-3-1001");
        _front = new DokanFrontEnd(_here.Loop, files, "B:\\", isReadOnly: false, front =>
            new DokanOperations(_here.Loop, files, new Volume("Übung", Serial), security, _ => true)
            {
                WhenMounted = front.OnMounted,
                WhenUnmounted = front.OnUnmounted,
                Calls = front.Calls,
                Failures = new FailureLog(Warnings.Add),
                Patience = patience ?? TimeSpan.FromSeconds(2),
            }, sleepBeat)
        {
            Warn = Warnings.Add,
        };
        Assert.Equal("", _front.Start());
        while (!_front.IsUsable && _front.IsServing)
        {
            _here.Loop.RunOnce();
        }
        Assert.Equal("", _front.Failure);
        _thread = new Thread(() =>
        {
            while (!_ends)
            {
                _here.Loop.RunOnce();
            }
        });
        _thread.Start();
    }

    /// <summary>Errors that no program could be given.</summary>
    public List<string> Lost { get; } = [];

    public List<string> Warnings { get; } = [];

    public DokanCalls Calls => _front.Calls;

    public bool IsServing => _front.IsServing;

    public bool IsUsable => _front.IsUsable;

    public TestInvoker Invoker => _here.Invoker;

    /// <summary>The mount of a second machine, which runs on the caller's thread.</summary>
    public LoopMount MountElsewhere() => new(drive: _drive, client: 1, attributeMicros: 0);

    public void TakeSnapshot(string name) => _drive.TakeSnapshot(name);

    /// <summary>Runs something on the loop's thread.</summary>
    public void OnLoop(Action action)
    {
        var done = new TaskCompletionSource();
        _here.Loop.Post(() =>
        {
            action();
            done.SetResult();
        });
        done.Task.Wait();
    }

    /// <summary>What root does with a name in the root directory, past Windows.</summary>
    public void AsRoot<T>(string name, Func<FileOperations, FileHandle, ValueTask<T>> call)
    {
        Task done = null!;
        OnLoop(() => done = CallAsync());
        done.Wait();

        async Task CallAsync() => await call(_here.Files, (await _here.Files.LookupAsync(LoopMount.Root,
            FileHandle.Root, Encoding.UTF8.GetBytes(name))).Value.Handle);
    }

    /// <summary>Gives what has a name in the root directory to root.</summary>
    public void GiveAway(string name, uint mode) => AsRoot(name, (files, file) => files.SetAttrAsync(
        LoopMount.Root, file,
        new AttributeChange(SetAttrMask.Uid | SetAttrMask.Gid | SetAttrMask.Mode, mode, 0, 0, 0, 0, 0)));

    /// <summary>The replicas answer what was asked while they were held.</summary>
    public void Answer(bool holdAgain = false) => OnLoop(() =>
    {
        Invoker.Held = holdAgain;
        Invoker.ExecuteAll();
    });

    /// <summary>As a relay ends, whatever is in progress.</summary>
    public void EndRelay()
    {
        if (_thread.IsAlive)
        {
            OnLoop(() => _ends = true);
            _thread.Join();
        }
        _front.Dispose();
    }

    /// <summary>Opens a file, does something with it and closes it; the last status counts.</summary>
    public static NtStatus Use(string path, uint access, Disposition disposition, Func<nint, NtStatus> use,
        uint options = 0)
    {
        NtStatus status = Create(path, access, disposition, out nint handle, options: options);
        if (status != NtStatus.Success)
        {
            return status;
        }
        status = use(handle);
        Close(handle);
        return status;
    }

    public static void Save(string path, string text) => Assert.Equal(NtStatus.Success,
        Use(path, Read | Write, Disposition.OverwriteIf, h => WriteFile(h, 0, Encoding.UTF8.GetBytes(text))));

    public static string Text(string path)
    {
        byte[] data = new byte[1 << 16];
        int length = 0;
        NtStatus status = Use(path, Read, Disposition.Open, h => ReadFile(h, 0, data, out length));
        return status is NtStatus.Success or EndOfFile ? Encoding.UTF8.GetString(data, 0, length) : status.ToString();
    }

    public static string[] Names(string path, string pattern = "*")
    {
        Entry[] found = [];
        Assert.Equal(NtStatus.Success,
            Use(path, Read, Disposition.Open, h => Find(h, pattern, out found), DirectoryFile));
        return [.. found.Select(f => f.Name).Order(StringComparer.Ordinal)];
    }

    public void Dispose()
    {
        if (_thread.IsAlive)
        {
            Answer();
            Assert.True(_front.TryUnmount(lazy: false, out string error), error);
            SpinWait.SpinUntil(() => !_front.IsServing);
        }
        EndRelay();
        _here.Dispose();
        _drive.Dispose();
        Assert.Empty(Lost);
        Assert.Equal("", Complaints);
    }
}
