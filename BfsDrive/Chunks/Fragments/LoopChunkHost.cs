using System.Runtime.ExceptionServices;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;

namespace BfsDrive.Chunks.Fragments;

/// <summary>
/// Runs the chunk code in a real process. Worker threads start on demand. The shared thread pool is not used, because
/// this work blocks on the disk, and a mount's pool may be blocked on the kernel.
/// </summary>
/// <param name="maxThreads">The most worker threads. Further work waits in a queue.</param>
internal sealed class LoopChunkHost(EventLoop loop, UdpTransport transport, int maxThreads) : IChunkHost, IDisposable
{
    private readonly Queue<(Action Work, Action Ended)> _jobs = new();
    private readonly List<Thread> _threads = [];
    private int _idle;
    private bool _isDisposed;

    public long NowMicros => WaitSet.ClockMicros;

    public bool IsOnOneMachine => transport.IsOnOneMachine;

    public void After(long micros, Action action) => loop.AddTimer(TimeSpan.FromMicroseconds(micros), action);

    public void Send(int principal, PooledMessage message) => transport.Send(principal, message);

    public void Run(Action work, Action ended)
    {
        lock (_jobs)
        {
            _jobs.Enqueue((work, ended));
            if (_jobs.Count > _idle && _threads.Count < maxThreads && !_isDisposed)
            {
                _threads.Add(new Thread(Work) { IsBackground = true, Name = "BFS chunks" });
                _threads[^1].Start();
            }
            Monitor.Pulse(_jobs);
        }
    }

    /// <summary>Waits for the work in progress, and drops the rest.</summary>
    public void Dispose()
    {
        lock (_jobs)
        {
            _isDisposed = true;
            Monitor.PulseAll(_jobs);
        }
        _threads.ForEach(thread => thread.Join());
    }

    private void Work()
    {
        while (Take() is (var work, var ended))
        {
            try
            {
                work();
            }
            catch (Exception e)
            {
                // Rethrow on the loop's thread, whose owner reports it like any other failure there.
                ended = ExceptionDispatchInfo.Capture(e).Throw;
            }
            loop.Post(ended);
        }
    }

    private (Action Work, Action Ended)? Take()
    {
        lock (_jobs)
        {
            while (_jobs.Count == 0 && !_isDisposed)
            {
                _idle++;
                Monitor.Wait(_jobs);
                _idle--;
            }
            return _isDisposed ? null : _jobs.Dequeue();
        }
    }
}
