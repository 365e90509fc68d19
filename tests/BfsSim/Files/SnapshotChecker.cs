using System.Collections.Immutable;
using System.Text;
using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService;

namespace BfsSim.Services;

/// <param name="Tree">What it must contain; null while it is pending.</param>
/// <param name="BornNanos">The <see cref="SnapshotHistory.AgeNanos"/> at its request.</param>
/// <param name="KeepNanos">Its minimum age.</param>
/// <param name="Awaited">The clients that have held a delegation ever since its request.</param>
internal sealed record KnownSnapshot(SnapshotInfo Info, TreeNode? Tree, long BornNanos, long KeepNanos,
    ClientId[] Awaited)
{
    /// <summary>Those of the <see cref="SnapshotHistory.Unreturned"/> that were so at its request already.</summary>
    public ClientId[] Owing { get; init; } = [];

    /// <summary>Whether one of them has sent changes after it was taken.</summary>
    public bool LacksChanges { get; init; }
}

/// <summary>What a history of executions has left of snapshots. It is immutable, because histories branch.</summary>
internal sealed record SnapshotHistory
{
    public ImmutableSortedDictionary<uint, KnownSnapshot> Snapshots { get; init; } =
        ImmutableSortedDictionary<uint, KnownSnapshot>.Empty;

    public SnapshotSchedule Schedule { get; init; }
    public long ClockNanos { get; init; }

    /// <summary>An upper bound of the drive's age, in which a jump of the clock counts as five minutes.</summary>
    public long AgeNanos { get; init; }

    /// <summary>The path of a restore during which no client has changed anything.</summary>
    public string? Restoring { get; init; }
    public long LastChangeNanos { get; init; }

    /// <summary>The holders that a snapshot has given up on, and that have not answered since.</summary>
    public ClientId[] Silent { get; init; } = [];

    /// <summary>The clients that have not returned their last delegation, even if it was revoked.</summary>
    public ClientId[] Unreturned { get; init; } = [];

    /// <summary>The <see cref="RestoreStatus.Undo"/> of the last restore that has ended.</summary>
    public uint LastRestore { get; init; }
}

/// <summary>
/// Checks each ordered execution of the file service. A snapshot equals the live drive when it is taken, waits for
/// the holders of delegations or says that it has not, says so once changes arrive that it lacks, and never changes.
/// It disappears only by a command or by its schedule, and not before its minimum age, unless its restore has changed
/// nothing. A restore that no client disturbs makes its path equal to the snapshot's, and lack of space ends none that
/// has begun. It does not check that a schedule takes any.
/// </summary>
/// <param name="count">Told of each event of <see cref="Events"/>.</param>
internal sealed class SnapshotChecker(DriveService service, ClusterConfig config, Action<string> count)
{
    public const string Requested = "requested snapshots", Scheduled = "scheduled snapshots",
        Waited = "snapshots that waited for holders", Deleted = "deleted snapshots", Expired = "expired snapshots",
        Protected = "refused deletions of snapshots", Restored = "restores", Compared = "compared restores";

    private const int FirstVersion = 8, PlanningVersion = 9;
    private const long MinuteNanos = 60_000_000_000, LongestStepNanos = 5 * MinuteNanos;

    private static readonly (SnapshotPeriods Period, long Minutes)[] s_periods = [(SnapshotPeriods.Minutely, 1),
        (SnapshotPeriods.Hourly, 60), (SnapshotPeriods.Daily, 1440), (SnapshotPeriods.Weekly, 10_080)];

    private ExecutionContext _context;

    public static IReadOnlyList<string> Events { get; } =
        [Requested, Scheduled, Waited, Deleted, Expired, Protected, Restored, Compared];

    private DriveReader Reader => field ??= new DriveReader(service, () => _context);

    private RestorePlan Plan => service.Volume.Super.RestorePlan;

