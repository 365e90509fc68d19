using BfsClient.Mount.WriteBack;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// The first mount changes files and names as its network goes, and then the second changes the same ones. The first
/// comes back within seconds, after the replicas have stopped waiting, or as a new mount. The replicas may lose power
/// when it has gone, and again when it is back. Each directory is a <see cref="Contest"/> of its own.
/// </summary>
internal sealed class Outage(MountCluster cluster, SharedTree tree, SimRandom random)
{
    private const long Second = 1_000_000;
    private const string Home = "outage";
    private const int Contests = 4, SmallBytes = 16, LargeBytes = 32 * Page.Bytes;

    private static readonly string[] s_files = ["a", "a", "b", "c", "d/e", "n/e"], s_directories = ["d", "n"];

    private readonly List<Entry> _entries = [];
    private bool _isCutOff;

    private MountNode Holder => cluster.Mounts[0];

    private MountNode Rival => cluster.Mounts[1];

    /// <summary>The names of conflict files begin with their original's.</summary>
    public static bool IsDirectoryName(string name) => s_directories.Contains(name[..1]);

    public async Task RunAsync()
    {
        bool isLong = random.PerMille(600), failsPower = random.PerMille(400);
        int earlierConflicts = Holder.Conflicts.Count;
        await PrepareAsync(hasLargeFile: !isLong);
        Task[] holding = await HoldAsync(failsPower);
        long leftMicros = tree.NowMicros;
        Task failing = failsPower ? FailPowerAsync() : Task.CompletedTask;
        await cluster.Scheduler.SleepAsync(Second / 2);
        bool unmounts = isLong && holding.All(task => task.IsCompleted) && random.PerMille(500);
        await (unmounts ? Holder.UnmountAsync(5 * Second) : Task.CompletedTask);
        Task[] rivalling = BeginRivals(holding, isIdle: unmounts && random.PerMille(250));
        if (isLong)
        {
            await UntilAsync([.. rivalling, failing]);
            await cluster.Scheduler.SleepAsync(random.Choose(0, 0, 40 * Second));
        }
        else
        {
            long left = leftMicros + Absences.HarmlessMicros - tree.NowMicros;
            await cluster.Scheduler.SleepAsync(random.Choose(left, random.Below(left)));
        }
        tree.Tally.Add(isLong ? "long outages" : "short outages");
        await ComeBackAsync(unmounts, failsPower: isLong && random.PerMille(300));
        await UntilAsync([.. holding, .. rivalling, failing]);
        await cluster.Scheduler.WhileAsync(() => !Holder.IsClean, Second / 10);
        await JudgeAsync(Holder.Conflicts[earlierConflicts..], isLong);
    }

    /// <param name="hasLargeFile">It takes seconds on a slow link.</param>
    private async Task PrepareAsync(bool hasLargeFile)
    {
        PlainFiles files = FilesOf(Holder);
        await files.MakeHomeAsync(Home);
        for (int i = 0; i < Contests; i++)
        {
            Entry entry = new($"{Home}/c{i}", hasLargeFile && i == 0 ? LargeBytes : SmallBytes) { Contest = Draw() };
            _entries.Add(entry);
            await files.Process.SucceedAsync("mkdir", entry.Home,
                (calls, thread) => calls.MkdirAsync(thread, entry.Home));
            foreach (Command command in entry.Contest.Setup)
            {
                SimulationException.Require(await FilesOf(Holder, entry).TryRunAsync(command), $"{command} fails");
            }
        }
        SimulationException.Require(await files.WriteAsync($"{Home}/0", OpenFlags.ReadWrite, [1], syncs: true),
            $"{Holder.Name} cannot sync {Home}");
    }

    private Contest Draw()
    {
        Command[] setup = [new(Verb.Create, "a"), new(Verb.Write, "a", Value: tree.Unique()), new(Verb.Create, "b"),
            new(Verb.Write, "b", Value: tree.Unique()), new(Verb.Mkdir, "d")];
        if (random.PerMille(200))
        {
            Command[] race = [random.Choose(new Command(Verb.Mkdir, "n"), new Command(Verb.Create, "c"))];
            return new Contest(setup, race, race);
        }
        Command[] holder = Draw(setup, random.Between(1, 6));
        return new Contest(setup, holder, Draw(random.PerMille(750) ? setup : [.. setup, .. holder], 3));
    }

    /// <summary>Commands that succeed after some others.</summary>
    private Command[] Draw(Command[] before, int count)
    {
        var model = DirectoryModel.After(before);
        List<Command> commands = [];
        while (commands.Count < count)
        {
            Verb verb = random.Choose(Enum.GetValues<Verb>());
            bool isOfDirectory = verb == Verb.Mkdir || (verb == Verb.Remove && random.PerMille(400));
            Command command = new(verb, random.Choose(isOfDirectory ? s_directories : s_files), random.Choose(s_files),
                tree.Unique());
            if (model.TryRun(command))
            {
                commands.Add(command);
            }
        }
        return [.. commands];
    }

