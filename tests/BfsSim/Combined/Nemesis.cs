using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsSim.Byzantine;
using BfsSim.Nodes;
using BfsSim.Storage;

namespace BfsSim.Combined;

/// <summary>
/// Schedules the enabled faults and operations at random times. One that the <see cref="Fleet"/>'s budget does not
/// allow is tried again later. Faults hide in short windows, so acknowledgments, recoveries and restarts also provoke
/// power failures and crashes right after them.
/// </summary>
internal sealed class Nemesis(World world, Fleet fleet, FeatureSet enabled, SimRandom random)
{
    private const int RetryMicros = 150_000;
    private const int LongestFaultMicros = 2_000_000;
    private const long HourNanos = 3_600_000_000_000;

    private readonly Machine[] _machines = world.Machines;
    private readonly HashSet<LedgerClient> _revoked = [];

    /// <summary>Hit more often than the others, so that faults meet on one machine.</summary>
    private readonly Machine _favorite = random.Choose(world.Machines);
    private int _provocations = random.Between(1, 4);

    /// <summary>How far the clocks of all replicas are from true time.</summary>
    public long ClockOffsetNanos { get; private set; }

    /// <summary>A machine whose next recovery depends on what the last one, or its predecessor, left.</summary>
    public Machine? Suspect { get; private set; }

    private bool HasEnded => world.Network.Healed;

    public void Begin()
    {
        Schedule(Feature.Liar, 2, () => Afflict(Feature.Liar, m => !m.Has(Flaws.Lies), fleet.MakeLie));
        Schedule(Feature.Partition, 5, Partition);
        Schedule(Feature.Crash, 4, Crash);
        Schedule(Feature.PartialPowerFailure, 3, () => FailPower(total: false));
        Schedule(Feature.TotalPowerFailure, 2, () => FailPower(total: true));
        Schedule(Feature.LyingDisk, 2, MakeDiskLie);
        Schedule(Feature.LostDisk, 2, () => Afflict(Feature.LostDisk, _ => true, fleet.LoseDisk));
        Schedule(Feature.FullDisk, 3, FillDisks);
        Schedule(Feature.Recovery, 3, Recover);
        Schedule(Feature.Replacement, 3, Replace);
        Schedule(Feature.AddedClient, 1, AddClient);
        Schedule(Feature.RevokedClient, 2, RevokeClient);
        Schedule(Feature.VersionSwitch, 1, Upgrade);
        Schedule(Feature.ClockJump, 3, MoveClocks);
        Schedule(Feature.AbsentClient, 1, SendClientAway);
        Schedule(Feature.RackFailure, 2, FailRack);
        foreach (LedgerClient client in world.Clients)
        {
            client.MadeDurable = () => Provoke(60, 1_000);
        }
        foreach (ClientNode client in world.LyingClients)
        {
            Corrupt(client);
        }
    }

    /// <summary>
    /// Ends the faults: the network heals, clocks agree, disks have space, and machines run. Replicas and clients
    /// keep lying, and a lost machine stays lost.
    /// </summary>
    public void End()
    {
        world.Note("faults end");
        world.Network.Heal();
        world.Filters.Clear();
        if (random.PerMille(800))
        {
            ClockOffsetNanos = 0;
        }
        foreach (Machine machine in _machines)
        {
            CorrectClock(machine);
            FreeDisk(machine);
            fleet.Start(machine);
        }
    }

    private void Schedule(Feature feature, int mostTimes, Func<bool> attempt)
    {
        for (int times = enabled.Has(feature) ? random.Between(1, mostTimes) : 0; times > 0; times--)
        {
            Attempt(random.Below(world.Options.HealMicros * 4 / 5), attempt);
        }
    }

    public void Attempt(long delayMicros, Func<bool> attempt, long retryMicros = RetryMicros) =>
        After(delayMicros, () =>
        {
            if (!attempt())
            {
                Attempt(retryMicros, attempt, retryMicros);
            }
        });

