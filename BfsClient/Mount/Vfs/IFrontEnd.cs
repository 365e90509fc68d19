using BfsClient.Mount.Statistics;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Connects the drive to the operating system: FUSE on Linux, Dokan on Windows. Runs in the relay's event loop; only
/// <see cref="TryUnmount"/> is called elsewhere.
/// </summary>
internal interface IFrontEnd : IDisposable
{
    /// <summary>Programs can use the drive.</summary>
    bool IsUsable { get; }

    /// <summary>The drive is mounted, or is about to be.</summary>
    bool IsServing { get; }

    /// <summary>Why it is no longer served; empty when it was unmounted.</summary>
    string Failure { get; }

    CallCounters Counters { get; }

    /// <summary>The calls that programs wait for.</summary>
    IEnumerable<PendingCall> Pending { get; }

    /// <summary>Starts to mount, which continues in the event loop.</summary>
    /// <returns>An error message; empty on success.</returns>
    string Start();

    /// <summary>Unmounts. Waits for the event loop, so another thread has to call it.</summary>
    /// <param name="lazy">Also while programs use the drive.</param>
    bool TryUnmount(bool lazy, out string error);
}
