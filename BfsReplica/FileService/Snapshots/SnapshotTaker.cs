using System.Globalization;
using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Takes snapshots. That only ends an epoch, whatever the drive holds. But mounts may have confirmed changes which the
/// replicas do not have yet, so a snapshot is pending until the holders of delegations have returned them.
/// </summary>
internal sealed class SnapshotTaker(Volume volume, SpaceCheck space, DelegationOperations delegation)
{
    /// <summary>A holder that takes longer has probably died. It keeps its delegation.</summary>
    private const long MaxWaitNanos = 5 * Timestamps.NanosPerSecond;

    private const long MinutesPerDay = 24 * 60;

    private ref readonly SnapshotState State => ref volume.Super.Snapshots;

    /// <param name="periods">For which the schedule requests it; none if a client does.</param>
    public Errno Request(scoped ReadOnlySpan<byte> name, SnapshotPeriods periods, scoped in Caller caller, out uint id)
    {
        id = 0;
        if (volume.Catalog.Find(name) >= 0)
        {
            return Errno.EEXIST;
        }
        if (State.IsPending)
        {
            return Errno.EBUSY;
        }
        if (IsAtLimit(isScheduled: periods != SnapshotPeriods.None))
        {
            return Errno.EMLINK;
        }
        if (!space.HasRoomForCopies(caller, forName: false) || !RestoreJobs.TryReserveForSnapshot(volume))
        {
            return Errno.ENOSPC;
        }
        // Like a generation, it is not repeated after a power failure has undone the snapshot.
        do
        {
            id = Generations.Next(volume, caller.ClockNanos, caller.StepBackNanos);
        }
        while (volume.Catalog.Find(id) >= 0);
        if (!volume.HasSnapshots)
        {
            // The root gains the snapshots' directory.
            volume.Touched?.ChangeObject(FileHandle.Root.Inode);
        }
        ref Snapshot snapshot = ref volume.Catalog.Add();
        (snapshot.Id, snapshot.Flags, snapshot.Periods) = (id, SnapshotFlags.Pending, periods);
        snapshot.SetName(name);
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        (state.IsPending, state.RequestedNanos) = (true, caller.ElapsedNanos);
        delegation.AwaitHolders(caller);
        TryTake(caller);
        return Errno.Ok;
    }

    public void Step(scoped in Caller caller)
    {
        if (State.IsPending && !TryTake(caller))
        {
            // The requester was not told by its own operation.
            delegation.NotifyAwaited();
        }
    }

    /// <summary>A name that no snapshot has: the prefix, and the present minute in UTC.</summary>
    public byte[] NameAt(ReadOnlySpan<byte> prefix, long clockNanos)
    {
        (long day, long minute) = Math.DivRem(SnapshotScheduler.MinuteOf(clockNanos), MinutesPerDay);
        DateOnly date = new DateOnly(1970, 1, 1).AddDays((int)day);
        for (int number = 1; ; number++)
        {
            byte[] name = [.. prefix, .. Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture,
                $"{date:yyyy-MM-dd}-{minute / 60:00}{minute % 60:00}{(number > 1 ? $"-{number}" : "")}"))];
            if (volume.Catalog.Find(name) < 0)
            {
                return name;
            }
        }
    }

    private bool TryTake(scoped in Caller caller)
    {
        ref SnapshotState state = ref volume.ChangeSuper().Snapshots;
        bool missesMount = state.AwaitsDrive || state.AwaitedSlots != 0;
        if (missesMount && caller.ElapsedNanos - state.RequestedNanos < MaxWaitNanos)
        {
            return false;
        }
        missesMount |= delegation.GiveUpOnAwaited();
        (state.IsPending, state.AwaitsDrive, state.AwaitedSlots) = (false, false, 0);
        // Freeing in steps needs the rules of later mounts, and the drive may never have had one.
        volume.ChangeSuper().Rules = FileLimits.Rules;
        state.Age.Advance(caller.ClockNanos);
        int place = state.Count - 1;
        ref Snapshot snapshot = ref volume.Catalog.Change(place);
        (snapshot.Epoch, snapshot.ClockNanos, snapshot.AgeNanos) = (state.Epoch++, caller.ClockNanos, state.Age.Nanos);
        snapshot.ProtectedUntilNanos = state.Age.Nanos + state.Schedule.KeepNanos;
        state.ProtectedUntilNanos = Math.Max(state.ProtectedUntilNanos, snapshot.ProtectedUntilNanos);
        volume.Catalog.SetFlags(place, missesMount ? SnapshotFlags.MissesMount : SnapshotFlags.None, caller.ClockNanos);
        volume.Touched?.ChangeObject(SnapshotWire.Directory.Inode);
        volume.Touched?.CopyAll();
        return true;
    }

    /// <summary>Each origin has its own limit, so that no client can keep the schedule from working.</summary>
    private bool IsAtLimit(bool isScheduled)
    {
        int count = 0;
        for (int place = 0; place < volume.Catalog.Count; place++)
        {
            if (volume.Catalog[place].IsScheduled == isScheduled)
            {
                count++;
            }
        }
        return count >= SnapshotWire.MaxPerOrigin || State.Epoch >= uint.MaxValue - 1;
    }
}
