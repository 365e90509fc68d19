using BfsCore;
using BfsCore.Messages;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Swarm testing: a seed enables a random subset of all faults and operations (<see cref="Feature"/>), and the
/// <see cref="Nemesis"/> mixes them for some seconds. Then the replicas that are left must make progress, converge,
/// keep time and recover. The checkers of the <see cref="World"/> watch throughout.
/// </summary>
internal sealed class CombinedSimulation : ISimulation
{
    private const long TimeoutMicros = 60_000_000;

    /// <summary>How long blank replicas get to serve an empty state, before the operator acts.</summary>
    private const long OperatorMicros = 1_500_000;
    private const long PollMicros = 50_000;
    private const long DiskReportMicros = 1_000_000;
    private const long ChainStream = 1, SnapshotStream = 2, DamageStream = 3, BulkStream = 4, TransferStream = 5;
    private const long ChunkStream = 6, PlaceStream = 7, KeyStream = 8, EncryptionStream = 9;

    private readonly long _seed;
    private readonly SimRandom _random;
    private readonly FeatureSet _enabled;
    private readonly World _world;
    private readonly Fleet _fleet;
    private readonly Nemesis _nemesis;
    private readonly ChainNemesis _chainNemesis;
    private readonly SnapshotNemesis _snapshotNemesis;
    private readonly ChunkNemesis? _chunkNemesis;
    private readonly SharedKeys? _keys;
    private readonly VerdictChecker _verdicts;
    private readonly int _firstVersion;
    private readonly bool _hasHolders;
    private readonly bool _hasBulk;
    private readonly bool _hasChunks;
    private readonly bool _hasTransfers;
    private readonly bool _hasPlaces;
    private readonly bool _isCrashOnly;
    private bool _keepsBudget = true;

    /// <param name="slowLinks">Adds <see cref="SlowLinks"/> to the features that the seed enables.</param>
    /// <param name="extended">False leaves out the extended changes that the seed enables.</param>
    /// <param name="holders">False leaves out the partial delegations of every third seed.</param>
    /// <param name="snapshots">False leaves out the snapshots and resizes that the seed enables.</param>
    /// <param name="bulk">Whether clients write in bulk; null: in every fourth seed.</param>
    /// <param name="outages">Always enables power failures, after which a replica may stay off.</param>
    /// <param name="transfers">Makes the state larger, and aims faults at its transfers.</param>
    /// <param name="chunks">Whether clients store chunks; null: in every 13th seed that may have every feature.</param>
    /// <param name="places">Whether a place is reused; null: in every fifth seed that has extended changes.</param>
    /// <param name="encryption">Whether a directory is encrypted; null: in three of eleven seeds.</param>
    public CombinedSimulation(long seed, bool slowLinks = false, bool extended = true, bool holders = true,
        bool snapshots = true, FaultModel tolerates = FaultModel.Byzantine, bool? bulk = null,
        bool outages = false, bool transfers = false, bool? chunks = null, bool? places = null,
        bool? encryption = null)
    {
        (_seed, _random, _hasTransfers) = (seed, new SimRandom((ulong)seed), transfers);
        _hasHolders = holders && seed % 3 == 0;
        _hasBulk = bulk ?? seed % 4 == 1;
        _enabled = FeatureSet.Draw(_random.Fork());
        if (outages)
        {
            _enabled.FocusOnOutages();
        }
        _isCrashOnly = tolerates == FaultModel.Crashes;
        _hasChunks = chunks ?? (seed % 13 == 5 && !outages && !_isCrashOnly);
        bool isEncrypted = encryption ?? (seed % 11 is 0 or 7 or 8 && !outages);
        _keys = isEncrypted ? new SharedKeys(SimRandom.For(seed, KeyStream)) : null;
        if (_isCrashOnly)
        {
            // Such a cluster begins with the latest version.
            _enabled.Remove(Feature.Liar, Feature.LyingDisk, Feature.VersionSwitch);
        }
        var chainRandom = SimRandom.For(seed, ChainStream);
        if (extended)
        {
            _enabled.DrawExtended(chainRandom);
        }
        var snapshotRandom = SimRandom.For(seed, SnapshotStream);
        if (snapshots)
        {
            _enabled.DrawSnapshots(snapshotRandom);
        }
        _hasPlaces = places ?? (seed % 5 == 1 && _enabled.HasExtended);
        if (_hasPlaces)
        {
            // Its changes need real keys.
            _enabled.Add(Feature.Forgery);
        }
        _firstVersion = _enabled.Has(Feature.VersionSwitch)
            ? _random.Choose(7, 8, _random.Between(1, ProtocolVersion.Latest - 1))
            : ProtocolVersion.Latest;
        var chunkRandom = SimRandom.For(seed, ChunkStream);
        _world = new World(slowLinks ? WithLargeValues(DrawOptions()) : DrawOptions(), _random.Fork(), slowLinks,
            _enabled.HasExtended ? ChainNemesis.DrawFounders(_firstVersion, chainRandom) : null, _hasHolders,
            _enabled.HasSnapshots, _hasBulk, hasBallast: transfers,
            _hasChunks ? ChunkNemesis.DrawLayout(tolerates, chunkRandom) : null, _keys);
        _verdicts = new VerdictChecker(_world);
        _fleet = new Fleet(_world, _random.Fork());
        _nemesis = new Nemesis(_world, _fleet, _enabled, _random.Fork());
        _chainNemesis = new ChainNemesis(_world, _fleet, _nemesis, _enabled, chainRandom);
        _snapshotNemesis = new SnapshotNemesis(_world, _nemesis, _enabled, snapshotRandom);
        _chunkNemesis = _hasChunks ? new ChunkNemesis(_world, _nemesis, chunkRandom) : null;
    }

