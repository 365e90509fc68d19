using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Tells the replicas which files are open here, so that these survive removal by another mount, and triggers the
/// renewal of locks. The replicas retain a removed file for half a minute, and longer while heartbeats name it. They do
/// so only while they believe that another mount has files open.
/// </summary>
/// <param name="self">The credentials of heartbeats.</param>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class Heartbeat(OrderedRpc rpc, OpenInodeTable open, LockLeases leases, LockRenewer locks,
    Credentials self, BackgroundWork work, Func<long> nowMicros, Action<TimeSpan, Action> after)
{
    /// <summary>For this long after a heartbeat the replicas assume that files are open here.</summary>
    private const long ValidMicros = 20_000_000;

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(10);

    private Latch _nextResult = new();

    // The first operation of a mount counts as a heartbeat.
    private long _sentMicros = nowMicros();
    private bool _isScheduled;
    private int _inFlight;

    private bool IsRecent => TimeSpan.FromMicroseconds(nowMicros() - _sentMicros) <= s_interval;

    /// <summary>
    /// Waits until the replicas retain removed files for this mount. After an idle period, that takes a round trip.
    /// </summary>
    public ValueTask EnsureAsync()
    {
        Start();
        if (IsRecent)
        {
            return default;
        }
        if (leases.HoldsDrive)
        {
            // No other mount can remove anything, and the replicas count the delegation's end as a heartbeat.
            _sentMicros = nowMicros();
            return default;
        }
        // Sent even if the caller need not wait: the first scheduled heartbeat might be too late.
        SendUnlessInFlight();
        if (_inFlight == 0 || nowMicros() - _sentMicros < ValidMicros)
        {
            return default;
        }
        return _nextResult.WaitAsync();
    }

    /// <summary>Heartbeats continue until no file is open or locked.</summary>
    public void Start()
    {
        if (!_isScheduled)
        {
            _isScheduled = true;
            after(s_interval, Beat);
        }
    }

    public async ValueTask SendAsync()
    {
        _inFlight++;
        // If the reply took long, we do not know when the heartbeat executed, and we skipped others. Send another.
        if (await SendOpenFilesAsync() == Errno.Ok && !IsRecent)
        {
            await SendOpenFilesAsync();
        }
        _inFlight--;
        Latch result = _nextResult;
        _nextResult = new Latch();
        result.Set();
    }

    private static bool NeedsRetaining(OpenInode inode) => inode.OpenCount > 0 && !inode.Handle.IsOfSnapshot();

    private bool NeedsHeartbeats(OpenInode inode) =>
        !inode.Handle.IsOfSnapshot() && (inode.OpenCount > 0 || leases.NeedsRenewal(inode));

    private void Beat()
    {
        _isScheduled = false;
        if (open.All.Any(NeedsHeartbeats))
        {
            Start();
            // Send it under the delegation too: files that other mounts removed before the grant would still expire.
            SendUnlessInFlight();
            work.Start(locks.RenewAllAsync());
        }
    }

    private void SendUnlessInFlight()
    {
        if (_inFlight == 0)
        {
            work.Start(SendAsync());
        }
    }

    private async ValueTask<Errno> SendOpenFilesAsync()
    {
        long now = nowMicros();
        ulong[] files = [.. open.All.Where(NeedsRetaining).Select(n => n.Handle.Packed)];
        Errno status = Errno.Ok;
        for (int start = 0; start == 0 || start < files.Length; start += FileLimits.MaxOpenHandles)
        {
            int count = Math.Min(FileLimits.MaxOpenHandles, files.Length - start);
            status = await SendKeepOpenAsync(files.AsSpan(start, count));
        }
        _sentMicros = Math.Max(_sentMicros, now);
        return status;
    }

    private ValueTask<Errno> SendKeepOpenAsync(ReadOnlySpan<ulong> files)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.KeepOpen, self);
        writer.U16((ushort)files.Length);
        foreach (ulong file in files)
        {
            writer.Handle(FileHandle.Unpack(file));
        }
        return rpc.ControlAsync(buffer.Written(writer), Delivery.Priority);
    }
}
