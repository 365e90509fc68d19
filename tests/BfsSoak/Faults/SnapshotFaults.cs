using BfsSoak.Checking;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>Takes and deletes snapshots, and changes their schedule.</summary>
internal sealed class SnapshotFaults(Run run, Cluster cluster, Clients clients, Snapshots snapshots)
{
    /// <summary>Longer than most episodes, and far shorter than a jump of the clocks.</summary>
    private const int KeepMinutes = 3;

    /// <summary>Several times what a minutely schedule keeps, even with a snapshot for each jump.</summary>
    private const int MaxScheduled = 20;

    private const int OverdueSeconds = 120;

    /// <summary>When the schedule was set, or a new snapshot of it was seen; null while there is none.</summary>
    private double? _scheduleWorked;
    private long _lastScheduled;

    public ActiveFault? Take(int variant)
    {
        if (!snapshots.HasRoom)
        {
            return null;
        }
        Mount? through = variant % 3 == 0 ? null : clients.Founder(variant / 3);
        return new ActiveFault($"took snapshot {snapshots.TakeChecked(through)} "
            + (through is null ? "without a mount" : $"through mount {through.Name}"));
    }

    /// <summary>Deletes one or all; first without the signatures.</summary>
    public ActiveFault? Delete(int variant)
    {
        // A restore in this episode needs its own snapshots.
        bool IsChecked(Snapshot snapshot) => snapshots.Checked.Contains(snapshot.Name);
        Snapshot[] Deletable() => [.. snapshots.List().Where(s => s.CanBeDeleted && (s.IsScheduled || IsChecked(s)))];
        Snapshot[] chosen = Deletable();
        if (!chosen.Any(IsChecked) && snapshots is { HasRoom: true, KeepSeconds: 0 })
        {
            snapshots.TakeChecked(through: null);
            chosen = Deletable();
        }
        if (chosen is [])
        {
            return null;
        }
        if (variant % 3 != 0)
        {
            chosen = [chosen[variant / 3 % chosen.Length]];
        }
        if (chosen.FirstOrDefault(IsChecked) is { } wanted)
        {
            DeleteUnsigned(wanted.Name, variant / 64);
        }
        snapshots.Delete(chosen, variant / 32 % 2 == 0 ? ["--no-wait"] : []);
        return new ActiveFault($"deleted snapshots: {string.Join(", ", chosen.Select(s => s.Name))}",
            Check: () => snapshots.AwaitGone(chosen));
    }

    /// <summary>The schedule stays in force, so that it meets the faults of later episodes.</summary>
    public ActiveFault SetSchedule(int variant)
    {
        // A minimum age leaves little to delete, so it never lasts beyond the next change.
        if (snapshots.KeepSeconds > 0)
        {
            bool isOff = variant % 3 != 0;
            Set(isOff ? 0 : 1, keepMinutes: 0);
            return new ActiveFault($"removed the minimum age{(isOff ? " and the schedule" : "")}");
        }
        Set(minutely: 2, KeepMinutes);
        string set = $"scheduled a snapshot a minute, with a minimum age of {KeepMinutes} minutes";
        if (!snapshots.HasRoom)
        {
            return new ActiveFault(set);
        }
        string name = snapshots.TakeChecked(through: null);
        DeleteEarly(name);
        return new ActiveFault($"{set}; {name} cannot be deleted", Check: () => DeleteEarly(name));
    }

    /// <summary>After each episode: the snapshots are intact, and the schedule takes and expires them.</summary>
    public void Audit()
    {
        snapshots.Audit();
        Snapshot[] scheduled = [.. snapshots.Listed.Where(s => s.IsScheduled)];
        if (scheduled.Length > MaxScheduled)
        {
            throw new SoakFailure($"the schedule has kept {scheduled.Length} snapshots, from {scheduled[0].Name} on");
        }
        // A schedule that is off expires nothing.
        if (_scheduleWorked is null && scheduled.Where(s => s.CanBeDeleted).ToArray() is [_, ..] leftOver)
        {
            snapshots.Delete(leftOver);
        }
        if (_scheduleWorked is { } worked && !HasNewScheduled(scheduled)
            && run.History.Seconds > worked + OverdueSeconds)
        {
            run.Retry("a scheduled snapshot", () => HasNewScheduled(snapshots.List()) ? null
                : $"there has been none since {worked:F0} s");
        }
    }

    private bool HasNewScheduled(Snapshot[] listed)
    {
        // Not "greater": a power failure may have undone the last one.
        if (listed.LastOrDefault(s => s.IsScheduled) is not { } newest || newest.Id == _lastScheduled)
        {
            return false;
        }
        (_lastScheduled, _scheduleWorked) = (newest.Id, run.History.Seconds);
        return true;
    }

    private void Set(int minutely, int keepMinutes)
    {
        // Without --force, no change may make snapshots expire.
        cluster.Administration.Decide("snapshot schedule", "--force",
            "--minutely", $"{minutely}", "--keep-at-least", keepMinutes == 0 ? "0" : $"{keepMinutes}min");
        snapshots.KeepSeconds = keepMinutes * 60;
        _scheduleWorked = minutely == 0 ? null : run.History.Seconds;
    }

    /// <summary>The next list shows whether the snapshot has survived.</summary>
    private void DeleteUnsigned(string name, int variant)
    {
        if (variant % 2 == 0 || !cluster.Administration.IsShared)
        {
            new Refusals(run, cluster).Refused(snapshots.Keeper.Machine, "administrator", "snapshot delete", name);
        }
        else if (cluster.Admin.Insist("snapshot delete", name) is var said && Administration.ProposalIn(said) is null)
        {
            throw new SoakFailure($"one of two administrators has deleted snapshot {name}: {said}");
        }
        snapshots.List();
    }

    /// <summary>With all signatures. On a slow machine the snapshot may come of age meanwhile, and then go.</summary>
    private void DeleteEarly(string name)
    {
        if (!snapshots.IsProtected(name))
        {
            return;
        }
        Outcome outcome = cluster.Administration.Try("snapshot delete", name);
        if (!snapshots.IsProtected(name)
            || (outcome.Failed && !outcome.Output.Contains("is protected", StringComparison.Ordinal)))
        {
            // A change that timed out may still happen.
            snapshots.GiveUp(name);
        }
        else if (!outcome.Failed)
        {
            throw new SoakFailure($"deleting snapshot {name} before its minimum age was not refused: {outcome.Output}");
        }
        snapshots.List();
    }
}