    public string Description => $"{_world.Options}\nenabled: {_enabled}";

    public Action<string>? Trace
    {
        get => _world.Trace;
        set => _world.Trace = value;
    }

    private IEnumerable<Machine> Present => _world.Machines.Where(m => !m.Has(Flaws.Gone));

    private LedgerClient Prober => _world.Clients[0];

    public SimResult Run()
    {
        using var digests = new DigestCache();
        Found();
        _nemesis.Begin();
        _chainNemesis.Begin();
        _snapshotNemesis.Begin();
        if (_isCrashOnly)
        {
            new DamageNemesis(_world, _fleet, _nemesis, SimRandom.For(_seed, DamageStream)).Begin();
        }
        if (_hasBulk)
        {
            new BulkNemesis(_world, _nemesis, SimRandom.For(_seed, BulkStream)).Begin();
        }
        if (_hasTransfers)
        {
            new TransferNemesis(_world, _fleet, _nemesis, SimRandom.For(_seed, TransferStream)).Begin();
        }
        _chunkNemesis?.Begin();
        if (_hasPlaces)
        {
            new PlaceNemesis(_world, _nemesis, SimRandom.For(_seed, PlaceStream)).Begin();
        }
        if (_keys is not null)
        {
            new EncryptionNemesis(_world, _nemesis, _keys, SimRandom.For(_seed, EncryptionStream)).Begin();
        }
        _world.SlowLinks?.Schedule(_world, _random.Fork());
        _world.Run(_world.Options.HealMicros);
        _nemesis.End();
        long healed = _world.Events.NowMicros;
        AwaitProgress();
        // A replacement that was confirmed last has taken a replica that voted.
        Probe();
        Array.ForEach(_world.LyingClients, client => client.Crash());
        foreach (Machine machine in Present.Where(m => m.Has(Flaws.Lies | Flaws.LyingDisk)))
        {
            _fleet.Recover(machine);
        }
        AwaitConvergence();
        if (_nemesis.Suspect is { } suspect && !suspect.Has(Flaws.Gone) && _random.PerMille(400))
        {
            _fleet.Recover(suspect);
            _world.Occurred.Add(Feature.Recovery);
            AwaitConvergence();
        }
        if (_hasPlaces && PlaceNemesis.AwaitLapse(_world, Present))
        {
            AwaitConvergence();
        }
        CheckEnd();
        if (_hasChunks)
        {
            new ChunkEnding(_world).Check();
        }
        CheckTime();
        if (_enabled.Has(Feature.LostDisk) && _random.PerMille(150))
        {
            LoseMostDisks();
        }
        return Summarise(healed);
    }

