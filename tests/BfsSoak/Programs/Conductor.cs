using BfsSoak.Checking;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Programs;

/// <summary>Plays rounds: gives the programs their orders, and waits for them. It never touches a mount.</summary>
internal sealed class Conductor(Run run, Cluster cluster)
{
    private const int LogDelayMillis = 3000;
    private const int MaxExtensions = 4;
    private const int HolderPollMillis = 3000;

    private int _rounds;
    private int _orders;
    private int _generation;

    private sealed record Player(Mount Mount, int Index, int Slot)
    {
        public ProgramProcess Program => Mount.Programs[Index];
    }

    private string Directory => $"r{_rounds}";

    /// <summary>Plays a round, and fails the run if its history is wrong.</summary>
    public void Play(Round round, Mount[] mounts)
    {
        int Losses() => mounts.Sum(m => m.Client.Machine.LostDelegations);
        int before = Losses();
        bool excused = false;
        try
        {
            Conduct(round, mounts);
            if (run.Observer.HasSuspicion)
            {
                // Only the relay can tell whether it was away for too long, and only afterwards.
                run.Sleep(LogDelayMillis);
                excused = Losses() > before || run.Observer.MayHideLoss;
                if (excused)
                {
                    run.Say($"  in {Directory}, changes of a mount that was cut off were late");
                }
            }
        }
        finally
        {
            run.Observer.Decide(excused || run.IsOver);
        }
    }

    private void Conduct(Round round, Mount[] mounts)
    {
        _rounds++;
        run.History.Add("soak", Step.Round, Directory, $"{round}");
        Mount focus = mounts[round.Focus % mounts.Length];
        Player[] players = [.. mounts.SelectMany(m => Enumerable.Range(0, round.Programs).Select(i => (m, i)))
            .Take(Order.MaxSlots).Select((player, slot) => new Player(player.m, player.i, slot))];
        Player host = players.FirstOrDefault(p => p.Mount != focus) ?? players[0];
        Command(round, [host], Mode.Prepare);
        bool isPrepared = !host.Mount.IsDoomed && !run.Observer.HasFailed(host.Program.Actor);
        if (isPrepared)
        {
            Action? resume = null;
            foreach (Phase phase in round.Phases.TakeWhile(_ => resume is not null || !run.Observer.HasSuspicion))
            {
                resume = Play(round, phase, players, focus, resume);
            }
            // In two steps: closing would release a lock that was left behind, and hide that others wait for it.
            Command(round, players, Mode.Pause);
        }
        Command(round, players, Mode.Rest);
        // A host that was killed may not have made the directory.
        Command(round, [.. players.Where(p => isPrepared && !p.Mount.IsDoomed).TakeLast(1)], Mode.Sweep);
    }

    /// <param name="resume">Continues what the last phase stopped.</param>
    /// <returns>The same for this phase.</returns>
    private Action? Play(Round round, Phase phase, Player[] players, Mount focus, Action? resume)
    {
        if (!phase.KeepsNames)
        {
            _generation++;
        }
        ILookup<Part, Player> parts = players.ToLookup(p => (p.Mount == focus, p.Index) switch
        {
            (false, _) => phase.Others,
            (true, 0) => phase.Lead,
            _ => phase.Neighbours,
        });
        Player[] In(params Mode[] modes) => [.. parts.Where(p => modes.Contains(p.Key.Mode)).SelectMany(p => p)];
        foreach (IGrouping<Part, Player> part in parts)
        {
            Tell(round, part, part.Key);
        }
        // After the orders, so that calls are waiting when a mount wakes up.
        resume?.Invoke();
        AwaitAll(In(Mode.Pause, Mode.Rest), "to pause");
        if (In(Mode.Hold) is [_, ..] holders)
        {
            // The others may be waiting for this one's lock.
            run.Await("a program to get a lock", () =>
                holders.Any(p => p.Mount.IsDoomed || p.Program.HasComplied) ? null : "none has");
        }
        resume = Stop(phase.Stopped, focus);
        int enough = run.Observer.ProgramSteps + phase.MinSteps;
        run.Sleep(phase.Millis);
        for (int i = 0; i < MaxExtensions && run.Observer.ProgramSteps < enough; i++)
        {
            run.Sleep(phase.Millis);
        }
        if (phase.AwaitsHolders)
        {
            AwaitHolders(round.HolderWaitMillis);
        }
        if (phase.IsSampled)
        {
            run.Holders.Sample(cluster.Sessions());
        }
        if (phase.EndsWithKill)
        {
            run.Say($"  the relay of mount {focus.Name} is killed");
            focus.Kill();
            run.Holders.NoteKill(cluster.Sessions(), focus.Client.Id);
        }
        return resume;
    }

    /// <summary>It may be in vain: faults, a busy machine and a revocation all keep mounts from holding.</summary>
    private void AwaitHolders(int millis)
    {
        double began = run.History.Seconds;
        while (HolderCensus.LacksHolders(cluster.Sessions()))
        {
            if (run.History.Seconds - began > millis / 1000.0)
            {
                run.Say($"  {Directory} goes on with fewer than two holders");
                return;
            }
            run.Sleep(HolderPollMillis);
        }
        run.Say($"  {Directory} has several holders after {run.History.Seconds - began:F0} s");
    }

    private Action? Stop(Stopped stopped, Mount focus)
    {
        if (stopped == Stopped.Nobody)
        {
            return null;
        }
        bool sleeps = stopped == Stopped.FocusMount;
        Machine[] machines = sleeps ? [focus.Client.Machine] : [.. cluster.Replicas.Select(r => r.Machine)];
        if (sleeps)
        {
            run.History.Add("soak", Step.CutOff, focus.Client.Machine.Name);
        }
        run.Say(sleeps ? $"  mount {focus.Name} sleeps" : "  all replicas are stopped");
        Array.ForEach(machines, m => m.Signal(Posix.Stop));
        return () =>
        {
            Array.ForEach(machines, m => m.Signal(Posix.Continue));
            run.History.Add("soak", Step.Calm);
        };
    }

    private void Command(Round round, Player[] players, Mode mode)
    {
        Tell(round, players, new Part(mode));
        AwaitAll(players, $"to {mode.ToString().ToLowerInvariant()}");
    }

    private void Tell(Round round, IEnumerable<Player> players, Part part)
    {
        foreach (Player player in players)
        {
            player.Program.Tell(new Order(++_orders, Directory, player.Slot, _generation, part.Mode, part.Activities,
                round.Signals, round.PauseMillis, part.VisitMillis));
        }
    }

    private void AwaitAll(Player[] players, string what) => run.Await($"the random programs {what}", () =>
        players.Where(p => !p.Program.HasComplied && !p.Mount.IsDoomed).ToArray() is [_, ..] busy
            ? string.Join("; ", busy.Select(p => run.Observer.LastStepOf(p.Program.Actor))) : null);
}
