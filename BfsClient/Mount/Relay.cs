using BfsClient.Mount.Async;
using BfsClient.Mount.Dokan;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Net.Calls;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsClient.Mount;

/// <summary>The outcome of mounting or serving: an error message, or empty on success.</summary>
internal readonly record struct MountResult(string Error)
{
    public bool Succeeded => Error.Length == 0;

    /// <summary>The drive was unmounted as asked, and the error reports changes that it had lost.</summary>
    internal bool IsLoss { get; init; }
}

/// <summary>
/// One mounted drive: everything runs on the thread that calls <see cref="Mount"/> and then <see cref="Run"/>, in the
/// event loop that also drives the cluster client behind the invoker. That thread, and this process, must never use the
/// drive themselves.
/// </summary>
internal sealed class Relay : IDisposable
{
    /// <summary>An unmount saves its changes for the next mount once the replicas are silent for this long.</summary>
    private static readonly TimeSpan s_maxSilence = TimeSpan.FromSeconds(5);

    private readonly EventLoop _loop;
    private readonly RelayOptions _options;
    private readonly MountStack _stack;
    private readonly ClusterInvoker? _cluster;
    private IFrontEnd? _front;

    public Relay(IRpcInvoker invoker, EventLoop loop, RelayOptions options)
    {
        (_loop, _options) = (loop, options);
        Caller self = OperatingSystem.IsLinux()
            ? new Caller(Native.EffectiveUser(), Native.EffectiveGroup())
            : new Caller(options.Mount.Uid ?? 0, options.Mount.Gid ?? 0);
        if (options.Users.Count > 0 && !options.Users.Contains(self.Uid))
        {
            // For example, root mounts the drive for a user.
            self = new Caller(options.Users[0], self.Gid);
        }
        ClusterInvoker? cluster = _cluster = invoker as ClusterInvoker;
        MountStackOptions files = MountStackOptions.For(options.Mount, self, invoker as ICacheLease) with
        {
            Rights = options.Rights,
            Key = options.Key,
            Pins = options.Pins,
            SilenceSeconds = options.SilenceSeconds,
            ChangeStore = options.ChangeStore,
            RoundTripMicros = () => cluster?.RoundTripMicros ?? 0,
            CarriesBulk = () => cluster?.CarriesBulk == true,
            Chunks = cluster?.Chunks,
        };
        _stack = new MountStack(invoker, files, () => loop.Now.MonotonicMicros, loop.AddTimer,
            line => Warn?.Invoke(line));
        EventPump.Drain(_stack.Conflicts, conflict => NoteConflict?.Invoke(conflict.ToString()));
        if (cluster is not null)
        {
            EventPump.Drain(cluster.Supersessions, counter =>
            {
                KeyCounter?.SkipPast(counter);
                Warn?.Invoke($"calls on {options.MountPoint} fail with EIO: {cluster.Failure}");
            });
        }
    }

    /// <summary>Skips the values that another machine has used with this client's key.</summary>
    internal FileCounter? KeyCounter { get; init; }

    /// <summary>Takes log lines about failures that no program is told of.</summary>
    public Action<string>? Warn { get; init; }

    /// <summary>Takes a line for each conflict, besides the log.</summary>
    internal Action<string>? NoteConflict { get; init; }

    /// <summary>Takes log lines that need no action.</summary>
    public Action<string>? Inform { get; init; }

    /// <summary>
    /// Waits for the replicas' first reply and mounts. Returns when the drive is usable, or with an error.
    /// </summary>
    public MountResult Mount()
    {
        if (Connect() is { Succeeded: false } failure)
        {
            return failure;
        }
        if (OperatingSystem.IsWindows())
        {
            Outcome<Caller> user = FindUser();
            if (user.Failed)
            {
                return new MountResult(
                    "the drive refuses this client's user: name one that it may act as, with -o uid=N,gid=N");
            }
            _front = DokanFrontEnd.Over(_loop, _stack.Files, _stack.Mounted, user.Value, _options, Warn ?? (_ => { }));
        }
        else
        {
            _front = OperatingSystem.IsLinux()
                ? new FuseFrontEnd(_loop, _stack.Files, _stack.Mounted, _options, Warn ?? (_ => { }),
                    Inform ?? (_ => { }))
                : throw new PlatformNotSupportedException("drives are mounted on Linux and Windows");
        }
        string error = _front.Start();
        RunWhile(() => error.Length == 0 && _front is { IsServing: true, IsUsable: false });
        if (error.Length > 0 || _front.IsUsable)
        {
            return new MountResult(error);
        }
        return new(_front.Failure.Length > 0 ? _front.Failure : "the drive was unmounted before it could be used");
    }