    public void Dispose() => _world.Dispose();

    /// <summary>Small clusters, short logs and few operations: the faults are what takes the time.</summary>
    private SimOptions DrawOptions()
    {
        SimOptions options = SimOptions.Draw(_random.Fork());
        int period = _random.Choose(2, 4, 4, 8, 16), clients = 2 + World.SpareClients, slots = _random.Between(1, 2);
        long micros = _random.Between(2, 6) * (_enabled.HasExtended ? 1_500_000L : 1_000_000L);
        int extra = _enabled.HasSnapshots ? 100 : 0;
        int operations = _random.Between(30, 120) + (_hasHolders ? 300 : extra);
        return options with
        {
            Files = options.Files || _hasHolders || _hasBulk || _hasChunks || _enabled.HasSnapshots
                || _keys is not null,
            Tolerates = _isCrashOnly ? FaultModel.Crashes : FaultModel.Byzantine,
            Replicas = _isCrashOnly ? _random.Choose(3, 3, 5) : DrawByzantineReplicas(),
            Clients = clients,
            FaultyClients = _enabled.Has(Feature.LyingClient) ? 1 : 0,
            SlotsPerClient = slots,
            CheckpointPeriod = period,
            LogSize = 2 * period,
            WindowSize = Math.Min(options.WindowSize, period),
            MaxBatchRequests = Math.Min(options.MaxBatchRequests, 4),
            Operations = operations / 4,
            // Seven of ten pauses are next to nothing.
            LongestThinkMicros = (int)(micros * clients * slots * 6 / operations),
            ReadsPerMille = _random.Choose(0, 300),
            LargeValuesPerMille = _random.Choose(0, 0, 50),
            DurablePerMille = _random.Choose(50, 200, 500),
            LossPerMille = Math.Min(options.LossPerMille, 50),
            DuplicationPerMille = Math.Min(options.DuplicationPerMille, 20),
            // Answers to the administrator are not authenticated.
            CorruptionPerMille = 0,
            ShortestDelayMicros = Math.Min(options.ShortestDelayMicros, 200),
            DelaySpreadMicros = Math.Min(options.DelaySpreadMicros, 5_000),
            SlowestDiskMicros = _random.Choose(500, 5_000, 20_000, 100_000),
            ImageSavesPerMille = _random.Choose(100, 300, 1000),
            ViewRotationCheckpoints = _random.Choose(0, 0, 0, 4),
            ViewChangeTimeoutMillis = _random.Choose(100, 300),
            KeyRefreshMillis = _random.Choose(0, 1_000, 4_000),
            TellVersions = true,
            SyncVotes = _seed % 7 == 2,
            EvictionsPerMille = _seed % 3 == 1 ? 500 : 0,
            HealMicros = micros,
        };
    }

    private int DrawByzantineReplicas() => _random.PerMille(60) ? 7 : 4;

    /// <summary>Only large operations fill a link, and only with several slots does a client hold any back.</summary>
    private static SimOptions WithLargeValues(SimOptions options) =>
        options with { LargeValuesPerMille = 600, SlotsPerClient = 2 * options.SlotsPerClient };

    /// <summary>Starts the cluster, which upgrades from version 0 to the version that its replicas support.</summary>
    private void Found()
    {
        foreach (Machine machine in _world.Machines)
        {
            machine.Node.Speaks = _firstVersion;
            machine.Node.Crash();
            machine.Node.Restart();
        }
        Poll();
        Await(() => Present.All(m => m.Replica.VersionInForce == _firstVersion), "the first version was not agreed on");
        foreach (LedgerClient client in _world.Clients)
        {
            client.IsPaused = !client.IsMember && !_enabled.Has(Feature.AddedClient);
            client.Start();
        }
    }