    private void After(long delayMicros, Action action) => world.Events.After(delayMicros, () =>
    {
        if (!HasEnded)
        {
            fleet.Refresh();
            action();
        }
    });

    private void Later(Action action) => After(random.Below(LongestFaultMicros), action);

    private Machine AnyMachine() => random.PerMille(400) ? _favorite : random.Choose(_machines);

    public bool Happened(Feature feature)
    {
        world.Occurred.Add(feature);
        world.Tally.Add($"nemesis: {feature}");
        return true;
    }

    /// <summary>A machine that may get one more flaw; null if the budget is spent on others.</summary>
    public Machine? Victim(Func<Machine, bool> fits) =>
        _machines.Prepend(AnyMachine()).FirstOrDefault(m => !m.Has(Flaws.Gone) && fits(m) && fleet.Tolerates(m));

    private bool Afflict(Feature feature, Func<Machine, bool> fits, Action<Machine> fault)
    {
        if (Victim(fits) is not { } victim)
        {
            return false;
        }
        fault(victim);
        return Happened(feature);
    }

    private void Provoke(int perMille, long withinMicros)
    {
        if (_provocations == 0 || !random.PerMille(perMille))
        {
            return;
        }
        _provocations--;
        Feature feature = random.Choose(Feature.TotalPowerFailure, Feature.TotalPowerFailure,
            Feature.PartialPowerFailure, Feature.Crash);
        if (enabled.Has(feature))
        {
            After(random.Below(withinMicros),
                () => _ = feature == Feature.Crash ? Crash() : FailPower(feature == Feature.TotalPowerFailure));
        }
    }

    /// <summary>One node, or a group, is cut off in one direction or both; or one kind of message is.</summary>
    private bool Partition()
    {
        if (random.PerMille(400))
        {
            (int, MessageTag) filter = (AnyMachine().Address, random.Choose(MessageTag.PrePrepare, MessageTag.Prepare,
                MessageTag.Commit, MessageTag.Checkpoint, MessageTag.OnDisk, MessageTag.OnDisk, MessageTag.ViewChange,
                MessageTag.NewView, MessageTag.ReplyStable, MessageTag.Member));
            world.Note($"dropped: {filter}");
            world.Filters.Add(filter);
            Later(() => world.Filters.Remove(filter));
            return Happened(Feature.Partition);
        }
        ulong group = random.PerMille(500) ? 1UL << AnyMachine().Address : random.NextUInt64();
        bool oneWay = random.PerMille(300);
        world.Note($"partition {group & 0xffff:b}{(oneWay ? ", one-way" : "")}");
        world.Network.Part(group, oneWay, world.Network.Cut);
        Later(() => world.Network.Part(group, oneWay, world.Network.Mend));
        return Happened(Feature.Partition);
    }

    private bool Crash()
    {
        bool cleanly = random.PerMille(250);
        Array.ForEach(random.PerMille(350) ? _machines : SomeMachines(), m => fleet.Restart(m, cleanly));
        if (random.PerMille(200))
        {
            random.Choose(world.Clients).Restart();
        }
        return Happened(Feature.Crash);
    }

    /// <summary>At least one and not all; few more often than many.</summary>
    private Machine[] SomeMachines() =>
        [.. Enumerable.Range(0, random.Choose(1, 1, random.Between(1, _machines.Length - 1), _machines.Length))
            .Select(_ => AnyMachine()).Distinct().Take(_machines.Length - 1)];

    private bool FailPower(bool total)
    {
        Machine[] victims = total ? _machines : SomeMachines();
        Machine victim = victims.FirstOrDefault(m => m.Flaws != Flaws.None) ?? random.Choose(victims);
        if (!victim.Has(Flaws.Gone) && (total ? fleet.ToleratesInBlackout(victim) : fleet.Tolerates(victim)))
        {
            if (enabled.Has(Feature.MissingReplica) && random.PerMille(400))
            {
                NeverReturn(victim);
            }
            else if (enabled.Has(Feature.LostDisk) && random.PerMille(200))
            {
                fleet.LoseDisk(victim);
                Happened(Feature.LostDisk);
            }
        }
        CutPower(victims);
        return Happened(total ? Feature.TotalPowerFailure : Feature.PartialPowerFailure);
    }

