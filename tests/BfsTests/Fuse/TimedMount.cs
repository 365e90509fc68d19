using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>System calls on a mount that is put together as by a relay, in its drive's virtual time.</summary>
internal sealed class TimedMount
{
    private static readonly Caller s_root = LoopMount.Root;

    private readonly TestDrive _drive;
    private readonly DriveClient _client;
    private readonly MountStackOptions _options;
    private bool _hasEnded;

    /// <param name="delegates">False: as with <c>-o sync</c>.</param>
    /// <param name="adjust">Changes the options for its client.</param>
    public TimedMount(TestDrive drive, bool delegates, string? snapshot = null,
        int maxInodes = ClientCache.DefaultMaxInodes,
        Func<MountStackOptions, DriveClient, MountStackOptions>? adjust = null)
    {
        _drive = drive;
        DriveClient client = _client = drive.Connect();
        MountStackOptions options = new(1_000_000, Strict: false, s_root)
        {
            Lease = client,
            UsesDelegation = delegates,
            ChangeStore = Store,
            Host = "laptop",
            Snapshot = snapshot,
            MaxInodes = maxInodes,
            CarriesBulk = () => drive.CarriesBulk,
        };
        _options = adjust?.Invoke(options, client) ?? options;
        Stack = Start();
    }

    private TimedMount(TimedMount earlier, MemoryChangeStore store, ClientKey? key = null)
    {
        _drive = earlier._drive;
        _client = earlier._client;
        Store = store;
        _options = earlier._options with { ChangeStore = store, Key = key ?? earlier._options.Key };
        Stack = Start();
    }

    public TestLog Log { get; } = new();
    public MemoryChangeStore Store { get; } = new();
    public List<Conflict> Conflicts { get; } = [];
    public MountStack Stack { get; }
    public FileOperations Files => Stack.Files;
    public Mutator Mutator => Stack.Mutator;

    public static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    /// <summary>Ends a mount that is cut off, as an unmount does.</summary>
    /// <returns>How many changes it has saved.</returns>
    public int EndOffline()
    {
        Assert.True(_client.IsCutOff);
        _drive.Idle(0.05);
        _hasEnded = true;
        _client.Abandon();
        return Stack.SaveUndelivered();
    }

    /// <summary>Delivers everything, and ends.</summary>
    public void Unmount()
    {
        _drive.Wait(CloseAsync());
        _drive.Idle(0.05);
        _hasEnded = true;

        async ValueTask<Errno> CloseAsync()
        {
            await Stack.CloseAsync();
            return await Files.WriteBackAsync();
        }
    }

    /// <summary>The next mount of its client.</summary>
    /// <param name="key">Null keeps the client's key.</param>
    public TimedMount MountAgain(ClientKey? key = null) => new(this, Store, key);

    /// <summary>A mount with its key on another machine.</summary>
    public TimedMount MountElsewhere() => new(this, new MemoryChangeStore());

    /// <summary>Starts another mount of its client, which dies after so many requests and results.</summary>
    /// <returns>Whether it was still starting.</returns>
    public bool KillNextMount(int steps)
    {
        _client.IsCutOff = true;
        Task start = new MountStack(_client, _options, _drive.NowMicros, After, Log.Add).StartAsync().AsTask();
        for (int i = 0; i < steps && !start.IsCompleted; i++)
        {
            _client.Advance(new BfsSim.SimRandom(1));
            _drive.Idle(0.02);
        }
        _client.Abandon();
        return !start.IsCompleted;
    }

    public TestKernel NewKernel() => new(Files, () => _drive.Idle(0.05), mounted: Stack.Mounted);

    /// <summary>Works until it has the delegation, if it asks for that.</summary>
    public void WarmUp()
    {
        Find("missing");
        for (int i = 0; i < 8; i++)
        {
            Files.Release(Create($"warm{i}"));
        }
    }

    public FileHandle Mkdir(string name) =>
        Succeeded(Files.MkdirAsync(s_root, FileHandle.Root, Bytes(name), 0x1ed)).Handle;

    public OpenFile Create(string name, FileHandle? directory = null)
    {
        Find(name, directory);
        return Succeeded(Files.CreateAsync(s_root, directory ?? FileHandle.Root, Bytes(name), 0x1a4,
            OpenMode.ReadWrite | OpenMode.WithContent));
    }

    public Outcome<FileAttributes> Find(string name, FileHandle? directory = null) =>
        _drive.Wait(Files.LookupAsync(s_root, directory ?? FileHandle.Root, Bytes(name)));

    public OpenFile Open(FileHandle file, OpenMode mode = OpenMode.ReadWrite) =>
        Succeeded(Files.OpenAsync(s_root, file, mode));

    public FileAttributes Stat(FileHandle file) => Succeeded(Files.GetAttrAsync(s_root, file));

    /// <summary>The replicas have executed it afterwards, whatever came of it.</summary>
    public Errno Write(OpenFile file, ulong offset, string text)
    {
        Errno status = _drive.Wait(Files.WriteAsync(file, offset, Bytes(text), keepSetId: false));
        _drive.Idle(0.15);
        return status;
    }

    public string Read(OpenFile file)
    {
        byte[] data = new byte[100];
        return Encoding.UTF8.GetString(data, 0, Succeeded(Files.ReadAsync(file, 0, data, call: null)));
    }

    public Errno Fsync(OpenFile file) => _drive.Wait(Files.FsyncAsync(file));

    public Errno FsyncDirectory(FileHandle directory) => Fsync(Files.OpenDirectory(s_root, directory));

    /// <summary>Closes one descriptor of the open file.</summary>
    public Errno Flush(OpenFile file) => _drive.Wait(Files.FlushAsync(file));

    public Errno Lock(OpenFile file, LockKind kind = LockKind.Exclusive) => _drive.Wait(Files.SetLockAsync(file,
        new FileLock(kind, OfWhole: true, Owner: 7, First: 0, Last: ulong.MaxValue), waits: false, call: null));

    private MountStack Start()
    {
        MountStack stack = new(_client, _options, _drive.NowMicros, After, Log.Add);
        EventPump.Drain(stack.Conflicts, Conflicts.Add);
        Assert.Equal(Errno.Ok, _drive.Wait(stack.StartAsync()));
        return stack;
    }

    private void After(TimeSpan time, Action action) => _drive.Timers.After(time, () =>
    {
        if (!_hasEnded)
        {
            action();
        }
    });

    private T Succeeded<T>(ValueTask<Outcome<T>> call)
    {
        Outcome<T> outcome = _drive.Wait(call);
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }
}
