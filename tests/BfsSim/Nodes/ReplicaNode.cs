using BfsCore;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Network;

namespace BfsSim.Nodes;

/// <summary>
/// A replica process: the engine as it is compiled, its memory, its service and its files. It may end and start again.
/// </summary>
public sealed class ReplicaNode : SimNode, IDisposable
{
    private const int LongestSaveMicros = 300_000;

    private readonly ClusterConfig _config;
    private readonly SimRandom _random;
    private readonly VirtualNetwork _network;
    private readonly Func<IKeyExchange> _newKeys;
    private IKeyExchange _keys;
    private readonly Func<IService> _service;
    private readonly IReplicaObserver _observer;
    private readonly int _savesPerMille;
    private readonly long _slowestDiskMicros;
    private readonly bool _diskFills;
    private readonly bool _tellsVersion;
    private readonly EventQueue _events;
    private bool _readsOldLog;
    private NodePort _port = null!;

    public ReplicaNode(int address, ClusterConfig config, EventQueue events, SimRandom random, SimOptions options,
        VirtualNetwork network, Func<IKeyExchange> keys, Func<IService> service, IReplicaObserver observer)
        : base(address, events, random, options.ClockSkewMillis)
    {
        (_config, _random, _network, _newKeys, _service, _observer) = (config, random.Fork(), network, keys, service,
            observer);
        _keys = keys();
        Disk = new SimDisk(new SimRandom((ulong)address + (ulong)options.Operations));
        (_events, _slowestDiskMicros) = (events, options.SlowestDiskMicros);
        (_savesPerMille, _diskFills) = (options.ImageSavesPerMille, options.DisksFill);
        _logsOutliveImages = options.LogsOutliveImages;
        _tellsVersion = options.TellVersions;
        Begin();
    }

    public Replica Replica { get; private set; } = null!;

    /// <summary>It was started to recover and has not ended that.</summary>
    public bool IsRecovering => Replica.Recovery.Phase is not (RecoveryPhase.None or RecoveryPhase.Recovered);

    public PagedState State { get; private set; } = null!;

    public SimDisk Disk { get; private set; }

    /// <summary>The protocol version that it speaks from its next start on.</summary>
    public int Speaks { get; set; } = ProtocolVersion.Latest;

    public long? SpaceBytes { get; set; }

    private IReadOnlyList<MemberChange> _installed = [];

    public void LoseDisk()
    {
        Disk.Lose(keepMembers: false);
        foreach (MemberChange change in _installed)
        {
            Disk.KeepMember(change);
        }
    }

    /// <summary>A clean stop.</summary>
    public void Stop()
    {
        Crash();
        Disk.Votes.SyncAll();
        Disk.IsClean = true;
    }

    /// <summary>Another process with the same identity, in which nothing has happened yet.</summary>
    public ReplicaNode Twin(EventQueue events, SimOptions options) =>
        new(Address, _config, events, _random.Fork(), options, _network, () => _keys, _service, _observer)
        {
            Speaks = Speaks,
        };

    /// <summary>Views that this replica left, in all its lives.</summary>
    public long ViewChanges => _earlierViewChanges + Replica.Counters.ViewChanges;

    private long _earlierViewChanges;
    private readonly bool _logsOutliveImages;
    private bool _beginsLog;

    public void Start()
    {
        Replica.Start(Now);
        WakeUpSoon();
    }

    /// <summary>
    /// It votes for nothing: what it does may rest on what the others no longer have, as the power failed.
    /// </summary>
    public bool IsSilent => _readsOldLog || Replica?.IsSilent == true;

    /// <summary>Starts again with what its files hold, after <see cref="SimNode.Crash"/>.</summary>
    /// <param name="recover">Its monitor starts it, to recover (§4.3.2).</param>
    public void Restart(bool recover = false, bool votesAnyway = false)
    {
        SimulationException.Require(Crashed, "a replica was started twice");
        _earlierViewChanges += Replica.Counters.ViewChanges;
        State.Dispose();
        Disk.ForgetSave();
        try
        {
            Begin();
        }
        catch (Exception e) when (recover && e is BfsAssertException or UnknownVersionException)
        {
            Disk.LoseAll();
            State.Dispose();
            Begin();
        }
        (_observer as IRestartObserver)?.OnRestarted(Replica.Id, State.LastCheckpoint);
        if (Disk.VotesMayLackTheirEnd)
        {
            Disk.VotesMayLackTheirEnd = false;
            Replica.RejoinSilently();
            _readsOldLog = true;
        }
        if (recover)
        {
            if (Disk.VotesLost)
            {
                Disk.VotesLost = false;
                Replica.RejoinSilently();
            }
            Replica.BeginRecovery();
        }
        if (votesAnyway)
        {
            Replica.VoteAnyway();
        }
        Disk.IsClean = false;
        Disk.Votes.SyncAll();
        string? problem = Replica.RestoreLog();
        _readsOldLog = false;
        SimulationException.Require(problem is null, $"replica {Address}: {problem}");
        Revive();
        if (Disk.SavedCheckpoint == Replica.StableCheckpoint)
        {
            Replica.RestartLog();
        }
        Start();
    }

    /// <summary>
    /// Another machine takes its place, with a key of its own and an empty disk; it knows who the members are.
    /// </summary>
    public void MoveTo(ClusterConfig members, ReadOnlyMemory<byte> publicKey)
    {
        _keys = _newKeys();
        _keys.Replace(Address, publicKey);
        _installed = members.Changes;
        LoseDisk();
        Restart();
    }