    private void NeverReturn(Machine machine)
    {
        world.Note($"replica {machine.Address} does not return");
        machine.Flaws |= Flaws.Gone;
        Happened(Feature.MissingReplica);
    }

    public void CutPower(Machine[] victims, PowerLoss? loss = null)
    {
        if (fleet.FailPower(victims, loss))
        {
            foreach (LedgerClient client in world.Clients)
            {
                if (!enabled.Has(Feature.SurvivingClient) || random.PerMille(200))
                {
                    client.Restart();
                }
                else if (client.Last is not null)
                {
                    world.Occurred.Add(Feature.SurvivingClient);
                }
            }
        }
        Provoke(300, LongestFaultMicros);
    }

    /// <summary>
    /// A rack fails by degrees, so that the f replicas outside it know more than those that restart without them. The
    /// power outside may fail before the rack's, with it, or not at all.
    /// </summary>
    private bool FailRack()
    {
        int first = random.Below(_machines.Length);
        Machine[] order = [.. _machines[first..], .. _machines[..first]];
        Machine[] outside = order[..world.Config.F], rack = order[world.Config.F..];
        world.Note($"the rack of replicas {string.Join(", ", rack.Select(m => m.Address))} begins to fail");
        if (random.PerMille(300))
        {
            CutPower(outside);
        }
        if (enabled.Has(Feature.LyingDisk) && !rack[^1].Has(Flaws.Gone) && fleet.Tolerates(rack[^1]))
        {
            fleet.MakeDiskLie(rack[^1]);
        }
        MessageTag lost = random.Choose(MessageTag.Commit, MessageTag.OnDisk, MessageTag.OnDisk, MessageTag.Checkpoint);
        (int, MessageTag)[] filters = random.PerMille(700) ? [.. rack.Select(m => (m.Address, lost))] : [];
        ulong lagging = random.PerMille(500) ? 1UL << random.Choose(rack).Address : 0;
        world.Filters.AddRange(filters);
        world.Network.Part(lagging, oneWay: false, world.Network.Cut);
        After(random.Below(random.Choose(100_000, 600_000)), () =>
        {
            Array.ForEach(filters, filter => world.Filters.Remove(filter));
            world.Network.Part(lagging, oneWay: false, world.Network.Mend);
            if (enabled.Has(Feature.MissingReplica) && random.PerMille(300) && fleet.ToleratesInBlackout(rack[0]))
            {
                NeverReturn(rack[0]);
            }
            CutPower(random.PerMille(300) ? _machines : rack, PowerLoss.All);
            Isolate(outside, mayLeave: rack[^1]);
            Happened(Feature.RackFailure);
        });
        return true;
    }

    /// <summary>
    /// Cuts off the replicas outside a rack for a while. They may crash meanwhile, so that only their logs remember,
    /// and a replica of the rack may be lost before they return, so that the others depend on them.
    /// </summary>
    private void Isolate(Machine[] outside, Machine mayLeave)
    {
        Array.ForEach(outside, m => world.Network.CutOff(m.Address));
        if (random.PerMille(400))
        {
            Array.ForEach(outside, m => fleet.Restart(m));
        }
        Later(() =>
        {
            if (enabled.Has(Feature.MissingReplica) && random.PerMille(500) && fleet.ToleratesInBlackout(mayLeave))
            {
                NeverReturn(mayLeave);
                fleet.Refresh();
            }
            Array.ForEach(outside, m => world.Network.Reconnect(m.Address));
        });
    }

    private bool MakeDiskLie()
    {
        if (Victim(m => !m.Has(Flaws.LyingDisk)) is not { } victim)
        {
            return false;
        }
        fleet.MakeDiskLie(victim);
        Later(() => FailPower(enabled.Has(Feature.TotalPowerFailure)));
        return true;
    }

