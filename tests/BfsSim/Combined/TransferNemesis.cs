namespace BfsSim.Combined;

/// <summary>
/// Lets replicas fall behind, and interrupts their transfers right after a partial save. The <see cref="Nemesis"/>'s
/// liars, resizes and other faults go on beside that.
/// </summary>
internal sealed class TransferNemesis(World world, Fleet fleet, Nemesis nemesis, SimRandom random)
{
    private const int LongestFullMicros = 1_500_000;

    private int _interruptions = random.Between(2, 8);

    public void Begin()
    {
        for (int times = random.Between(1, 3); times > 0; times--)
        {
            nemesis.Attempt(random.Below(world.Options.HealMicros / 2), LetFallBehind);
        }
        world.Transfers.SavesPartial = machine =>
        {
            if (_interruptions > 0 && random.PerMille(400))
            {
                _interruptions--;
                nemesis.Attempt(random.Below(3 * world.Options.SlowestDiskMicros), () => Interrupt(machine));
            }
        };
    }

    private bool LetFallBehind()
    {
        if (nemesis.Victim(_ => true) is not { } victim)
        {
            return false;
        }
        if (random.PerMille(300))
        {
            nemesis.Attempt(world.Options.HealMicros / 4, () => LoseDisk(victim));
            return true;
        }
        world.Note($"replica {victim.Address} is cut off, to fall behind");
        world.Network.CutOff(victim.Address);
        world.Events.After(random.Below(world.Options.HealMicros / 2), () => world.Network.Reconnect(victim.Address));
        return true;
    }

    private bool LoseDisk(Machine victim)
    {
        if (victim.Has(Flaws.Gone) || !fleet.Tolerates(victim))
        {
            return false;
        }
        fleet.LoseDisk(victim);
        return nemesis.Happened(Feature.LostDisk);
    }

    private bool Interrupt(Machine machine)
    {
        (string what, Action<Machine> interrupt) = random.Choose<(string, Action<Machine>)>(
            ("a crash", m => fleet.Restart(m)),
            ("a stop", m => fleet.Restart(m, cleanly: true)),
            ("its power failure", m => nemesis.CutPower([m])),
            ("a total power failure", _ => nemesis.CutPower(world.Machines)),
            ("a view change", _ => ChangeView()),
            ("a full disk", FillDisk),
            ("a crash of a source", _ => fleet.Restart(random.Choose(world.Machines))));
        world.Note($"the transfer of replica {machine.Address} meets {what}");
        world.Tally.Add($"transfer meets {what}");
        interrupt(machine);
        return true;
    }

    private void ChangeView()
    {
        foreach (Machine machine in world.Machines.Where(m => m.IsUp && m.Replica.HandOver()))
        {
            machine.Node.WakeUpSoon();
        }
    }

    private void FillDisk(Machine machine)
    {
        if (!machine.Node.Disk.IsFull && !machine.Has(Flaws.Gone) && fleet.Tolerates(machine))
        {
            fleet.SetDiskFull(machine, full: true);
            world.Events.After(random.Below(LongestFullMicros), () => nemesis.FreeDisk(machine));
        }
    }
}
