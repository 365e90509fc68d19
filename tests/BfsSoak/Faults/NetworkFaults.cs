using BfsSoak.Checking;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>The faults of links and addresses.</summary>
internal sealed class NetworkFaults(Run run, Cluster cluster, Clients clients)
{
    /// <summary>A mount may have 16 MB to write in four copies, which must not outlast the run's timeout.</summary>
    private const int MinMountMegabits = 5;

    /// <summary>A shorter outage excuses nothing: half of what the replicas wait, as requests back off.</summary>
    private const int ShortOutageMillis = 5000;

    private Network Network => cluster.Network!;

    private Machine[] Mounts => [.. clients.All.Select(m => m.Client.Machine)];

    public ActiveFault Cut(Replica[] targets, int variant)
    {
        Machine[] inside = MachinesOf(targets), mounts = Mounts;
        if (variant / 16 % 4 == 3)
        {
            return Interrupt(mounts[variant / 64 % mounts.Length], millis: 500 + (variant % 3000));
        }
        Machine[] replicas = [.. MachinesOf(cluster.Replicas).Except(inside)];
        (string whom, Machine[] outside) = (variant % 4) switch
        {
            0 when replicas.Length > 0 => ("the other replicas", replicas),
            1 when replicas.Length > 0 => ("one other replica", replicas[..1]),
            2 => ("one mount", mounts[..1]),
            _ => ("everybody", [.. replicas, .. mounts]),
        };
        (Machine From, Machine To)[] outgoing = [.. inside.SelectMany(i => outside.Select(o => (i, o)))];
        (Machine From, Machine To)[] incoming = [.. outgoing.Select(link => (link.To, link.From))];
        (string how, (Machine From, Machine To)[] links) = (variant / 4 % 4) switch
        {
            0 => ("from {0} to {1}", outgoing),
            1 => ("from {1} to {0}", incoming),
            _ => ("between {0} and {1}", [.. outgoing, .. incoming]),
        };
        return new ActiveFault("cut the links " + how.Replace("{0}", Replica.Names(targets)).Replace("{1}", whom),
            CutLinks(links, [.. outside.Intersect(mounts)]));
    }

    /// <summary>A slow mount is not cut off: it must keep its locks and its writes.</summary>
    public ActiveFault Slow(Replica[] targets, int variant)
    {
        int megabits = (variant % 3) switch { 0 => 1, 1 => 5, _ => 50 };
        (string which, bool up, bool down) = (variant / 3 % 4) switch
        {
            0 => ("uplink", true, false),
            1 => ("downlink", false, true),
            _ => ("link", true, true),
        };
        int bufferMillis = variant / 12 % 4 == 0 ? 1000 : 100;
        // With more than f targets no progress is demanded, so a mount can have the slowest link in their place.
        bool isTooSlow = megabits < MinMountMegabits;
        Machine[] mounts = variant / 48 % 2 == 0 && (!isTooSlow || targets.Length > cluster.Shape.F) ? Mounts[..1] : [];
        Replica[] replicas = isTooSlow && mounts.Length > 0 ? [] : targets;
        return Of($"limited the {which} of {Names(replicas, mounts)} to {megabits} Mbit/s, {bufferMillis} ms of buffer",
            MachinesOf(replicas).Concat(mounts).Select(m => Network.Throttle(m, up, down, megabits, bufferMillis)));
    }

    public ActiveFault ShrinkMtu(Replica[] targets, int variant)
    {
        bool blackHole = variant % 2 == 0;
        Machine[] mounts = variant / 2 % 2 == 0 ? Mounts[..1] : [];
        return new ActiveFault($"gave {Names(targets, mounts)} {(blackHole ? "an MTU black hole" : "a small MTU")}",
            Network.ShrinkMtu([.. MachinesOf(targets), .. mounts], blackHole));
    }

    public ActiveFault BlockTcp(Replica[] targets, int variant)
    {
        bool blackHole = variant % 2 == 0;
        Machine[] mounts = variant / 2 % 2 == 0 ? Mounts[..1] : [];
        return Of($"{(blackHole ? "dropped" : "refused")} the TCP of {Names(targets, mounts)}",
            MachinesOf(targets).Concat(mounts).Distinct().Select(m => Network.BlockTcp(m, blackHole)));
    }

    /// <summary>Every two machines keep an address that works.</summary>
    /// <param name="allAnswer">No other fault is in the way, so "bfs doctor" must name the silent address.</param>
    public ActiveFault SilenceAddress(Replica[] targets, int variant, bool allAnswer)
    {
        Replica[] dualStack = [.. targets.Where(r => variant % 2 == 0 && Network.IsDualStack(r.Machine))];
        if (dualStack.Length == 0)
        {
            return Of($"listed a silent address first for {Replica.Names(targets)}",
                MachinesOf(targets).Select(Network.Names.AddSilentAddress));
        }
        ActiveFault silenced = Of($"silenced the IPv4 address of {Replica.Names(dualStack)}",
            from target in MachinesOf(dualStack)
            from other in cluster.Machines
            where other != target && Network.IsDualStack(other)
            select Network.Cut(other, target, onlyIPv4: true));
        if (allAnswer)
        {
            string named = $"but not at {Network.Of(dualStack[0].Machine).IPv4}";
            run.Retry("bfs doctor to name the silent address",
                () => cluster.Admin.Bfs("doctor", "--json").Output is var said && said.Contains(named) ? null : said);
        }
        return silenced;
    }

    private static Machine[] MachinesOf(Replica[] replicas) => [.. replicas.Select(r => r.Machine)];

    private static string Names(Replica[] replicas, Machine[] mounts) =>
        replicas.Length == 0 ? $"mount {mounts[0].Name}"
            : Replica.Names(replicas) + string.Concat(mounts.Select(m => $" and mount {m.Name}"));

    /// <param name="injections">Enumerating them injects the fault.</param>
    private static ActiveFault Of(string description, IEnumerable<Action> injections)
    {
        Action[] repairs = [.. injections];
        return new ActiveFault(description, () => Array.ForEach(repairs, repair => repair()));
    }

    /// <summary>A short outage of one mount, which is over when the next fault comes.</summary>
    private ActiveFault Interrupt(Machine mount, int millis)
    {
        Action repair = CutLinks([.. cluster.Replicas.Select(replica => (mount, replica.Machine))], [mount]);
        run.Sleep(millis);
        repair();
        return new ActiveFault($"cut mount {mount.Name} off for {millis} ms");
    }

    /// <param name="mounts">They count as cut off once the outage is no longer short.</param>
    /// <returns>The repair.</returns>
    private Action CutLinks((Machine From, Machine To)[] links, Machine[] mounts)
    {
        Timer timer = new(_ => Array.ForEach(mounts, mount => run.History.Add("soak", Step.CutOff, mount.Name)),
            state: null, ShortOutageMillis, Timeout.Infinite);
        Action[] repairs = [.. links.Select(link => Network.Cut(link.From, link.To))];
        return () =>
        {
            Array.ForEach(repairs, repair => repair());
            timer.Dispose();
        };
    }
}
