using BfsCore;
using BfsCore.Model;
using BfsSim.Byzantine;
using BfsSim.Storage;

namespace BfsSim.Combined;

/// <summary>
/// Stops, starts and repairs the replicas' machines, and keeps the fault budget: at most f machines have a
/// <see cref="Flaws">flaw</see> at a time. Crashes and power failures are outside the budget.
/// </summary>
internal sealed class Fleet(World world, SimRandom random)
{
    private readonly Machine[] _machines = world.Machines;
    private readonly FaultyReplica?[] _liars = new FaultyReplica?[world.Machines.Length];
    private readonly SeqNum[] _savedWhenFull = new SeqNum[world.Machines.Length];

    /// <summary>Whether one more flaw at this machine leaves 2f+1 that vote.</summary>
    public bool Tolerates(Machine victim) => _machines.Count(m => m != victim && m.IsImpaired) < world.Config.F;

    /// <summary>The same at a power failure of all, after which those without a flaw restart together.</summary>
    public bool ToleratesInBlackout(Machine victim) =>
        _machines.Count(m => m != victim && m.Flaws != Flaws.None) < world.Config.F;

    /// <summary>Takes note of the machines that have got over their faults.</summary>
    public void Refresh()
    {
        foreach (Machine machine in _machines.Where(m => m.IsUp))
        {
            if (machine.Has(Flaws.Gone))
            {
                // A process that had ended on a full disk starts again by itself.
                Stop(machine);
                continue;
            }
            if (machine.RecoveryPending && machine.Replica.Recovery.Phase == RecoveryPhase.None)
            {
                // Likewise, and not for the recovery that its monitor wants.
                Restart(machine);
                continue;
            }
            machine.Forgot &= machine.Replica.MayHaveLostVotes;
            machine.RecoveryPending &= machine.Replica.Recovery.Phase != RecoveryPhase.Recovered;
            Flaws over = (machine.Node.Disk.IsBlank ? Flaws.None : Flaws.Blank)
                | (machine.RecoveryPending ? Flaws.None : Flaws.Tainted)
                | (!machine.Node.Disk.IsFull && machine.Node.Disk.SavedCheckpoint > _savedWhenFull[machine.Address]
                    ? Flaws.Unsaved : Flaws.None);
            if (machine.Has(over) && IsComplete(machine) && world.Disks.IsUpToDate(machine))
            {
                world.Note($"replica {machine.Address} is no longer {machine.Flaws & over}");
                machine.Flaws &= ~over;
            }
        }
    }

    private static bool IsComplete(Machine machine) =>
        machine.Replica is { IsSilent: false, ImageNeeded: false, StateIsWhole: true, IsProvisional: false };

    /// <summary>Ends the process, and starts another one after a while.</summary>
    /// <param name="cleanly">It saves first, as on SIGTERM.</param>
    public void Restart(Machine machine, bool cleanly = false)
    {
        Stop(machine, cleanly);
        int stops = machine.Stops;
        world.Events.After(random.Below(random.Choose(20_000, 300_000, 300_000, 1_500_000)), () =>
        {
            if (machine.Stops == stops)
            {
                Start(machine);
            }
        });
    }

    private void Stop(Machine machine, bool cleanly = false)
    {
        machine.Stops++;
        if (machine.IsUp)
        {
            world.Note($"stop of {machine}");
            machine.MustReplay = machine.Flaws == Flaws.None && IsComplete(machine)
                ? machine.Replica.LastCommitted : default;
            (cleanly ? machine.Node.Stop : (Action)machine.Node.Crash)();
        }
    }

    public void Start(Machine machine)
    {
        if (machine.IsUp || machine.Has(Flaws.Gone))
        {
            return;
        }
        machine.Node.Restart(machine.RecoveryPending);
        world.Note($"start of {machine}");
        SimulationException.Require(!machine.IsUp || machine.Replica.LastCommitted >= machine.MustReplay,
            $"{machine} had committed {machine.MustReplay} before its process ended");
    }

    public void RestartToVote(Machine machine)
    {
        Stop(machine, cleanly: true);
        machine.Node.Restart(machine.RecoveryPending, votesAnyway: true);
    }

