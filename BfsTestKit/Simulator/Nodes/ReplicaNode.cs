using BfsCore;
using BfsCore.Crypto;
using BfsCore.Host;
using BfsCore.Hosting.Storage;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Network;
using BfsSim.Storage;

namespace BfsSim.Nodes;

/// <summary>
/// A replica process that can crash and restart: the unmodified engine and storage code, its service, and its disk.
/// </summary>
internal sealed class ReplicaNode : SimNode, IDisposable
{
    private const int SecondMicros = 1_000_000;
    private const int LongestPostMicros = 2_000;
    private const int LongestFullMicros = 3_000_000;

    private readonly ClusterConfig _config;
    private readonly EventQueue _events;
    private readonly SimRandom _random;
    private readonly SimOptions _options;
    private readonly VirtualNetwork _network;
    private readonly Func<IKeyExchange> _newKeys;
    private readonly Func<IService> _service;
    private readonly IReplicaObserver? _observer;

    /// <summary>The period of the host's one-second timer; often shorter, because runs are short.</summary>
    private readonly int _timerMicros;

    private IKeyExchange _keys;
    private NodePort _port = null!;
    private SimProcess _process = null!;
    private ReplicaStorage _storage = null!;
    private ImageScrubber _scrubber = null!;
    private IService _instance = null!;

    /// <summary>The member changes that the machine was installed with.</summary>
    private IReadOnlyList<MemberChange> _installed = [];
    private long _earlierViewChanges;
    private bool _readsOldLog;

    public ReplicaNode(int address, ClusterConfig config, EventQueue events, SimRandom random, SimOptions options,
        VirtualNetwork network, Func<IKeyExchange> keys, Func<IService> service, IReplicaObserver? observer)
        : base(address, events, random, options.ClockSkewMillis)
    {
        (_config, _events, _random, _options) = (config, events, random.Fork(), options);
        (_network, _newKeys, _service, _observer) = (network, keys, service, observer);
        TicksBeforeInput = options.TicksBeforeInput;
        _keys = keys();
        _timerMicros = _random.Choose(SecondMicros, SecondMicros / 4, SecondMicros / 10);
        Disk = new ReplicaDisk(config, events, _random.Fork(), options);
        _process = Disk.StartProcess(() => !Crashed);
        Open(recover: false);
        _storage.ReplayLog(Replica);
    }

    public Replica Replica { get; private set; } = null!;

    public PagedState State => _storage.Pages;

    public ReplicaDisk Disk { get; }

    /// <summary>Builds what its service runs beside the engine, at each start; null if there is nothing.</summary>
    public Func<SimPartContext, IServicePart>? OpenPart { get; init; }

    /// <summary>Of its last process.</summary>
    public IServicePart? Part { get; private set; }

    /// <summary>The protocol version that it supports from its next start on.</summary>
    public int Speaks { get; set; } = ProtocolVersion.Latest;

    /// <summary>The approximate capacity of its disk for state; null for unlimited.</summary>
    public long? SpaceBytes
    {
        get => Disk.SpaceBytes;
        set => Disk.SpaceBytes = value;
    }

    /// <summary>Whether its processes agree to make room for a larger state.</summary>
    public bool CanGrow
    {
        get;
        set => Replica.ServiceGrows = field = value;
    } = true;

    /// <summary>Called after an input that led to a partial save, with whether the state was trusted before.</summary>
    public Action<bool>? SavesPartial { get; set; }

    /// <summary>It was started to recover and has not ended that.</summary>
    public bool IsRecovering => Replica.Recovery.Phase is not (RecoveryPhase.None or RecoveryPhase.Recovered);

    /// <summary>
    /// It is non-voting: after a power failure its state may depend on batches that the others have lost.
    /// </summary>
    public bool IsSilent => _readsOldLog || Replica?.IsSilent == true;

    public ImageScrubber Scrubber => _scrubber;

    public ScrubProgress Scrubbing => _scrubber.Progress;

