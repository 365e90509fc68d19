using BfsClient.Async;
using BfsCore.FileProtocol;

namespace BfsClient.Vfs;

/// <summary>
/// This mount's unlinks and renames that are in flight. Each spares only the files that were in use when it was sent,
/// so a file that comes into use later is safe only once they have ended.
/// </summary>
internal sealed class PendingRemovals
{
    private readonly List<Latch> _inFlight = [];

    public bool IsEmpty => _inFlight.Count == 0;

    /// <summary>How many have ended.</summary>
    public long Ended { get; private set; }

    public ValueTask<Errno> TrackAsync(ValueTask<Errno> removal)
    {
        if (!removal.IsCompleted)
        {
            return AwaitAsync(removal);
        }
        Ended++;
        return removal;
    }

    /// <summary>Waits for those in flight now, not for later ones.</summary>
    public async ValueTask WaitAsync()
    {
        foreach (Latch end in _inFlight.ToArray())
        {
            await end.WaitAsync();
        }
    }

    private async ValueTask<Errno> AwaitAsync(ValueTask<Errno> removal)
    {
        Latch end = new();
        _inFlight.Add(end);
        try
        {
            return await removal;
        }
        finally
        {
            Ended++;
            _inFlight.Remove(end);
            end.Set();
        }
    }
}
