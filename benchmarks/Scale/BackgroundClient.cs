using System.Buffers.Binary;
using System.Diagnostics;
using Microsoft.Win32.SafeHandles;

namespace BfsBench;

/// <summary>A program that repeats an operation on its own thread, beside what is measured.</summary>
internal sealed class BackgroundClient : IDisposable
{
    private const int BlockBytes = 4096;
    private const int CallBytes = 1 << 20;

    private readonly Task _run;
    private volatile bool _isStopping;
    private long _done;

    private BackgroundClient(Action<BackgroundClient> run) =>
        _run = Task.Factory.StartNew(() => run(this), TaskCreationOptions.LongRunning);

    /// <summary>The operations so far.</summary>
    public long Done => Volatile.Read(ref _done);

    /// <summary>Overwrites 4 KB and syncs it, as fast as it can.</summary>
    public static BackgroundClient SmallWrites(string root) => new(client =>
    {
        using SafeFileHandle file = DriveData.Open(Path.Combine(root, "small"), Posix.WriteOnly | Posix.Create);
        byte[] block = new byte[BlockBytes];
        client.Repeat(done =>
        {
            BinaryPrimitives.WriteInt64LittleEndian(block, done + 1);
            RandomAccess.Write(file, block, 0);
            Posix.Sync((int)file.DangerousGetHandle());
        });
    });

    /// <summary>Overwrites the large files in a circle, 1 MiB at a time, at no more than a rate.</summary>
    public static BackgroundClient LargeWrites(string root, DriveData data, double bytesPerSecond) => new(client =>
        data.WithFiles(root, Posix.WriteOnly, files =>
        {
            byte[] buffer = new byte[CallBytes];
            Random.Shared.NextBytes(buffer);
            var watch = Stopwatch.StartNew();
            client.Repeat(done =>
            {
                for (int at = 0; at < CallBytes; at += BlockBytes)
                {
                    BinaryPrimitives.WriteInt64LittleEndian(buffer.AsSpan(at), (done * CallBytes) + at);
                }
                (int file, long offset) = data.Locate(done % data.Megabytes * CallBytes);
                RandomAccess.Write(files[file], buffer, offset);
                double due = (done + 1) * CallBytes / bytesPerSecond;
                Thread.Sleep(TimeSpan.FromSeconds(Math.Max(0, due - watch.Elapsed.TotalSeconds)));
            });
        }));

    /// <summary>Its operations per second while some work runs.</summary>
    public double RateDuring(Action work)
    {
        long before = Done;
        double seconds = TreeWorkloads.Time(work);
        return (Done - before) / seconds;
    }

    /// <summary>Its operations per second over an interval, after a warm-up.</summary>
    public double SteadyRate(TimeSpan interval)
    {
        Watchdog.Until("a client's first operation", () => Done > 0 || _run.IsCompleted, () => Done);
        Thread.Sleep(interval / 2);
        double rate = RateDuring(() => Thread.Sleep(interval));
        ThrowIfFailed();
        return rate > 0 ? rate : throw new BenchException($"a client did nothing for {interval.TotalSeconds} s");
    }

    /// <summary>Waits for its last operation, and reports a failure.</summary>
    public void Stop()
    {
        _isStopping = true;
        Watchdog.Until("a client's last operation", () => _run.IsCompleted, () => Done);
        ThrowIfFailed();
    }

    public void Dispose() => _isStopping = true;

    private void ThrowIfFailed()
    {
        if (_run.IsFaulted)
        {
            _run.GetAwaiter().GetResult();
        }
    }

    private void Repeat(Action<long> operation)
    {
        while (!_isStopping)
        {
            operation(Done);
            Interlocked.Increment(ref _done);
        }
    }
}