    /// <summary>A check of all pages has not ended yet.</summary>
    public bool IsChecking { get; private set; }

    /// <summary>Views that this replica left, in all its lives.</summary>
    public long ViewChanges => _earlierViewChanges + Replica.Counters.ViewChanges;

    /// <summary>No fault has damaged its memory or files, so any damage is a bug of the storage code.</summary>
    private bool MustBeIntact => _options.Intrusions == 0 && !Disk.WasTamperedWith;

    /// <summary>Another process with the same identity, in which nothing has happened yet.</summary>
    public ReplicaNode Twin() =>
        new(Address, _config, _events, _random.Fork(), _options, _network, () => _keys, _service, _observer)
        {
            Speaks = Speaks,
            OpenPart = OpenPart,
        };

    public void Start()
    {
        Replica.Start(Now);
        StartScrubbing();
        StartPart();
        _process.Later(_random.Below(_timerMicros), OnTimer);
        WakeUpSoon();
    }

    /// <summary>Scrubs at full speed, as after an operator's recovery.</summary>
    public void CheckEverything()
    {
        IsChecking = true;
        if (!Crashed)
        {
            _scrubber.CheckEverything();
        }
    }

    /// <summary>Has its present state saved, as an idle replica would.</summary>
    public void SaveSoon() => Run(_storage.SaveSoon);

    /// <summary>A clean stop, where <see cref="SimNode.Crash"/> kills the process.</summary>
    public void Stop()
    {
        ReplicaStorage stopping = _storage;
        Guard(_scrubber.SavePosition);
        Guard(() => stopping.SaveForStop(Replica));
        Crash();
    }

    /// <summary>
    /// Restarts from its files after <see cref="SimNode.Crash"/>. Sometimes the first attempt is killed midway. On a
    /// full disk it may stay down, and retries by itself.
    /// </summary>
    /// <param name="recover">Its monitor starts it, to recover (§4.3.2).</param>
    /// <param name="votesAnyway">See <see cref="Replica.VoteAnyway"/>.</param>
    /// <param name="isRetry">Damaged digests have aborted the previous start.</param>
    public void Restart(bool recover = false, bool votesAnyway = false, bool isRetry = false)
    {
        SimulationException.Require(Crashed, "a replica was started twice");
        _process = Disk.StartProcess(() => !Crashed);
        bool afterPowerFailure = ReplicaDisk.MayLackVotes(_process);
        try
        {
            if (_process.Interrupt(() => Restore(recover, votesAnyway),
                _random.PerMille(150) ? _random.Below(40) : int.MaxValue))
            {
                if (afterPowerFailure)
                {
                    Disk.RepeatPowerFailure();
                }
                Restart(recover, votesAnyway);
                return;
            }
        }
        catch (IOException e) when (IsDiskFull(e))
        {
            RestartLater(recover, votesAnyway);
            return;
        }
        catch (StateFileException) when (!MustBeIntact && !isRetry)
        {
            // Damaged digests abort one start; the next recomputes them.
            Restart(recover, votesAnyway, isRetry: true);
            return;
        }
        Revive();
        Start();
    }

    /// <summary>Replaces the machine by one with a new key, an empty disk and the current membership.</summary>
    public void MoveTo(ClusterConfig members, ReadOnlyMemory<byte> publicKey)
    {
        _keys = _newKeys();
        _keys.Replace(Address, publicKey);
        Install(members);
        LoseDisk();
        Restart();
    }

    /// <summary>Where its last process listens.</summary>
    public string Host { get; private set; } = "";

    /// <summary>Its next process starts with these changes among its files.</summary>
    public void Install(ClusterConfig members) => _installed = members.Changes;

    /// <summary>While it is down: an empty disk, with the members that the machine was installed with.</summary>
    public void LoseDisk() => Disk.Replace(_installed);

    public void Dispose()
    {
        _process.ChangesLeft = -1;
        _storage.Dispose();
    }

    protected override long NextDeadlineMicros => Replica.NextDeadlineMicros;