    /// <summary>What hosts do periodically, and the check of the disks.</summary>
    private void Poll()
    {
        _verdicts.Check();
        _fleet.Refresh();
        if (_keepsBudget)
        {
            _world.Disks.Check();
            _world.Chunks?.Check();
        }
        bool due = _world.Events.NowMicros / PollMicros % 5 == 1;
        foreach (Machine machine in _world.Machines.Where(m => m.IsUp))
        {
            if (machine.IsTrusted)
            {
                _world.Admin.CheckInForce(machine);
            }
            if (due && machine.IsTrusted && machine.Replica.StateIsWhole)
            {
                _world.VerifySnapshots(machine);
            }
            if (due && machine.Replica.VersionInForce < machine.Node.Speaks)
            {
                machine.Replica.TellVersion();
                machine.Node.WakeUpSoon();
            }
            if (machine.Replica.VersionInForce > _firstVersion)
            {
                _world.Occurred.Add(Feature.VersionSwitch);
            }
        }
        _world.Events.After(PollMicros, Poll);
    }

    /// <summary>All that is outstanding completes, and so does one more durable operation of each client.</summary>
    private void AwaitProgress()
    {
        var waiting = _world.Clients.ToHashSet();
        bool Done()
        {
            foreach (LedgerClient client in _world.Clients)
            {
                if (client.IsMember && client.IsIdle && waiting.Remove(client))
                {
                    client.Invoke(RequestKind.Durable);
                }
            }
            return _world.Admin.IsIdle && Array.TrueForAll(_world.Clients, c => c.IsIdle || !c.IsMember);
        }
        Await(Done, "operations did not complete");
    }

    /// <summary>A replica notices that it is behind, or has diverged, only while there is work.</summary>
    private void AwaitConvergence()
    {
        long end = _world.Events.NowMicros + TimeoutMicros;
        for (long pause = 20_000; !_world.Run(pause, HaveConverged); pause += pause / 8)
        {
            NoProgressException.Require(_world.Events.NowMicros < end, $"the replicas did not converge: {Standing()}");
            Prober.Invoke(RequestKind.Ordered);
        }
    }

    private bool HaveConverged()
    {
        Machine? first = null;
        foreach (Machine machine in _world.Machines)
        {
            if (machine.Has(Flaws.Gone))
            {
                continue;
            }
            first ??= machine;
            if (!machine.IsUp || machine.RecoveryPending || machine.Replica.IsSilent || !machine.Replica.StateIsWhole
                || machine.Replica.IsProvisional
                || machine.Replica.LastExecuted != first.Replica.LastCommitted
                || machine.Replica.LastCommitted != first.Replica.LastCommitted
                || machine.Replica.StableCheckpoint != first.Replica.StableCheckpoint
                || machine.Replica.MembersInForce.Changes.Count != first.Replica.MembersInForce.Changes.Count
                || !ReferenceEquals(_world.HeadOf(machine), _world.HeadOf(first)))
            {
                return false;
            }
        }
        return Prober.IsIdle;
    }

    private void CheckEnd()
    {
        Machine first = Present.First();
        _world.Promises.CheckEnd(_world.HeadOf(first));
        Present.ToList().ForEach(_world.VerifySnapshots);
        Present.ToList().ForEach(m => _world.Admin.CheckRegistry(m, m.Replica.MembersInForce));
        SimulationException.Require(first.Replica.MembersInForce.Changes.Select(c => c.Digest)
            .SequenceEqual(_world.Admin.Confirmed.Select(c => c.Digest)),
            $"{_world.Admin.Confirmed.Count} member changes were confirmed, and others are in force: {Standing()}");
        // f+1 replicas confirm a registration. The others use its key when they hear that it is durable.
        _world.Run(DiskReportMicros, () => Present.All(m => _world.Admin.AreConfirmed(m.Replica.Applied.Registry)));
        Present.ToList().ForEach(m => _world.Admin.CheckRegistry(m, m.Replica.Applied));
    }