    /// <returns>Whether more than f replicas may have forgotten their votes.</returns>
    /// <param name="loss">What all the disks lose; null if each loses something else.</param>
    public bool FailPower(IReadOnlyCollection<Machine> victims, PowerLoss? loss = null)
    {
        world.Note($"power failure at {string.Join(", ", victims.Select(m => m.Address))}");
        foreach (Machine machine in victims)
        {
            Restart(machine);
            machine.Node.Disk.FailPower(
                loss ?? random.Choose(PowerLoss.None, PowerLoss.Some, PowerLoss.All, PowerLoss.All));
            (machine.Forgot, machine.MustReplay) = (true, default);
            if (machine.Has(Flaws.LyingDisk))
            {
                world.Occurred.Add(Feature.LyingDisk);
            }
        }
        if (_machines.Count(m => m.IsImpaired) <= world.Config.F)
        {
            return false;
        }
        if (!world.SyncsEveryVote)
        {
            world.Promises.AllowUndoing();
            world.Executions.AllowUndoing();
        }
        return true;
    }

    public void LoseDisk(Machine machine)
    {
        world.Note($"replica {machine.Address} loses its disk");
        Restart(machine);
        machine.Node.LoseDisk();
        (machine.Flaws, machine.MustReplay) = (machine.Flaws | Flaws.Blank, default);
        _savedWhenFull[machine.Address] = default;
    }

    public void LoseImage(Machine machine)
    {
        world.Note($"replica {machine.Address} loses its image");
        Restart(machine);
        machine.Node.Disk.LoseImage();
        (machine.Flaws, machine.MustReplay) = (machine.Flaws | Flaws.Damaged, default);
        _savedWhenFull[machine.Address] = default;
    }

    public void SetDiskFull(Machine machine, bool full)
    {
        world.Note($"the disk of replica {machine.Address} {(full ? "is full" : "has room")}");
        (machine.Node.Disk.IsFull, machine.MustReplay) = (full, default);
        machine.Flaws |= full ? Flaws.Unsaved : Flaws.None;
        _savedWhenFull[machine.Address] = machine.Node.Disk.SavedCheckpoint;
    }

    public void MakeDiskLie(Machine machine)
    {
        world.Note($"the disk of replica {machine.Address} lies");
        machine.Node.Disk.Lies = true;
        machine.Flaws |= Flaws.LyingDisk;
    }

    public void MakeLie(Machine machine)
    {
        int address = machine.Address;
        FaultyReplica? liar = null;
        _liars[address] = liar = new FaultyReplica(machine.Node, world.Config, world.Events, random.Fork(), world.Tally,
            (to, message) =>
            {
                if (_liars[address] == liar)
                {
                    world.Network.Carry(address, to, message);
                }
            });
        ISendStrategy strategy = random.Choose([.. StrategyLibrary.ForCombined])(liar);
        world.Note($"replica {address} lies: {strategy.GetType().Name}");
        machine.Flaws |= Flaws.Lies;
        world.Network.SetStrategy(address,
            world.WithChunkLies(liar, world.WithBulkLies(liar, new Chain(new CreditLiar(liar), strategy))));
    }

    /// <summary>Its monitor restarts it for a recovery, which also ends its lies and those of its disk.</summary>
    public void Recover(Machine machine)
    {
        world.Note($"recovery of replica {machine.Address}");
        if (machine.IsUp)
        {
            _ = machine.Replica.HandOver();
        }
        Restart(machine, cleanly: random.PerMille(500));
        EndLies(machine);
        machine.RecoveryPending = true;
    }

    /// <summary>The successor of a replaced replica starts.</summary>
    public void Install(Machine machine, ClusterConfig members)
    {
        Stop(machine);
        EndLies(machine);
        (machine.Flaws, machine.RecoveryPending) = (Flaws.Blank | (machine.Flaws & Flaws.WrongClock), false);
        machine.Node.Disk.IsFull = false;
        machine.Node.MoveTo(members, members.Replicas[machine.Address].PublicKey);
        world.Note($"successor: {machine}");
    }

    private void EndLies(Machine machine)
    {
        _liars[machine.Address]?.Lose();
        _liars[machine.Address] = null;
        world.Network.SetStrategy(machine.Address, null);
        machine.Node.Disk.Lies = false;
        if (!machine.IsTrusted)
        {
            machine.Flaws = (machine.Flaws & ~(Flaws.Lies | Flaws.LyingDisk)) | Flaws.Tainted;
        }
    }
}
