using BfsClient.Mount.Async;
using BfsClient.Mount.WriteBack;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Keeps the replicas' view of this mount's locks current: renews them, and sends those that were granted locally under
/// the delegation, at the latest before it is returned.
/// </summary>
internal sealed class LockRenewer(LockLeases leases, WriteBuffer writes, OpenInodeTable open, FrontEndEvents frontEnd,
    BackgroundWork work, Action<TimeSpan, Action> after)
{
    /// <summary>
    /// How many renewals are in flight. Sent one by one on a slow network, thousands of locks would expire.
    /// </summary>
    private const int MaxRenewals = 16;

    /// <summary>
    /// How long a lock that was granted under the delegation stays unsent. Until it is sent it ends with the
    /// delegation, which a stalled mount loses far sooner than a lock at the replicas.
    /// </summary>
    private static readonly TimeSpan s_maxUnsentTime = TimeSpan.FromSeconds(1);

    private bool _isSendScheduled;
    private bool _isRenewing;

    /// <summary>A lock was granted locally.</summary>
    public void ScheduleSend()
    {
        if (!_isSendScheduled)
        {
            _isSendScheduled = true;
            after(s_maxUnsentTime, SendUnsent);
        }
    }

    /// <summary>
    /// Flushes the locked files and sends their locks, because other mounts may lock them once the delegation is
    /// returned.
    /// </summary>
    public async ValueTask PrepareDelegationReturnAsync()
    {
        leases.NoteDelegationReturn();
        foreach (OpenInode inode in open.All)
        {
            inode.Locked?.IsDelegated = false;
        }
        // Flush only covered files: writes to others may be waiting for a mount that waits for this return.
        foreach (OpenInode inode in open.All.Where(n => n.Locked is not null && leases.Covers(n.Handle)).ToArray())
        {
            if (inode.TakeDeferredWriteBack())
            {
                await frontEnd.PageWriteBacks.PostAsync(inode.Handle);
            }
            await writes.FlushAsync(inode);
        }
        foreach (OpenInode inode in open.All)
        {
            inode.Locked?.DirtyPagesCtimeNanos = 0;
        }
        await SendAsync(l => l.IsUnsent);
    }

    /// <summary>Runs with each heartbeat, unless the last renewals are still in flight.</summary>
    public async ValueTask RenewAllAsync()
    {
        if (_isRenewing)
        {
            return;
        }
        _isRenewing = true;
        List<OpenInode> inDoubt = [];
        await ForEachAsync([.. open.All.Where(leases.NeedsRenewal)], inode => RenewAsync(inode, inDoubt));
        _isRenewing = false;
        // These may wait for the queue, so the next renewals do not wait for them.
        await ForEachAsync(inDoubt.Where(inode => !inode.Locked!.Exchange.IsHeld), SendAsync);
    }

    public ValueTask SendAsync(Func<LockedFile, bool> which) =>
        ForEachAsync([.. open.All.Where(n => n.Locked is { } locked && which(locked))], SendAsync);

    public async ValueTask SendAsync(OpenInode inode)
    {
        await leases.ResendAsync(inode);
        RemoveIfUnused(inode);
    }

    private async ValueTask RenewAsync(OpenInode inode, List<OpenInode> inDoubt)
    {
        // Do not send the release of a file's last lock from here: pages of memory maps must be written back first.
        if (!await leases.TryRenewAsync(inode) && inode.Locked!.Locks.Held.Count > 0)
        {
            inDoubt.Add(inode);
        }
        RemoveIfUnused(inode);
    }

    private void RemoveIfUnused(OpenInode inode)
    {
        // It may have been removed from the table meanwhile, and the file opened again.
        if (open.Find(inode.Handle) == inode)
        {
            open.RemoveIfUnused(inode);
        }
    }

    private static async ValueTask ForEachAsync(IEnumerable<OpenInode> inodes, Func<OpenInode, ValueTask> send)
    {
        Queue<Task> inFlight = new();
        foreach (OpenInode inode in inodes)
        {
            inFlight.Enqueue(send(inode).AsTask());
            if (inFlight.Count == MaxRenewals)
            {
                await inFlight.Dequeue();
            }
        }
        while (inFlight.TryDequeue(out Task? sending))
        {
            await sending;
        }
    }

    private void SendUnsent()
    {
        _isSendScheduled = false;
        work.Start(SendAsync(l => l.IsUnsent && l.Locks.Held.Count > 0));
    }
}
