using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// The persistent state of the unreplicated server (NO-REP), which takes no checkpoints itself: an image, and unless
/// its durability is memory, a log of the requests since.
/// </summary>
internal sealed class NoRepStorage : IDisposable
{
    private readonly StateFile _file;
    private readonly BackgroundReaders _readers;
    private readonly VoteLogFile? _votes;

    /// <param name="post">Runs an action on the server's thread, from any thread.</param>
    public NoRepStorage(StorageHost host, ClusterConfig config, ILogger logger, Action<Action> post)
    {
        _file = host.OpenState(config, logger);
        Pages.UseReaders(_readers = new BackgroundReaders(host.System, post));
        try
        {
            if (!Pages.IsTrusted)
            {
                throw new ReplicaStartException(
                    $"{host.Directory}: {_file.StatusText}, and there are no other replicas to repair it from");
            }
            if (config.Durability != Durability.Memory)
            {
                _votes = host.OpenVotes(config, _file.SavedCheckpoint, logger, post);
                _votes.Adopt();
            }
            Saver = new StateSaver(host, config, _file, _votes, logger, post);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public StateSaver Saver { get; }

    public PagedState Pages => _file.State;

    /// <summary>Call every second.</summary>
    /// <param name="executed">Requests executed since the start.</param>
    public void OnSecond(long executed)
    {
        Saver.OnSecond();
        Pages.Loader!.OnSecond();
        if (!_file.IsSaving && (Saver.Idle.IsTimeToSave(executed) || Saver.Space.IsSaveDue)
            && _votes is not { MayBegin: false })
        {
            Saver.Try(() => BeginSave(executed));
        }
    }

    /// <exception cref="IOException">The save failed.</exception>
    public void SaveForStop()
    {
        Saver.AwaitSave();
        _file.Save(TakeCheckpoint(), cleanStop: true);
        // The image has all that was executed.
        _votes?.Begin();
        _votes?.KeepBoth();
        _votes?.Switch();
        _votes?.Sync(clean: true);
    }

    public void Dispose()
    {
        _readers.Dispose();
        Saver?.Abandon();
        _votes?.Dispose();
        _file.Dispose();
    }

    private void BeginSave(long executed)
    {
        Saver.Begin(TakeCheckpoint(), executed);
        if (_votes is not null)
        {
            // What the image holds need not be replayed.
            _votes.Begin();
            _votes.KeepBoth();
            Saver.RotatesLog(EndRotation);
        }
    }

    private void EndRotation(bool saved)
    {
        if (saved)
        {
            _votes!.Switch();
        }
        else
        {
            _votes!.Abandon();
        }
    }

    private SeqNum TakeCheckpoint()
    {
        SeqNum next = Pages.LastCheckpoint.Next;
        Pages.TakeCheckpoint(next);
        Pages.DiscardBefore(next);
        return next;
    }
}
