using System.Security.Cryptography;
using BfsCore.Platform;

namespace BfsCore.Storage;

/// <summary>The operating system's files, threads and clock.</summary>
internal sealed class SystemStorage : IStorageSystem
{
    public static readonly SystemStorage Instance = new();

    private SystemStorage()
    {
    }

    public Guid BootId
    {
        get
        {
            try
            {
                return Guid.Parse(File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim());
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or FormatException)
            {
                // Without a boot id, every start must assume a power failure.
                return Guid.NewGuid();
            }
        }
    }

    public long NowMillis => Environment.TickCount64;

    public uint NextRandom() => (uint)RandomNumberGenerator.GetInt32(int.MaxValue);

    public bool Exists(string path) => File.Exists(path);

    public IStorageFile Open(string path, OpenMode mode) => new SystemFile(path, mode);

    public ISparseFile OpenSparse(string path) => new LongFile(path);

    public IPunchableFile OpenDirect(string path) => new DirectFile(path);

    public void ReadAside(string path, long offset, Span<byte> bytes, bool caches) =>
        UncachedReads.Read(path, offset, bytes, caches);

    public bool PrepareForOverwriting(string path) => !OperatingSystem.IsLinux() || ReservedFile.Prepare(path);

    public void Rename(string from, string to) => File.Move(from, to, overwrite: true);

    public void Delete(string path) => File.Delete(path);

    public void CreateDirectory(string path) => Directory.CreateDirectory(path);

    public void SyncDirectory(string path) => DurableFile.SyncDirectory(path);

    public IBackgroundJob Start(Action work, Action<IBackgroundJob>? ended = null)
    {
        Task task = Task.Run(work);
        var job = new Job(task);
        if (ended is not null)
        {
            _ = task.ContinueWith(_ => ended(job), TaskScheduler.Default);
        }
        return job;
    }

    public void After(long millis, Action action) =>
        _ = Task.Delay(TimeSpan.FromMilliseconds(millis)).ContinueWith(_ => action(), TaskScheduler.Default);

    public IBackgroundWorker StartWorker(string name, Action round) => new Worker(name, round);

    private sealed class Job(Task task) : IBackgroundJob
    {
        public void Wait() => task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing).GetAwaiter().GetResult();

        public void ThrowIfFailed() => task.GetAwaiter().GetResult();
    }

    private sealed class Worker : IBackgroundWorker
    {
        /// <summary>
        /// An eventfd, whose waiter sleeps at once. A .NET semaphore spins first, on processors that the replicas need.
        /// </summary>
        private readonly int _woken = LinuxWaiting.NewEvent(waits: true);
        private readonly Thread _thread;
        private volatile bool _closing;

        public Worker(string name, Action round)
        {
            _thread = new Thread(() => Run(round)) { IsBackground = true, Name = name };
            _thread.Start();
        }

        public void Wake() => LinuxWaiting.Signal(_woken);

        public void Dispose()
        {
            _closing = true;
            Wake();
            _thread.Join();
            LinuxWaiting.CloseEvent(_woken);
        }

        private void Run(Action round)
        {
            for (LinuxWaiting.TakeSignal(_woken); !_closing; LinuxWaiting.TakeSignal(_woken))
            {
                round();
            }
        }
    }
}
