using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Schedules snapshots, reads of them, restores, signed deletions and schedules, and resizes among the
/// <see cref="Nemesis"/>'s faults. The <see cref="SnapshotLedger"/> checks the outcome.
/// </summary>
internal sealed class SnapshotNemesis(World world, Nemesis nemesis, FeatureSet enabled, SimRandom random)
{
    private const int RetryMicros = 40_000;
    private const int RefusalMicros = 500_000;
    private const long MinuteNanos = 60_000_000_000;

    private readonly SnapshotWorkload _operations = new(random.Fork());
    private readonly FileWorkload _guesses = new(world.Options with { ReadsPerMille = 800 }, random.Fork());

    public void Begin()
    {
        // Its first operation is a mount's, which would end the client's delegation.
        _guesses.Next();
        Schedule(Feature.Snapshot, 5, () => Invoke(_operations.Create()));
        Schedule(Feature.Snapshot, 12, Guess);
        Schedule(Feature.Restore, 4, Restore);
        Schedule(Feature.Restore, 5, () => Invoke(SnapshotWorkload.List(), RequestKind.ReadOnly));
        Schedule(Feature.SnapshotDeletion, 3, () => _operations.KnowsAny && Command(_operations.Deletion()));
        Schedule(Feature.SnapshotSchedule, 2, () => Command(_operations.Schedule(60 * MinuteNanos)));
        Schedule(Feature.Resize, 2, Resize);
        // A run lasts seconds, and the shortest period is a minute.
        Schedule(Feature.SnapshotSchedule, 4, () => nemesis.AdvanceClocks(random.Between(1, 4) * MinuteNanos));
    }

    /// <summary>Notes the features that have had an effect.</summary>
    public void End()
    {
        foreach ((Feature feature, string what) in (ReadOnlySpan<(Feature, string)>)[
            (Feature.Snapshot, SnapshotChecker.Requested), (Feature.SnapshotSchedule, SnapshotChecker.Scheduled),
            (Feature.SnapshotDeletion, SnapshotChecker.Deleted), (Feature.SnapshotDeletion, SnapshotChecker.Expired),
            (Feature.Restore, SnapshotChecker.Restored)])
        {
            if (world.Tally[what] > 0)
            {
                world.Occurred.Add(feature);
            }
        }
    }

    private void Schedule(Feature feature, int mostTimes, Func<bool> attempt)
    {
        for (int times = enabled.Has(feature) ? random.Between(2, mostTimes) : 0; times > 0; times--)
        {
            nemesis.Attempt(random.Below(world.Options.HealMicros * 4 / random.Choose(5, 10)), attempt, RetryMicros);
        }
    }

    /// <summary>Begins with the snapshot that it needs, if none is known.</summary>
    private bool Restore() => Invoke(_operations.KnowsAny ? _operations.Restore() : _operations.Create(),
        then: (operation, result) =>
        {
            if (BitConverter.ToInt32(result) != 0 || (FileOp)BitConverter.ToUInt16(operation) != FileOp.RestoreSnapshot)
            {
                nemesis.Attempt(random.Below(RetryMicros * 5), Restore, RetryMicros);
            }
        });

    private bool Guess()
    {
        (byte[] operation, bool readOnly) = _guesses.Next();
        return _operations.KnowsAny
            && Invoke(_operations.InSnapshot(operation), readOnly ? RequestKind.ReadOnly : null);
    }

    private bool Invoke(byte[] operation, RequestKind? kind = null, Action<byte[], byte[]>? then = null) =>
        world.IsVersionDurable && random.Choose(world.Clients.AsSpan(..^World.SpareClients)).TryInvoke(operation,
            kind ?? random.Choose(RequestKind.Ordered, RequestKind.Durable), result =>
            {
                _operations.Learn(operation, result);
                then?.Invoke(operation, result);
            });

    /// <summary>Beyond 16 MiB the tree of digests gets another level.</summary>
    private bool Resize()
    {
        if (!world.MayChange)
        {
            return false;
        }
        long bytes = world.Admin.Members.SizeBytes + random.Choose(4096, 1 << 20, 5 << 20, 12 << 20);
        world.Note($"the drive is to grow to {bytes} bytes");
        if (world.Promises.Durable.Version >= ProtocolFeatures.Reservations && random.PerMille(200))
        {
            RefuseForAWhile(bytes);
        }
        nemesis.Change(ChangeOf.Size(bytes), () => nemesis.Happened(Feature.Resize));
        return true;
    }

    /// <summary>Only one replica can hold a size, which must not take effect meanwhile.</summary>
    private void RefuseForAWhile(long bytes)
    {
        Machine able = random.Choose(world.Machines);
        Array.ForEach(world.Machines, machine => machine.Node.CanGrow = machine == able);
        world.Tally.Add("sizes that too few could hold");
        world.Events.After(RefusalMicros, () =>
        {
            SimulationException.Require(
                world.Machines.All(m => !m.IsTrusted || m.Replica.MembersInForce.SizeBytes < bytes),
                $"the drive has grown to {bytes} bytes, which only replica {able.Address} could hold");
            Array.ForEach(world.Machines, machine => machine.Node.CanGrow = true);
        });
    }

    /// <summary>It ends with a number, like every operation of the <see cref="LedgerService"/>.</summary>
    private bool Command(DriveCommand command)
    {
        if (!world.MayChange)
        {
            return false;
        }
        world.Note($"command: delete [{string.Join(' ', command.Deleted)}], {command.Schedule}");
        nemesis.Change(ChangeOf.Command((byte[])[.. command.Encode(), 0, 0, 0, 0]), () => { });
        return true;
    }
}