    /// <summary>One disk is full; or several run short, so that the service refuses what needs space.</summary>
    private bool FillDisks()
    {
        if (world.Options.Files && random.PerMille(400))
        {
            foreach (Machine machine in SomeMachines())
            {
                machine.Node.SpaceBytes = random.Below(world.Config.ServiceStateBytes / 4);
                Later(() => machine.Node.SpaceBytes = null);
            }
            return Happened(Feature.FullDisk);
        }
        return Afflict(Feature.FullDisk, m => !m.Node.Disk.IsFull, machine =>
        {
            fleet.SetDiskFull(machine, full: true);
            Later(() => FreeDisk(machine));
        });
    }

    public void FreeDisk(Machine machine)
    {
        machine.Node.SpaceBytes = null;
        if (machine.Node.Disk.IsFull)
        {
            fleet.SetDiskFull(machine, full: false);
        }
    }

    /// <summary>Like a monitor: not while another replica recovers or is down (pitfall 40).</summary>
    private bool Recover()
    {
        Machine machine = (random.PerMille(500) ? Array.Find(_machines, m => !m.IsTrusted) : null) ?? AnyMachine();
        if (Array.Exists(_machines, m => !m.IsUp || m.RecoveryPending))
        {
            return false;
        }
        fleet.Recover(machine);
        Suspect = machine;
        Provoke(500, random.Choose(20_000, 400_000));
        return Happened(Feature.Recovery);
    }

    private bool Replace()
    {
        if (!world.Admin.IsIdle || _machines.Prepend(AnyMachine()).FirstOrDefault(fleet.Tolerates) is not { } machine)
        {
            return false;
        }
        Replace(machine, Successor(machine));
        return true;
    }

    /// <summary>The draft of a replacement, with a key that no other has.</summary>
    public MemberChange Successor(Machine machine) => new()
    {
        Number = 0,
        Principal = machine.Address,
        Host = "successor",
        Port = 1 + (world.HasRealKeys ? machine.Address : 0),
        PublicKey = world.KeyOf(world.Admin.Confirmed.Count + 1),
    };

    /// <param name="change">A replacement, or the acceptance of an invitation.</param>
    public void Replace(Machine machine, MemberChange change, Action? confirmed = null)
    {
        world.Note($"replica {machine.Address} is to be replaced");
        machine.Flaws |= Flaws.Retiring;
        if (world.IsVersionDurable && random.PerMille(400))
        {
            RetiredKey.Abuse(world, machine.Address, random.Fork());
        }
        Change(change, () =>
        {
            fleet.Install(machine, world.Admin.Members);
            Suspect = machine;
            Happened(Feature.Replacement);
            confirmed?.Invoke();
        });
    }

    private bool AddClient()
    {
        if (!world.Admin.IsIdle)
        {
            return false;
        }
        if (Array.Find(world.Clients, c => !c.IsMember) is not { } client)
        {
            // It has joined by invitation.
            return true;
        }
        world.Note($"{client.Id} is to be added");
        client.IsMember = true;
        bool squash = random.PerMille(500);
        Change(new MemberChange
        {
            Number = 0,
            Principal = client.Id.Value,
            Name = "restricted",
            PublicKey = client.PublicKey,
            RootSquash = squash,
            AllowedUids = squash ? [] : [1000],
        }, () => { });
        return true;
    }

    /// <summary>Any but the first, which has to work in the end.</summary>
    private bool RevokeClient()
    {
        LedgerClient client = random.Choose(world.Clients.AsSpan(1));
        if (!world.Admin.IsIdle || !client.IsMember || PlaceNemesis.IsLast(world.Admin.Members.FindClient(client.Id)!)
            || !_revoked.Add(client))
        {
            return false;
        }
        world.Note($"{client.Id} is to be revoked");
        world.Promises.RevocationProposed(client.Id);
        Change(ChangeOf.Revocation(world.Admin.Members, client.Id),
            () => world.Promises.RevocationConfirmed(client.Id));
        return true;
    }