    /// <summary>After the clocks were set, agreed dates follow them again, and timeouts run.</summary>
    private void CheckTime()
    {
        const long PauseMicros = 500_000;
        if (!_world.Occurred.Has(Feature.ClockJump))
        {
            return;
        }
        LedgerEntry before = Probe(), after = before;
        // Agreed time waits out a step back of some seconds.
        for (long pause = PauseMicros; after.ElapsedNanos - before.ElapsedNanos < PauseMicros * 500; pause *= 2)
        {
            SimulationException.Require(pause < TimeoutMicros / 2, "agreed elapsed time stands still");
            _world.Run(pause);
            after = Probe();
        }
        long skew = after.ClockNanos - SimNode.WallStartNanos - _nemesis.ClockOffsetNanos
            - (_world.Events.NowMicros * 1000);
        SimulationException.Require(Math.Abs(skew) < TimeoutMicros * 1000,
            $"agreed dates are {skew / 1_000_000_000} s ahead of the clocks");
    }

    private LedgerEntry Probe()
    {
        Prober.Invoke(RequestKind.Ordered);
        Await(() => Prober.IsIdle, "an operation did not complete");
        return Prober.Last!;
    }

    /// <summary>
    /// Beyond the budget: blank replicas must not serve an empty state, and the operator gets the drive going again.
    /// </summary>
    private void LoseMostDisks()
    {
        _keepsBudget = false;
        _world.Promises.AllowUndoing();
        _world.Executions.AllowUndoing();
        Machine survivor = _random.Choose([.. Present]);
        int keepsLogPerMille = _random.Choose(0, 0, 500, 1000);
        foreach (Machine machine in _world.Machines.Where(m => m != survivor))
        {
            if (_random.PerMille(keepsLogPerMille))
            {
                _world.Tally.Add("images lost beyond the budget");
                _fleet.LoseImage(machine);
            }
            else
            {
                _fleet.LoseDisk(machine);
            }
            _fleet.Start(machine);
        }
        Prober.Invoke(RequestKind.Ordered);
        _world.Run(OperatorMicros, () => Prober.IsIdle);
        _world.Tally.Add("all disks but one lost");
        new Operator(_world, _fleet).ContinueFromLastState();
        // Blank replicas wait a minute for one that is down.
        _world.Run(TimeoutMicros, () => Prober.IsIdle);
        Await(() => Prober.IsIdle, "no operation completed after --vote");
    }

    private void Await(Func<bool> done, string failure) => NoProgressException.Require(_world.Run(TimeoutMicros, done),
        $"{failure} within {TimeoutMicros / 1_000_000} s: {Standing()}");

    private string Standing() => string.Join("; ", _world.Machines.Select(m => m.ToString())
        .Concat(_world.Clients.Where(c => c.IsMember && !c.IsIdle).Select(c => $"{c.Id} waits"))
        .Concat(_world.Admin.IsIdle ? [] : ["the administrator waits"]));

    private SimResult Summarise(long healed)
    {
        Tally tally = _world.Tally;
        _snapshotNemesis.End();
        if (tally[Holders.NameOf(DelegationChecker.SideBySide)] > 0)
        {
            _world.Occurred.Add(Feature.PartialDelegation);
        }
        tally.Add("votes restored by receipts", _world.Machines.Sum(m => m.Replica.Counters.VotesRestored));
        tally.Add("messages", _world.Network.Sent);
        tally.Add("events", _world.Events.Happened);
        tally.Add("virtual ms", _world.Events.NowMicros / 1000);
        tally.Add("losses reported to clients", _world.Promises.LossReports);
        tally.Add($"service: {(_world.Options.Files ? "files" : "map")}");
        tally.Add($"replicas: {_world.Options.Replicas}");
        return new CombinedResult
        {
            Seed = _seed,
            TraceHash = _world.Hash.Value,
            Operations = tally[SimResult.OperationsName],
            Messages = _world.Network.Sent,
            Lost = _world.Network.Lost,
            VirtualMicros = _world.Events.NowMicros,
            HealedMicros = healed,
            StableCheckpoint = _world.Executions.HighestStable,
            Tally = tally,
            Occurred = _world.Occurred,
            HasEveryFeature = !_isCrashOnly && !_enabled.IsFocused && _world.SlowLinks is null,
        };
    }
}