    /// <summary>Checks the execution that has just ended.</summary>
    public SnapshotHistory After(SnapshotHistory before, in ExecutionContext context, ReadOnlySpan<byte> operation,
        ReadOnlySpan<byte> result)
    {
        if (context.Version < FirstVersion)
        {
            return before;
        }
        bool canReadLive = ChooseReader(context.ClockNanos);
        DriveCommand? command = context.Client == default && !operation.IsEmpty ? DriveCommand.Read(operation) : null;
        SnapshotList list = Reader.Snapshots();
        SnapshotHistory after = before with
        {
            Schedule = command?.Schedule ?? before.Schedule,
            ClockNanos = context.ClockNanos,
            AgeNanos = before.AgeNanos + Math.Clamp(context.ClockNanos - before.ClockNanos, 0, LongestStepNanos),
            LastChangeNanos = service.Volume.Super.LastChangeNanos,
        };
        SimulationException.Require(list.Schedule == after.Schedule, $"the schedule is {list.Schedule}");
        var op = (FileOp)new WireReader(operation).U16();
        // A holder dates its own changes, so they may be older than the drive's last one.
        bool mayHaveChanged = after.LastChangeNanos != before.LastChangeNanos
            || (op == FileOp.Changes && Holders().Contains(context.Client));
        // A restore may go on in the step that takes a snapshot.
        bool isLiveAsTaken = canReadLive && (context.Client != default || !mayHaveChanged);
        // One step of background work may give up on the holders, and take the next snapshot too.
        bool hasGivenUp = context.Version >= PlanningVersion && HasGivenUp(before, list);
        ClientId excused = IsExcused(op, context.Version) ? context.Client : default;
        ClientId[] holders = hasGivenUp ? [] : [.. Holders().Where(holder => holder != excused).Except(before.Silent)];
        after = after with
        {
            Snapshots = Readable(list).ToImmutableSortedDictionary(info => info.Id, info =>
                Follow(info, after, holders, isLiveAsTaken)),
            Restoring = context.Client == default ? before.Restoring : RestoredPath(operation, result)
                ?? (mayHaveChanged ? null : before.Restoring),
        };
        uint withdrawn = context.Version >= PlanningVersion && !Plan.HasBegun
            && list.Restore.Phase is RestorePhase.Ended or RestorePhase.None ? list.Restore.Undo : 0;
        foreach (KnownSnapshot known in before.Snapshots.Values.Where(known => known.Info.Id != withdrawn))
        {
            CheckFate(known, after, isNamed: command?.Deleted.Contains(known.Info.Id) == true);
        }
        bool hasAnswered = context.Client != default && IsAnswer(op, (Errno)BitConverter.ToInt32(result));
        if (context.Version >= PlanningVersion)
        {
            after = after with { Silent = SilentAfter(before, after, hasAnswered ? context.Client : default) };
            after = FollowUnreturned(before, after, context.Client, op, op == FileOp.Changes && hasAnswered);
            CheckMarks(after, list);
        }
        return list.Restore.Phase == RestorePhase.Ended ? EndRestore(after, list.Restore, canReadLive) : after;
    }

    /// <summary>The state has exactly the snapshots of this history, with their content.</summary>
    public void Verify(SnapshotHistory history)
    {
        ChooseReader(history.ClockNanos);
        uint[] listed = [.. Readable(Reader.Snapshots()).Select(info => info.Id).Order()];
        SimulationException.Require(listed.SequenceEqual(history.Snapshots.Keys),
            $"the snapshots are [{string.Join(' ', listed)}], not [{string.Join(' ', history.Snapshots.Keys)}]");
        foreach ((uint id, KnownSnapshot known) in history.Snapshots.Where(entry => entry.Value.Tree is not null))
        {
            TreeComparison.RequireSame(known.Tree!, Reader.ReadSnapshot(id), $"snapshot {known.Info.Name} has changed");
        }
    }

    private static IEnumerable<SnapshotInfo> Readable(SnapshotList list) =>
        list.Snapshots.Where(info => !info.Flags.HasFlag(SnapshotFlags.Deleted));

    private static string? RestoredPath(ReadOnlySpan<byte> operation, ReadOnlySpan<byte> result)
    {
        var reader = new WireReader(operation);
        var op = (FileOp)reader.U16();
        reader.Bytes((2 + reader.U16()) * sizeof(uint));
        return op == FileOp.RestoreSnapshot && BitConverter.ToInt32(result) == 0 && reader.U32() != 0
            ? Encoding.Latin1.GetString(reader.Name()) : null;
    }