    /// <summary>The first step of <see cref="Mount"/>: begins a session, and sends the saved changes.</summary>
    internal MountResult Connect()
    {
        // Awaiters must resume on this thread, inside the event that completes their operation.
        SynchronizationContext.SetSynchronizationContext(null);
        MountResult result = new(StartSession());
        // Save what is left: some of an earlier mount's saved changes may have been delivered by now.
        return result.Succeeded ? result : SaveChanges(result);
    }

    /// <summary>For a drive of a cluster, between <see cref="Mount"/> and <see cref="Run"/>.</summary>
    internal RelayMonitor CreateMonitor(SessionTicket ticket, AccusationLog accusations) =>
        new(_loop, _cluster!, _stack, _front!, _options.MountPoint, _options.Mount.Snapshot, ticket,
            new WaitLog(_options.MountPoint, line => Warn?.Invoke(line), line => Inform?.Invoke(line)), accusations);

    /// <summary>Serves the drive until it is unmounted, and the last changes are durable or saved.</summary>
    public MountResult Run()
    {
        try
        {
            RunWhile(() => _front!.IsServing);
            return SaveChanges(_cluster?.Failure is { } failure ? new MountResult(failure) : Drain());
        }
        catch (UntrustedStateException e)
        {
            Warn?.Invoke($"internal error, please report it: {e.InnerException}");
            return new MountResult("its relay has ended after an internal error, and the last changes may be lost: see "
                + "its log, and unmount and mount again");
        }
    }

    private void RunWhile(Func<bool> condition)
    {
        while (condition())
        {
            _loop.RunOnce();
        }
    }

    /// <summary>Like <see cref="RunWhile"/>, but only until the replicas have been silent for so long.</summary>
    private void RunWhileAnswered(Func<bool> condition, TimeSpan maxSilence)
    {
        long answers;
        do
        {
            answers = _cluster?.Completions ?? 0;
            bool hasPassed = false;
            _loop.AddTimer(maxSilence, () => hasPassed = true);
            RunWhile(() => condition() && !hasPassed && answers == (_cluster?.Completions ?? 0));
        }
        while (condition() && answers != (_cluster?.Completions ?? 0));
    }

    private MountResult Drain()
    {
        // No close or fsync can report the writes that fail from now on.
        long failedWrites = _stack.FailedWrites;
        bool late = false;
        _loop.AddTimer(TimeSpan.FromMilliseconds(_options.DrainMillis), () => late = true);
        // Wait for dirty data first, because it cannot be saved. That of open files may still be delayed to coalesce.
        RunWhile(() => _stack.DirtyBytes > 0 && !late);
        Task closing = CloseAsync();
        RunWhileAnswered(() => (!closing.IsCompleted || _stack.BackgroundOperations > 0) && !late, s_maxSilence);
        if (_stack.DirtyBytes > 0)
        {
            return new MountResult($"the replicas did not confirm the last {_stack.DirtyBytes} bytes written");
        }
        return _stack.FailedWrites == failedWrites ? new MountResult(_front!.Failure)
            : new MountResult("the replicas refused the last data of files that were still open")
            {
                IsLoss = _front!.Failure.Length == 0,
            };
    }

    /// <summary>
    /// Returns the delegation and makes all changes durable, since the machines may be switched off after an unmount.
    /// </summary>
    private async Task CloseAsync()
    {
        await _stack.CloseAsync();
        _ = await _stack.Files.WriteBackAsync();
    }

