using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Makes the queue's mutations durable: for a sync, and in the background soon after they have executed. That bounds
/// the kept changes, and tells an idle mount of a power failure once the replicas are back.
/// </summary>
internal sealed class Syncer
{
    private static readonly TimeSpan s_syncDelay = TimeSpan.FromSeconds(1);

    /// <summary>Once this many bytes are kept, they are synced without delay.</summary>
    private const int SyncBytes = 8 << 20;

    private readonly RpcClient _rpc;
    private readonly MutationQueue _queue;
    private readonly KeptChanges _kept;
    private readonly DelegationExtent? _extent;
    private readonly byte[] _countChanges;
    private readonly byte[] _body = new byte[sizeof(uint)];
    private readonly Action<TimeSpan, Action> _after;

    // Separate from the mount's other work: unmounting does not wait for it.
    private readonly BackgroundWork _work = new();
    private bool _isScheduled;
    private bool _isSyncing;

    /// <param name="extent">Null if the mount never requests a delegation.</param>
    /// <param name="self">The credentials of background syncs.</param>
    public Syncer(RpcClient rpc, MutationQueue queue, KeptChanges kept, DelegationExtent? extent, Credentials self,
        Action<TimeSpan, Action> after)
    {
        _rpc = rpc;
        _queue = queue;
        _kept = kept;
        _extent = extent;
        _countChanges = self.Encode(FileOp.CountChanges);
        _after = after;
        EventPump.Drain(queue.Executions, _ => Schedule());
    }

    /// <summary>Whether all mutations that were acknowledged are durable.</summary>
    public bool IsClean => _queue.IsEmpty && _kept.IsEmpty;

    /// <summary>Waits until all mutations so far are durable.</summary>
    public async ValueTask<Errno> SyncAsync(Credentials cred, FileHandle file)
    {
        // Another mount may have changes of the file queued, which only an Fsync recalls.
        if (!_queue.IsEmpty && _extent!.Covers(file) && await _queue.SyncAsync())
        {
            return Errno.Ok;
        }
        if (!_queue.IsEmpty)
        {
            await _queue.FlushAsync();
        }
        return await _rpc.FsyncAsync(cred, file, Delivery.Durable);
    }

    private void Schedule()
    {
        if (_kept.Bytes >= SyncBytes)
        {
            Start();
        }
        else if (!_isScheduled && !_kept.IsEmpty)
        {
            _isScheduled = true;
            _after(s_syncDelay, () =>
            {
                _isScheduled = false;
                Start();
            });
        }
    }

    private void Start()
    {
        if (!_isSyncing && !_kept.IsEmpty)
        {
            _isSyncing = true;
            _work.Start(SyncInBackgroundAsync());
        }
    }

    /// <summary>Sends a CountChanges. Any durable request would do, but this one recalls no delegation.</summary>
    private async ValueTask SyncInBackgroundAsync()
    {
        InvokeResult result = await _rpc.InvokeAsync(_countChanges, readOnly: false, _body);
        _isSyncing = false;
        if (result.Status == Errno.Ok)
        {
            Schedule();
        }
        else
        {
            // The replicas refuse this client. The recovery saves what is kept.
            await _kept.Gaps.PostAsync(default);
        }
    }
}
