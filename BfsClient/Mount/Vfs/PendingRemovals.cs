using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// This mount's unlinks and renames that are in flight. Each may free a file that was not in use when it was sent, so
/// such a file is safe to open only after it has ended.
/// </summary>
internal sealed class PendingRemovals
{
    private readonly List<(FilesInUse Spared, Latch End)> _inFlight = [];

    public long Ended { get; private set; }

    public bool MayFree(FileHandle file)
    {
        foreach ((FilesInUse spared, _) in _inFlight)
        {
            if (spared.MayFree(file))
            {
                return true;
            }
        }
        return false;
    }

    public ValueTask<Errno> TrackAsync(ValueTask<Errno> removal, FilesInUse spared)
    {
        if (!removal.IsCompleted)
        {
            return AwaitAsync(removal, spared);
        }
        Ended++;
        return removal;
    }

    /// <summary>Waits for the removals now in flight that may free the file, but not for later ones.</summary>
    public async ValueTask WaitAsync(FileHandle file)
    {
        foreach ((FilesInUse spared, Latch end) in _inFlight.ToArray())
        {
            if (spared.MayFree(file))
            {
                await end.WaitAsync();
            }
        }
    }

    private async ValueTask<Errno> AwaitAsync(ValueTask<Errno> removal, FilesInUse spared)
    {
        Latch end = new();
        _inFlight.Add((spared, end));
        try
        {
            return await removal;
        }
        finally
        {
            Ended++;
            _inFlight.Remove((spared, end));
            end.Set();
        }
    }
}