    public void Change(MemberChange change, Action confirmed)
    {
        Provoke(150, 30_000);
        world.Admin.Propose(change, () =>
        {
            confirmed();
            Provoke(400, random.Choose(1_000, 500_000));
        });
    }

    public void Register(RegistrationRequest request, Action confirmed)
    {
        Provoke(150, 30_000);
        world.Admin.Register(request, () =>
        {
            confirmed();
            Provoke(400, random.Choose(1_000, 500_000));
        });
    }

    /// <summary>A rolling upgrade to the latest version.</summary>
    public bool Upgrade()
    {
        foreach (Machine machine in _machines)
        {
            After(random.Below(LongestFaultMicros / 4), () =>
            {
                machine.Node.Speaks = ProtocolVersion.Latest;
                fleet.Restart(machine, cleanly: random.PerMille(700));
            });
        }
        return true;
    }

    /// <summary>
    /// One clock is wrong for a while, or all jump by hours or are corrected. Earlier versions do not survive that.
    /// </summary>
    private bool MoveClocks()
    {
        if (!world.IsVersionDurable)
        {
            return false;
        }
        long offset = random.Choose(-1, 1, 1) * random.Between(1, 12) * HourNanos;
        if (random.PerMille(250))
        {
            return Afflict(Feature.ClockJump, _ => true, machine =>
            {
                world.Note($"the clock of replica {machine.Address} is off by {offset / HourNanos} h");
                machine.Flaws |= Flaws.WrongClock;
                machine.Node.AheadNanos += offset;
                Later(() => CorrectClock(machine));
            });
        }
        ClockOffsetNanos = ClockOffsetNanos == 0 ? offset : 0;
        world.Note($"all clocks are off by {ClockOffsetNanos / HourNanos} h");
        long spread = random.Choose(1_000, 300_000);
        foreach (Machine machine in _machines)
        {
            After(random.Below(spread), () => CorrectClock(machine));
        }
        return Happened(Feature.ClockJump);
    }

    /// <summary>All clocks jump forward together.</summary>
    public bool AdvanceClocks(long nanos)
    {
        if (!world.IsVersionDurable)
        {
            return false;
        }
        world.Note($"all clocks advance by {nanos / 1_000_000_000} s");
        ClockOffsetNanos += nanos;
        Array.ForEach(_machines, machine => machine.Node.AheadNanos += nanos);
        return Happened(Feature.ClockJump);
    }

    private void CorrectClock(Machine machine)
    {
        machine.Node.AheadNanos = ClockOffsetNanos;
        machine.Flaws &= ~Flaws.WrongClock;
    }

    /// <summary>Disconnects a client, idle or retrying, until the faults end; it may return as a new process.</summary>
    private bool SendClientAway()
    {
        LedgerClient client = random.Choose(world.Clients.AsSpan(..^World.SpareClients));
        world.Note($"{client.Id} is away");
        world.Network.CutOff(client.Address);
        client.IsPaused = random.PerMille(700);
        if (random.PerMille(500))
        {
            After(world.Options.HealMicros / 5, client.Restart);
        }
        return Happened(Feature.AbsentClient);
    }

    private void Corrupt(ClientNode client)
    {
        var self = new FaultyClient(client, world.Config, world.Events, random.Fork(), world.Tally,
            (to, message) => world.Network.Carry(client.Address, to, message));
        ISendStrategy strategy = world.Options.Leases && random.PerMille(200) ? new LeaseHoarder(self)
            : random.Choose([.. StrategyLibrary.ForClients])(self);
        world.Note($"{client.Client.Id} lies: {strategy.GetType().Name}");
        world.Network.SetStrategy(client.Address, world.WithBulkLies(self, strategy));
        client.Start();
        Happened(Feature.LyingClient);
    }
}
