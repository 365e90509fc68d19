using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Sends durable requests, and records what a power failure of the replicas may undo until one succeeds. A background
/// sync follows each record within seconds. That bounds the log, keeps a later failure from being reported for files
/// that were durable long before, and tells an idle mount of a rollback once the replicas are back.
/// </summary>
/// <param name="extent">Null if the mount never requests a delegation.</param>
/// <param name="self">The credentials of background syncs.</param>
/// <param name="unsynced">Null if nothing would report a rollback.</param>
internal sealed class Syncer(RpcClient rpc, MutationQueue queue, DelegationExtent? extent, Credentials self,
    UnsyncedLog? unsynced, Action<TimeSpan, Action> after)
{
    public static readonly TimeSpan SyncDelay = TimeSpan.FromSeconds(5);

    // Separate from the mount's other work: unmounting does not wait for it.
    private readonly BackgroundWork _work = new();
    private bool _isSyncScheduled;

    public UnsyncedLog? Unsynced => unsynced;

    public void NoteUnsynced(UnsyncedKind kind, FileHandle file)
    {
        if (unsynced is not null && file != default)
        {
            unsynced.Add(kind, file);
            ScheduleSync();
        }
    }

    /// <summary>Waits until all mutations so far are durable, or known to be lost.</summary>
    public async ValueTask<Errno> SyncAsync(Credentials cred, FileHandle file)
    {
        long last = unsynced?.Last ?? 0;
        if (!queue.IsEmpty && !extent!.Covers(file))
        {
            // Another mount may have changes of the file queued, which only an Fsync recalls.
            await queue.FlushAsync();
        }
        Errno status = !queue.IsEmpty && extent!.Covers(file) && await queue.SyncAsync()
            ? Errno.Ok : await rpc.FsyncAsync(cred, file, Delivery.Durable);
        if (status == Errno.Ok)
        {
            unsynced?.MarkSynced(last);
        }
        return status;
    }

    /// <summary>A sync that neither delays later mutations nor recalls another mount's delegation.</summary>
    public async ValueTask SyncInBackgroundAsync(Credentials cred)
    {
        long last = unsynced!.Last;
        await queue.FlushAsync();
        // EIO is the timeout of a soft mount; any other status is a durable reply.
        if (await rpc.FsyncAsync(cred, FileHandle.Root, Delivery.Durable | Delivery.NoRecall) != Errno.EIO)
        {
            unsynced.MarkSynced(last);
        }
    }

    private void ScheduleSync()
    {
        if (!_isSyncScheduled && !unsynced!.IsEmpty)
        {
            _isSyncScheduled = true;
            after(SyncDelay, () => _work.Start(RunScheduledSyncAsync()));
        }
    }

    private async ValueTask RunScheduledSyncAsync()
    {
        if (!unsynced!.IsEmpty)
        {
            await SyncInBackgroundAsync(self);
        }
        _isSyncScheduled = false;
        ScheduleSync();
    }
}