    protected override void Step(byte[] message, SourceAddress source)
    {
        _port.HandlingBytes = message.Length;
        if (Part?.TryReceive(message) == true)
        {
            return;
        }
        Guard(() => Replica.Step(message, source));
        CheckInvariants();
    }

    protected override void Tick(Instant now)
    {
        _port.HandlingBytes = 0;
        Guard(() => Replica.Tick(now));
        CheckInvariants();
    }

    /// <summary>A compromised replica must be intact once it has recovered.</summary>
    private void CheckInvariants()
    {
        string? broken = IsRecovering || Crashed ? null : Replica.FirstBrokenInvariant();
        SimulationException.Require(broken is null, $"replica {Address}: {broken}");
    }

    /// <summary>
    /// A process may exit because its disk is full. If an attacker has left a state that the service cannot run on, the
    /// monitor sets it aside and starts the replica blank.
    /// </summary>
    private void Guard(Action action)
    {
        if (Crashed)
        {
            return;
        }
        try
        {
            (long saves, bool wasTrusted) = (Replica.Counters.PartialSaves, State.IsTrusted);
            action();
            if (Replica.Counters.PartialSaves > saves)
            {
                SavesPartial?.Invoke(wasTrusted);
            }
        }
        catch (IOException e) when (IsDiskFull(e))
        {
            Crash();
            RestartLater(IsRecovering, votesAnyway: false);
        }
        catch (Exception e) when (IsRecovering && e is not SimulationException)
        {
            Crash();
            Disk.LoseAll();
            Restart(recover: true);
        }
    }

    private bool IsDiskFull(IOException e) => Disk.IsFull && e is not DamagedStateException;

    private void RestartLater(bool recover, bool votesAnyway)
    {
        SimProcess ended = _process;
        _events.After(SecondMicros, () =>
        {
            if (Crashed && _process == ended)
            {
                Restart(recover, votesAnyway);
            }
        });
    }

    /// <summary>The steps of a host's start, in its order.</summary>
    private void Restore(bool recover, bool votesAnyway)
    {
        try
        {
            Open(recover);
        }
        catch (Exception e) when (recover && e is BfsAssertException or UnknownVersionException)
        {
            Disk.LoseAll();
            _process = Disk.StartProcess(() => !Crashed);
            Open(recover);
        }
        (_observer as IRestartObserver)?.OnRestarted(Replica.Id, State.LastCheckpoint);
        if (recover)
        {
            Replica.BeginRecovery();
        }
        if (votesAnyway)
        {
            Replica.VoteAnyway();
        }
        _readsOldLog = _storage.MayHaveLostVotes;
        string? problem = _storage.ReplayLog(Replica);
        _readsOldLog = false;
        SimulationException.Require(problem is null, $"replica {Address}: {problem}");
    }

    /// <summary>If it fails, checkers still find the memory of the last process.</summary>
    private void Open(bool recover)
    {
        ReplicaStorage storage = Disk.OpenStorage(_process, recover, PosterOf(_process));
        Replica replica;
        try
        {
            SimulationException.Require(!(storage.WasDamaged && MustBeIntact),
                $"replica {Address}: {storage.StatusText}");
            replica = NewReplica(storage);
        }
        catch
        {
            storage.Dispose();
            throw;
        }
        _earlierViewChanges += Replica?.Counters.ViewChanges ?? 0;
        _storage?.Dispose();
        (_storage, Replica, storage.Saver.Engine) = (storage, replica, replica);
    }

    private Action<Action> PosterOf(SimProcess process) =>
        action => process.Later(_random.Below(_random.PerMille(100) ? LongestPostMicros : 1), () => Run(action));

    private void StartScrubbing()
    {
        _scrubber = new ImageScrubber(Disk.HostOf(_process), Replica, State,
            () => DateTime.UnixEpoch.AddTicks(Now.WallNanos / TimeSpan.NanosecondsPerTick), PosterOf(_process))
        {
            CheckEnded = _ => IsChecking = false,
        };
        _scrubber.Start();
        if (IsChecking && !_scrubber.Progress.IsFullSpeed)
        {
            // Its position was lost.
            _scrubber.CheckEverything();
        }
    }