    /// <summary>Whether an operation ends its client's silence. With another status it has not executed.</summary>
    private static bool IsAnswer(FileOp op, Errno status) =>
        (op, status) is (FileOp.Return, Errno.Ok or Errno.ESTALE) or (FileOp.Changes, Errno.Ok);

    /// <summary>Whether the pending snapshot is now taken and marked.</summary>
    private static bool HasGivenUp(SnapshotHistory before, SnapshotList list) => Readable(list).Any(info =>
        info.Flags.HasFlag(SnapshotFlags.MissesMount) && before.Snapshots.GetValueOrDefault(info.Id) is { Tree: null });

    private static void CheckMarks(SnapshotHistory history, SnapshotList list)
    {
        foreach (SnapshotInfo info in Readable(list).Where(info => history.Snapshots[info.Id].LacksChanges))
        {
            SimulationException.Require(info.Flags.HasFlag(SnapshotFlags.MissesMount),
                $"snapshot {info.Name} lacks the changes of a mount, and is not marked");
        }
    }

    /// <param name="hasWrittenBack">The operation was a Changes that has executed.</param>
    private SnapshotHistory FollowUnreturned(SnapshotHistory before, SnapshotHistory after, ClientId client, FileOp op,
        bool hasWrittenBack)
    {
        // A requester has sent its changes too.
        bool hasSentAll = op is FileOp.Return or FileOp.Delegate or FileOp.ReclaimOrphans or FileOp.CreateSnapshot
            or FileOp.RestoreSnapshot;
        ClientId[] owing = [.. before.Unreturned.Where(other => !(hasSentAll && other == client))];
        return after with
        {
            Unreturned = [.. owing.Union(Holders())],
            Snapshots = after.Snapshots.ToImmutableSortedDictionary(entry => entry.Key, entry =>
                before.Snapshots.GetValueOrDefault(entry.Key) is not { } known ? entry.Value with { Owing = owing }
                : entry.Value with
                {
                    Owing = [.. known.Owing.Intersect(owing)],
                    LacksChanges = known.LacksChanges
                        || (hasWrittenBack && known.Tree is not null && known.Owing.Contains(client)),
                }),
        };
    }

    /// <summary>
    /// A Delegate may end one delegation and begin the next. A requester has sent its changes, but since version 9 that
    /// counts only if no other client can overtake its next ones.
    /// </summary>
    private bool IsExcused(FileOp op, int version) => op == FileOp.Delegate
        || (op is FileOp.CreateSnapshot or FileOp.RestoreSnapshot
            && (version < PlanningVersion || service.Volume.Super.DelegatedTo != 0));

    private ClientId[] SilentAfter(SnapshotHistory before, SnapshotHistory after, ClientId answering)
    {
        bool hasGivenUp = after.Snapshots.Values.Any(known => known.Info.Flags.HasFlag(SnapshotFlags.MissesMount)
            && before.Snapshots.GetValueOrDefault(known.Info.Id)?.Tree is null);
        return [.. Holders().Where(holder => hasGivenUp || (holder != answering && before.Silent.Contains(holder)))];
    }

    private IEnumerable<ClientId> Holders() => config.Clients.Select(client => client.Id).Where((_, index) =>
        service.Volume.Super.DelegatedTo == index + 1 || service.Volume.Super.Delegations.ActiveSlotOf(index) >= 0);

    /// <summary>Reads as the holder of a delegation, if there is one, with all rights.</summary>
    /// <returns>Whether the whole live drive can be read.</returns>
    private bool ChooseReader(long clockNanos)
    {
        ClientId[] holders = [.. Holders()];
        ClientId reader = holders.FirstOrDefault(config.Clients[0].Id);
        _context = new ExecutionContext(reader, clockNanos, ReadOnly: true)
        {
            Version = ProtocolVersion.Latest,
            Rights = new ClientInfo(reader, "checker", new byte[1], RootSquash: false, []),
        };
        return holders.Length <= 1;
    }