    /// <param name="result">Returned unchanged, unless changes can be neither delivered nor saved.</param>
    private MountResult SaveChanges(MountResult result)
    {
        try
        {
            if (_stack.SaveUndelivered() is > 0 and var saved)
            {
                Warn?.Invoke($"saved {saved} changes that the replicas have not confirmed; the next mount sends them");
            }
            return result;
        }
        catch (IOException e)
        {
            string error = $"the replicas did not confirm the last changes, and they cannot be saved: {e.Message}";
            return new MountResult(error) { IsLoss = true };
        }
    }

    /// <summary>
    /// Unmounts from any thread, without waiting; <see cref="Run"/> returns when the kernel has disconnected.
    /// </summary>
    /// <param name="done">Called on another thread with the outcome.</param>
    public void RequestUnmount(bool lazy, Action<MountResult>? done = null)
    {
        // On a thread of its own: unmounting waits for the relay to answer.
        Thread thread = new(() =>
        {
            bool ok = _front!.TryUnmount(lazy, out string error);
            done?.Invoke(new MountResult(ok ? "" : error));
        })
        {
            IsBackground = true,
        };
        thread.Start();
    }

    /// <summary>Sends a command's operations, from any thread.</summary>
    /// <param name="late">Cancels the operations that have not been sent yet.</param>
    internal Task<RawReply[]> InvokeAsync(byte[][] operations, CancellationToken late) =>
        PostCall(call => Task.WhenAll(operations.Select(one => _stack.Snapshots.InvokeAsync(one, call))), late);

    private Task<T> PostCall<T>(Func<CallToken, Task<T>> start, CancellationToken late)
    {
        var started = new TaskCompletionSource<Task<T>>();
        var call = new CallToken();
        late.Register(() => call.Interrupted = true);
        _loop.Post(() => started.SetResult(start(call)));
        return started.Task.Unwrap();
    }

    /// <summary>Closes the device; pending calls on the drive get ENOTCONN.</summary>
    public void Dispose()
    {
        _front?.Dispose();
        _front = null;
    }

    /// <summary>
    /// The drive's user for everybody on a Windows machine: the one that the options name, or the drive's owner.
    /// </summary>
    private Outcome<Caller> FindUser()
    {
        ValueTask<Outcome<FileAttributes>> asking =
            _stack.Files.GetAttrAsync(new Caller(_options.Mount.Uid ?? 0, 0), _stack.Root);
        while (!asking.IsCompleted)
        {
            _loop.RunOnce();
        }
        Outcome<FileAttributes> root = asking.Result;
        return root.Failed ? root.Error
            : new Caller(_options.Mount.Uid ?? root.Value.Uid, _options.Mount.Gid ?? root.Value.Gid);
    }

    private string MountedPath =>
        $"/{_options.Rights?.Subdirectory}/{_options.Mount.Subdirectory}".Replace("//", "/", StringComparison.Ordinal)
            .TrimEnd('/');

    private string StartSession()
    {
        Errno? status = null;
        NoteStatus(_stack.StartAsync());
        RunWhileAnswered(() => status is null, TimeSpan.FromMilliseconds(_options.ConnectMillis));
        return _cluster?.Failure ?? status switch
        {
            Errno.Ok => "",
            null => $"the replicas did not answer within {_options.ConnectMillis / 1000} s. Check that they run, and "
                + "have this machine's release (bfs status)",
            Errno.ENOENT when _options.Mount.Snapshot is { } name =>
                $"the drive has no snapshot named '{name}'; bfs snapshot list shows those that it has",
            Errno.EAGAIN => "the replicas have not taken all changes that an earlier mount saved; mount again",
            Errno.ENOTDIR => $"the drive has no directory {MountedPath}; make it first. Symbolic links do not count",
            Errno.ENOKEY => $"{MountedPath} is below an encrypted directory, for which this client has no grant",
            Errno.EXDEV => $"an encrypted directory at or above /{MountedPath.TrimStart('/')} was replaced, or has "
                + "lost a key. If that is intended, run \"bfs encryption accept\" with its path",
            Errno.EPERM => $"you may not search the directories above {MountedPath} on the drive",
            Errno.EACCES => "the replicas refuse this client: it was revoked, or its key is another one's (bfs client "
                + "list, on the administrator's machine)",
            _ => $"the replicas refused the first operation: {status}",
        };

        async void NoteStatus(ValueTask<Errno> pending) => status = await pending;
    }
}