    private void StartPart()
    {
        if (OpenPart is null)
        {
            return;
        }
        (SimProcess process, Action<Action> post) = (_process, PosterOf(_process));
        Part = OpenPart(new SimPartContext(_config, _events, _port, Replica, _instance, _storage, Disk.HostOf(process),
            _scrubber, (micros, action) => process.Later(micros, () => Run(action)),
            (work, ended) => process.Start(work, job => post(() =>
            {
                job.ThrowIfFailed();
                ended();
            }))));
    }

    private Replica NewReplica(ReplicaStorage storage)
    {
        // A successor's key fits no members without its own installation, so its host fetches those before it starts.
        foreach (MemberChange change in _installed)
        {
            Disk.KeepMember(change);
        }
        ClusterConfig members = Disk.Members is { Count: > 0 } changes ? _config.After(changes) : _config;
        LoadKeys(members);
        Host = members.Replicas[Address].Host;
        _port = new NodePort(_network, this, _config.N, members);
        _instance = _service();
        return new Replica(new ReplicaId(Address), members, storage.Pages, _instance, _port, _random.Fork(), _keys,
            Disk.OpenCounters(_process), storage.Votes, _observer, Speaks)
        {
            CheckpointBecameStable = OnStable,
            HoldsCheckpointsBack = storage.Saver.MustWaitForSave,
            UnsavedRoomBytes = storage.Saver.UnsavedRoomBytes,
            HasRoomForLargeStep = () => storage.Saver.Space.HasRoomForLargeStep,
            CreditUnitBytes = _options.CreditUnitBytes,
            ServiceGrows = CanGrow,
            StateDistrusted = storage.OnDistrusted,
            MembersChanged = Disk.KeepMember,
            DamagedPageFound = page =>
                SimulationException.Require(!MustBeIntact, $"replica {Address}: page {page} is not what was saved"),
        };
    }

    /// <summary>A process knows the keys that its files name. Its own stays, with its counter.</summary>
    private void LoadKeys(ClusterConfig members)
    {
        byte[] founding = new byte[PublicKeys.PointBytes];
        foreach ((int principal, ReadOnlyMemory<byte> key) in members.Replicas
            .Select(r => (Id: r.Id.Value, r.PublicKey))
            .Concat(members.Clients.Select(c => (Id: c.Id.Value, c.PublicKey))).Where(member => member.Id != Address))
        {
            _keys.Replace(principal, key.IsEmpty ? founding : key);
        }
    }

    /// <summary>Runs work of the host's event loop other than messages.</summary>
    private void Run(Action action)
    {
        Guard(action);
        WakeUpSoon();
    }

    private void OnTimer()
    {
        _process.Later(_timerMicros, OnTimer);
        Run(() =>
        {
            _storage.OnSecond(Replica);
            Part?.OnSecond();
            TellVersion();
        });
    }

    private void OnStable(SeqNum stable)
    {
        if (_options.DisksFill && _random.PerMille(300))
        {
            ChangeSpace();
        }
        TellVersion();
        _storage.OnStable(stable);
    }

    private void TellVersion()
    {
        if (_options.TellVersions)
        {
            Replica.TellVersion();
        }
    }

    /// <summary>Only one disk fills up: no more than one replica of four may have nothing to start from.</summary>
    private void ChangeSpace()
    {
        SpaceBytes = _random.Below(_config.ServiceStateBytes);
        if (Address == 0 && !Disk.IsFull)
        {
            Disk.IsFull = true;
            _events.After(_random.Below(LongestFullMicros), () => Disk.IsFull = false);
        }
    }
}

internal interface IRestartObserver
{
    /// <param name="image">The checkpoint that its memory holds at first.</param>
    void OnRestarted(ReplicaId replica, SeqNum image);
}