    private KnownSnapshot Follow(SnapshotInfo info, SnapshotHistory history, ClientId[] holders, bool isLiveAsTaken)
    {
        KnownSnapshot? before = history.Snapshots.GetValueOrDefault(info.Id);
        KnownSnapshot known = before is null
            ? new KnownSnapshot(info, null, history.AgeNanos, history.Schedule.KeepNanos, holders)
            : before with { Awaited = [.. before.Awaited.Intersect(holders)] };
        if (known.Tree is not null || info.Flags.HasFlag(SnapshotFlags.Pending))
        {
            SimulationException.Require(info.Name == known.Info.Name, $"snapshot {known.Info.Name} is {info.Name} now");
            return known;
        }
        SimulationException.Require(known.Awaited.Length == 0 || info.Flags.HasFlag(SnapshotFlags.MissesMount),
            $"snapshot {info.Name} has not waited for {string.Join(", ", known.Awaited)}");
        TreeNode tree = Reader.ReadSnapshot(info.Id);
        if (isLiveAsTaken)
        {
            TreeComparison.RequireSame(Reader.Read(FileHandle.Root), tree, $"the new snapshot {info.Name}");
        }
        count(info.Periods == SnapshotPeriods.None ? Requested : Scheduled);
        CountIf(before is not null, Waited);
        return known with { Info = info, Tree = tree, KeepNanos = history.Schedule.KeepNanos };
    }

    /// <param name="isNamed">The execution was a command to delete it.</param>
    private void CheckFate(KnownSnapshot known, SnapshotHistory after, bool isNamed)
    {
        (SnapshotInfo info, long ageNanos) = (known.Info, after.AgeNanos - known.BornNanos);
        if (after.Snapshots.ContainsKey(info.Id))
        {
            CountIf(isNamed && known.Tree is not null, Protected);
            return;
        }
        bool IsSuperseded((SnapshotPeriods Period, long Minutes) of) => !info.Periods.HasFlag(of.Period)
            || (after.Schedule.KeptOf(of.Period) is var kept && ageNanos >= kept * of.Minutes * MinuteNanos
                && after.Snapshots.Values.Count(other => other.Tree is not null && other.BornNanos >= known.BornNanos
                    && other.Info.Periods.HasFlag(of.Period)) >= kept);
        SimulationException.Require(
            isNamed || (info.Periods != SnapshotPeriods.None && Array.TrueForAll(s_periods, IsSuperseded)),
            $"snapshot {info.Name} is gone, though it was not deleted and has not expired");
        SimulationException.Require(ageNanos >= known.KeepNanos,
            $"snapshot {info.Name} is gone {(known.KeepNanos - ageNanos) / 1_000_000} ms before its minimum age");
        count(isNamed ? Deleted : Expired);
    }

    private SnapshotHistory EndRestore(SnapshotHistory history, RestoreStatus status, bool canReadLive)
    {
        if (status.Error == Errno.Ok && canReadLive && history.Restoring is { } path
            && history.Snapshots.GetValueOrDefault(status.Source)?.Tree is { } source)
        {
            (TreeNode? wanted, TreeNode? restored) = (source.Find(path), Reader.Read(FileHandle.Root).Find(path));
            SimulationException.Require(wanted is null == restored is null, $"/{path} is not restored");
            if (wanted is not null)
            {
                TreeComparison.RequireRestored(wanted, restored!, $"the restore of /{path}",
                    withLinks: !service.Quotas.IsUsed);
            }
            count(Compared);
        }
        // Only a cancellation, a deletion or a client's change above the path can stop a restore that has begun.
        SimulationException.Require(!Plan.HasBegun || status.Error is Errno.Ok or Errno.EINTR or Errno.ESTALE
            || (history.Restoring is null && status.Error is Errno.ENOENT or Errno.ENOTDIR or Errno.EPERM)
            || status.Undo == history.LastRestore,
            $"a restore has stopped halfway with {status.Error}");
        CountIf(status.Error == Errno.Ok && status.Undo != history.LastRestore, Restored);
        return history with { Restoring = null, LastRestore = status.Undo };
    }

    private void CountIf(bool hasOccurred, string what)
    {
        if (hasOccurred)
        {
            count(what);
        }
    }
}
