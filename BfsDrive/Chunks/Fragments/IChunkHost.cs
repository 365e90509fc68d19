using BfsCore.Net.Datagrams;

namespace BfsDrive.Chunks.Fragments;

/// <summary>
/// The clock, threads and network that the chunk code uses, so that the simulator can run the same code. All of that
/// code runs on the event loop's thread, except the work that it passes to <see cref="Run"/>.
/// </summary>
internal interface IChunkHost
{
    /// <summary>A monotonic clock.</summary>
    long NowMicros { get; }

    /// <summary>Whether all replicas are on this machine.</summary>
    bool IsOnOneMachine { get; }

    void After(long micros, Action action);

    /// <summary>Runs work on another thread, and then <paramref name="ended"/> on the loop's.</summary>
    void Run(Action work, Action ended);

    /// <summary>Best effort. The caller still holds the message, and must not change it any more.</summary>
    void Send(int principal, PooledMessage message);
}
