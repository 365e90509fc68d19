using System.Text.Json.Nodes;
using BfsSoak.Checking;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>Takes, lists and deletes the drive's snapshots, and keeps their number bounded.</summary>
internal sealed class Snapshots(Run run, Cluster cluster, Clients clients)
{
    /// <summary>Each holds some 20 MB that the workload has changed since. Beyond this, none is requested.</summary>
    private const int MaxListed = 12;

    /// <summary>Between episodes there are no more, apart from the schedule's and those that are protected.</summary>
    private const int MaxKept = 3;

    private readonly SnapshotLedger _ledger = new();
    private readonly SnapshotReader _reader = new(run, clients);
    private readonly Random _random = new(run.Options.Seed);
    private int _requested;

    /// <summary>A machine with a client's key, no mount, and no administrator's key.</summary>
    public Client Keeper => field ??= clients.EnrollSpare("keeper");

    /// <summary>The last list.</summary>
    public Snapshot[] Listed { get; private set; } = [];

    public bool HasRoom => Listed.Length < MaxListed;

    /// <summary>The minimum age that new snapshots get.</summary>
    public int KeepSeconds { get; set; }

    /// <summary>Those whose content is checked, oldest first.</summary>
    public string[] Checked => _reader.Names;

    public string Summary => $"{_requested} snapshots requested; {_reader.Comparisons} trees of snapshots compared";

    /// <summary>Takes a snapshot whose content is checked from the end of the episode on.</summary>
    /// <param name="through">The mount that requests it; null for the keeper.</param>
    public string TakeChecked(Mount? through)
    {
        Witness[] witnesses = _reader.CloseFiles();
        (string name, bool missesMount) = Take(through, isInHistory: true);
        _reader.Add(name, missesMount ? [] : witnesses);
        return name;
    }

    /// <summary>Takes one that the next <see cref="Audit"/> deletes, unless it is protected.</summary>
    public string TakeUnchecked(Mount? through) => Take(through, isInHistory: false).Name;

    public bool IsProtected(string name) => _ledger.IsProtected(name, run.History.Seconds);

    /// <summary>Asks for the list, and checks it.</summary>
    public Snapshot[] List()
    {
        Listed = [.. Keeper.Machine.InsistOnJson("snapshot list")["snapshots"]!.AsArray().Select(Snapshot.From)];
        return _ledger.Check(Listed, run.History.Seconds) is { } problem ? throw new SoakFailure(problem) : Listed;
    }

    /// <summary>Readers may no longer find it.</summary>
    public void GiveUp(string name)
    {
        _ledger.OnDeleting(name);
        _reader.Remove(name);
        run.History.Add("soak", Step.Discarding, name);
    }

    /// <param name="chosen">None may be protected.</param>
    public void Delete(Snapshot[] chosen, params string[] options)
    {
        // A command that timed out may have taken effect, and the schedule's snapshots expire by themselves.
        string[] Left() => [.. StillListed(chosen).Where(s => !s.IsDeleted).Select(s => s.Name)];
        Array.ForEach(chosen, s => GiveUp(s.Name));
        run.Retry("bfs snapshot delete", () =>
        {
            if (Left() is not [_, ..] left)
            {
                return null;
            }
            Outcome outcome = cluster.Administration.Try("snapshot delete", [.. left, .. options]);
            if (outcome.Failed)
            {
                return outcome.Output;
            }
            return Left() is [var kept, ..]
                ? throw new SoakFailure($"snapshot {kept} is still listed after: {outcome.Output}") : null;
        });
    }

    /// <summary>The space of these deleted snapshots is freed, and no mount shows them.</summary>
    public void AwaitGone(Snapshot[] deleted)
    {
        run.Retry("the space of deleted snapshots", () => StillListed(deleted).FirstOrDefault()?.ToString());
        _reader.AwaitGone([.. deleted.Where(s => !s.IsScheduled).Select(s => s.Name)]);
    }

    /// <summary>What is done after each episode, while the cluster is healthy.</summary>
    public void Audit()
    {
        double asked = run.History.Seconds;
        if (List().Where(s => s is { IsScheduled: true, State: "ready", ProtectedSeconds: > 0 }).ToArray()
            is [_, ..] scheduled)
        {
            // Until an fsync, a power failure may undo them.
            clients.AwaitProgress("after a scheduled snapshot");
            Array.ForEach(scheduled, s => _ledger.OnProtected(s.Name, asked + s.ProtectedSeconds));
        }
        _reader.ReadNew(_random);
        string[] spared = [.. Checked.Take(1), .. Checked.Skip(1).TakeLast(MaxKept - 1)];
        if (Listed.Where(s => s is { CanBeDeleted: true, IsScheduled: false } && !spared.Contains(s.Name)).ToArray()
            is [_, ..] surplus)
        {
            Delete(surplus);
        }
    }

    /// <summary>Makes sure that there is a snapshot to read after the final restart, and reads all.</summary>
    public void ReadBeforeRestart()
    {
        if (Checked is [])
        {
            TakeChecked(through: null);
        }
        _reader.ReadAll(clients.Working);
    }

    public void ReadAfterRestart(Mount fresh)
    {
        List();
        _reader.ReadAll([fresh]);
        _reader.MountEach(Keeper);
    }

    /// <summary>By id: the schedule may use a name again after the clocks were set back.</summary>
    private IEnumerable<Snapshot> StillListed(Snapshot[] earlier) =>
        List().IntersectBy(earlier.Select(s => s.Id), s => s.Id);

    private (string Name, bool MissesMount) Take(Mount? through, bool isInHistory)
    {
        string name = "";
        JsonNode? taken = null;
        // A command that failed may have taken its snapshot, which is surplus then.
        run.Retry("bfs snapshot create", () =>
        {
            name = $"s{++_requested}";
            double asked = run.History.Seconds;
            run.History.Add("soak", isInHistory ? Step.Copying : Step.Note, name);
            (Outcome outcome, taken) = through is null ? Keeper.Machine.Json("snapshot create", name)
                : through.Client.Machine.Json("snapshot create", name, "--mount", through.Client.MountPoint);
            if (outcome.Failed)
            {
                run.History.Add("soak", Step.Discarding, name);
                return outcome.Output;
            }
            run.History.Add("soak", isInHistory ? Step.Copied : Step.Note, name);
            _ledger.OnTaken(name);
            _ledger.OnProtected(name, asked + KeepSeconds);
            return null;
        });
        return (name, (bool)taken!["missesMount"]!);
    }
}
