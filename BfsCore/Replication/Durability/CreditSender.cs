using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Tells the other replicas how many more bytes of large requests this one can take, while such requests flow. It also
/// syncs the log at short intervals then, so that neither a durable request nor a checkpoint finds much to flush.
/// </summary>
internal sealed class CreditSender(ReplicaCore core, StateMachine machine, DiskProgress disk, LargeTraffic traffic,
    Credits credits, Pacer pacer)
{
    /// <summary>Ordered and not executed here. Well below what the transport queues for one peer.</summary>
    private const int UnexecutedUnits = 8;

    /// <summary>Ordered and not on this disk: one sync in flight, and the next.</summary>
    private const int UnsyncedUnits = 2 * SyncUnits;
    private const int SyncUnits = 12;

    private const long RepeatMicros = Credits.ExpiryMicros / 10;

    // The last CREDIT, with its limit in the terms of the running total.
    private long _serial;
    private long _sentLimit;
    private long _repeatMicros;

    // The running total that is on disk, that for which a sync was last wanted, and since when the disk works on it.
    private long _synced;
    private long _wanted;
    private long _syncingSinceMicros;

    public long DeadlineMicros => IsDue ? _repeatMicros : long.MaxValue;

    private long Unit => core.Host.CreditUnitBytes;

    /// <summary>A replica that fetches its state knows neither the version nor the load, but hears others.</summary>
    private bool IsDue => machine.IsWhole
        ? core.NowMicros < credits.BusyUntilMicros && machine.Replies.Version >= ProtocolFeatures.Credits
        : machine.IsBeingReplaced && core.NowMicros < credits.HeardUntilMicros;

    /// <summary>Call when batches have executed or a sync has ended.</summary>
    public void Tick()
    {
        if (!IsDue)
        {
            return;
        }
        FollowDisk();
        long executed = traffic.Through(machine.LastExecuted);
        long bytes = !machine.IsWhole ? 0 : Math.Clamp(
            Math.Min((UnsyncedUnits * Unit) - (executed - _synced), core.Host.UnsavedRoomBytes()),
            0, UnexecutedUnits * Unit);
        if (Math.Abs(executed + bytes - _sentLimit) < Unit / 2 && core.NowMicros < _repeatMicros)
        {
            return;
        }
        (_sentLimit, _repeatMicros) = (executed + bytes, core.NowMicros + RepeatMicros);
        credits.Set(core.Id, machine.LastExecuted, ++_serial, bytes);
        int size = Credit.Write(core.Outbox.Buffer, core.Format, machine.LastExecuted, _serial, (uint)bytes, core.Id);
        core.Outbox.Multicast(core.Outbox.Buffer.AsSpan(0, size), Credit.HeaderBytes);
    }

    private void FollowDisk()
    {
        long synced = traffic.Through(disk.Own), committed = traffic.Through(machine.LastCommitted);
        if (synced != _synced)
        {
            if (_wanted > _synced && synced - _synced >= SyncUnits * Unit / 2)
            {
                pacer.OnSynced(synced - _synced, core.NowMicros - _syncingSinceMicros);
            }
            (_synced, _syncingSinceMicros) = (synced, core.NowMicros);
        }
        if (committed - Math.Max(_wanted, synced) >= SyncUnits * Unit)
        {
            _syncingSinceMicros = _wanted > synced ? _syncingSinceMicros : core.NowMicros;
            _wanted = committed;
            disk.Want(machine.LastCommitted);
        }
    }
}