    /// <summary>Cuts the holder off before or during its commands; for a power failure, mostly after them.</summary>
    private async Task<Task[]> HoldAsync(bool failsPower)
    {
        Task[] holding = [.. _entries.Select(HoldAsync)];
        Array.ForEach(holding, cluster.Scheduler.Spawn);
        if (failsPower || random.PerMille(400))
        {
            await cluster.Scheduler.SleepAsync(random.Below(failsPower ? Second / 10 : Second / 50));
        }
        tree.Trace?.Invoke($"fault: {Holder.Name} is cut off");
        cluster.Network.CutOff(Holder.Address);
        _isCutOff = true;
        return holding;
    }

    private async Task HoldAsync(Entry entry)
    {
        await cluster.Scheduler.SleepAsync(1);
        ContestFiles files = FilesOf(Holder, entry);
        foreach (Command command in entry.Contest.Holder)
        {
            entry.Contest.MaybeSent += _isCutOff ? 0 : 1;
            if (!await files.TryRunAsync(command))
            {
                return;
            }
            entry.Contest.HolderDone++;
        }
    }

    /// <summary>Where the holder still waits, the rival only races it. Other overlaps have too many outcomes.</summary>
    private Task[] BeginRivals(Task[] holding, bool isIdle)
    {
        foreach ((Entry entry, Task holder) in _entries.Zip(holding))
        {
            entry.Contest.Overlaps = !holder.IsCompleted;
            entry.HasRival = !isIdle && (holder.IsCompleted || entry.Contest.IsRace);
            tree.Tally.Add("contests with unsent changes",
                holder.IsCompleted && entry.Contest.MaybeSent < entry.Contest.Holder.Length ? 1 : 0);
        }
        Task[] rivalling = [.. _entries.Where(entry => entry.HasRival).Select(RivalAsync)];
        Array.ForEach(rivalling, cluster.Scheduler.Spawn);
        return rivalling;
    }

    private async Task RivalAsync(Entry entry)
    {
        ContestFiles files = FilesOf(Rival, entry);
        Contest contest = entry.Contest;
        while (contest.RivalDone < contest.Rival.Length && await files.TryRunAsync(contest.Rival[contest.RivalDone]))
        {
            contest.RivalDone++;
        }
    }

    private async Task ComeBackAsync(bool isUnmounted, bool failsPower)
    {
        tree.Trace?.Invoke("fault ends");
        cluster.Network.Reconnect(Holder.Address);
        Task mounting = isUnmounted ? cluster.MountAgainAsync(Holder) : Task.CompletedTask;
        cluster.Scheduler.Spawn(mounting);
        if (failsPower)
        {
            // In the middle of the late changes.
            const string Batches = "operation Changes";
            long batches = Holder.Invoker.Tally[Batches] + random.Below(4);
            await cluster.Scheduler.WhileAsync(() => Holder.Invoker.Tally[Batches] <= batches
                && !(mounting.IsCompleted && Holder.IsClean), Second / 2000);
            await FailPowerAsync();
        }
        await UntilAsync([mounting]);
    }

    private Task FailPowerAsync()
    {
        tree.Trace?.Invoke("fault: all replicas lose power");
        tree.Tally.Add("power failures");
        return cluster.FailPowerAsync(random);
    }

    private async Task JudgeAsync(List<Conflict> conflicts, bool isLong)
    {
        SimulationException.Require(isLong || conflicts.Count == 0,
            $"a short outage leaves a conflict: {conflicts.FirstOrDefault()}");
        foreach (Entry entry in _entries)
        {
            DirectoryModel found = await FilesOf(Rival, entry).ReadAsync();
            DirectoryModel holders = await FilesOf(Holder, entry).ReadAsync();
            SimulationException.Require(found.ToString() == holders.ToString(),
                $"after an outage {Holder.Name} has {holders} in {entry.Home}, and {Rival.Name} {found}");
            string prefix = $"/{entry.Home}/";
            string[] reported = [.. conflicts.Where(c => c.CopyPath.StartsWith(prefix, StringComparison.Ordinal))
                .Select(conflict => conflict.CopyPath[prefix.Length..])];
            Contest contest = entry.HasRival ? entry.Contest : entry.Contest with { Rival = [] };
            string? problem = contest.Judge(found, isLong ? reported : null);
            SimulationException.Require(problem is null, $"after an outage {problem}: {entry.Home} has {found}; "
                + $"{contest}; conflicts: {string.Join("; ", conflicts)}");
        }
    }

    private PlainFiles FilesOf(MountNode mount) => new(mount, tree, random, Home);

    private ContestFiles FilesOf(MountNode mount, Entry entry) => new(FilesOf(mount), entry.Home, entry.RecordBytes);

    /// <summary>Not awaited: a task with a second continuation may run that on another thread.</summary>
    private Task UntilAsync(Task[] tasks) =>
        cluster.Scheduler.WhileAsync(() => tasks.Any(task => !task.IsCompleted), Second / 10);

    private sealed record Entry(string Home, int RecordBytes)
    {
        public required Contest Contest { get; init; }

        public bool HasRival { get; set; }
    }
}