    protected override long NextDeadlineMicros => Replica.NextDeadlineMicros;

    protected override void Step(byte[] message, SourceAddress source)
    {
        _port.HandlingBytes = message.Length;
        Guard(() => Replica.Step(message, source));
        CheckInvariants();
    }

    protected override void Tick(Instant now)
    {
        _port.HandlingBytes = 0;
        Guard(() => Replica.Tick(now));
        if (_tellsVersion)
        {
            // Hosts do every second, but nothing takes so long here, and there may be chores.
            Guard(() => Replica.TellSpace(Disk.IsFull ? 0 : SpaceBytes ?? _config.ServiceStateBytes));
        }
        CheckInvariants();
    }

    /// <summary>Whoever was owned by an attacker is whole again when it has recovered.</summary>
    private void CheckInvariants()
    {
        string? broken = IsRecovering ? null : Replica.FirstBrokenInvariant();
        SimulationException.Require(broken is null, $"replica {Address}: {broken}");
    }

    /// <summary>
    /// A state that an attacker left may be such that its service cannot go on. Then the monitor puts it aside and
    /// starts the replica with nothing.
    /// </summary>
    private void Guard(Action action)
    {
        try
        {
            action();
        }
        catch (Exception e) when (IsRecovering && e is not SimulationException)
        {
            Crash();
            Disk.LoseAll();
            Restart(recover: true);
        }
    }

    public void Dispose() => State.Dispose();

    private void Begin()
    {
        _port = new NodePort(_network, this, _config.N);
        State = Disk.Load(Replica.StateBytes(_config), ReplyTable.SizeFor(_config));
        ClusterConfig members = Disk.Members.Count > 0 ? _config.After(Disk.Members) : _config;
        LoadKeys(members);
        Replica = new Replica(new ReplicaId(Address), members, State, _service(), _port, _random.Fork(), _keys,
            Disk.Counters, Disk.Votes, _observer, Speaks)
        {
            MembersChanged = Disk.KeepMember,
            CheckpointBecameStable = OnStable,
        };
        Disk.Votes.SyncWanted = _slowestDiskMicros == 0 ? null : Sync;
    }

    /// <summary>A process knows the keys that its files name. Its own stays, with its counter.</summary>
    private void LoadKeys(ClusterConfig members)
    {
        byte[] founding = new byte[BfsCore.Crypto.PublicKeys.PointBytes];
        foreach (int principal in _config.Replicas.Select(r => r.Id.Value)
            .Concat(_config.Clients.Select(c => c.Id.Value)).Where(p => p != Address))
        {
            _keys.Replace(principal,
                members.Changes.LastOrDefault(c => c.Principal == principal && !c.Revokes)?.PublicKey ?? founding);
        }
    }

    /// <summary>
    /// What is on its way to the disk when the process ends arrives there or not; nobody hears of it.
    /// </summary>
    private void Sync(Action end)
    {
        Replica waiting = Replica;
        _events.After(_random.Below(_slowestDiskMicros), () =>
        {
            if (!Crashed && waiting == Replica)
            {
                end();
                WakeUpSoon();
            }
        });
    }

    /// <summary>
    /// Every other save takes until the next checkpoint is stable, or for ever if the process ends before that.
    /// </summary>
    private void OnStable(SeqNum stable)
    {
        if (Disk.IsSaving && !Replica.ImageNeeded)
        {
            EndSave();
        }
        bool wanted = _random.PerMille(_savesPerMille);
        if (_diskFills && _random.PerMille(300))
        {
            Replica.TellSpace(_random.Below((int)_config.ServiceStateBytes));
        }
        if (_tellsVersion)
        {
            Replica.TellVersion();
        }
        if (Replica.ImageNeeded)
        {
            SaveFetched();
        }
        else if ((Disk.IsFull || (_diskFills && Address == 0)) && Replica.HasLeastSpace)
        {
            // No more than one at a time, of four, may have nothing to start from.
            Replica.GoOnWithoutImage();
        }
        else if (wanted && !Disk.IsFull)
        {
            long number = stable.Value / _config.CheckpointPeriod;
            BeginSave(stable, beginsLog: !_logsOutliveImages || number % 3 == 0);
            if (number % 2 == 0)
            {
                EndSave();
            }
        }
    }

    /// <param name="beginsLog">Otherwise the log goes on, and begins before the image.</param>
    private void BeginSave(SeqNum stable, bool beginsLog = true)
    {
        Disk.BeginSave(State, stable);
        _beginsLog = beginsLog;
        if (beginsLog)
        {
            Replica.BeginLog();
        }
    }

    private void EndSave()
    {
        Disk.EndSave(State);
        if (_beginsLog)
        {
            Replica.EndLog(saved: true);
        }
    }

    /// <summary>
    /// A state that was fetched is saved while the replica goes on: before that its process may end, or it may fetch
    /// another one.
    /// </summary>
    private void SaveFetched()
    {
        if (!Disk.IsSaving && State.IsTrusted)
        {
            BeginSave(Replica.StableCheckpoint);
        }
        Replica saving = Replica;
        _events.After(_random.Below(LongestSaveMicros), () =>
        {
            if (!Crashed && saving == Replica && Disk.IsSaving)
            {
                EndSave();
                if (Replica.ImageNeeded)
                {
                    SaveFetched();
                }
                WakeUpSoon();
            }
        });
    }
}

/// <summary>Told when a replica's process starts again.</summary>
public interface IRestartObserver
{
    /// <param name="image">The checkpoint that its memory holds at first.</param>
    void OnRestarted(ReplicaId replica, SeqNum image);
}
