using BfsCore.Chunks;
using BfsCore.Crypto;
using BfsCore.Engine;
using BfsCore.Engine.Core;
using BfsCore.Engine.Views;
using BfsCore.Host.Chunks;
using BfsCore.Host.Chunks.Store;
using BfsCore.Hosting;
using BfsCore.Hosting.KeyHolding;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Storage;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsCore.Platform;
using BfsCore.Platform.Logging;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsCore.Supervisor.KeyHolding;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>How a replica is started.</summary>
/// <param name="Recovers">The recovery monitor has restarted it for a recovery (§4.3.2).</param>
/// <param name="VotesAnyway">
/// It resumes voting, although it may have forgotten votes (<see cref="Replica.VoteAnyway"/>).
/// </param>
/// <param name="HoldsKey">It holds its private key itself, without a key holder.</param>
internal readonly record struct ReplicaStart(bool Recovers, bool VotesAnyway, bool HoldsKey);

/// <summary>
/// Hosts a replica's engine, service, storage and transport on one event loop. Also answers calls, which the engine
/// never sees.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class RunningReplica : IHashedMessageHandler, IChunkMessageHandler, ILoopClient, IDisposable
{
    /// <summary>"1" lets any machine with cluster.json cut links and make the replica lie. For tests only.</summary>
    public const string TestFaultsVariable = "BFS_TEST_FAULTS";

    /// <summary>The protocol version that the replica announces, to pose as a later build. For tests only.</summary>
    public const string TestVersionVariable = "BFS_TEST_VERSION";

    /// <summary>The chunk store has a thread for each processor, and so many more that wait for the disk.</summary>
    private const int ChunkDiskThreads = 4;

    private const long PeerSilenceMicros = 3_500_000;

    private static readonly TimeSpan KeyHolderTimeout = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly ClusterConfig _config;
    private readonly ReplicaId _id;
    private readonly ILogger _logger;
    private readonly EventLoop _loop = new();
    private readonly ProcessLock _lock;
    private readonly ReplicaStorage? _storage;
    private readonly NoRepStorage? _noRepStorage;
    private readonly StateSaver _saver;
    private readonly DamageWatch _damage;
    private readonly ImageScrubber? _scrubber;
    private readonly LoopChunkHost? _chunkHost;
    private readonly LyingChunkHost? _chunkLiar;
    private readonly ChunkStore? _chunks;
    private readonly MonitorRequests? _monitor;
    private readonly KeyHolderClient? _signer;
    private readonly FileSigner? _ownSigner;
    private readonly IControlChannel? _channel;
    private readonly ServiceDefinition _service;
    private readonly UdpTransport _transport;
    private readonly IServerEngine _engine;
    private readonly Replica? _replica;
    private readonly ReplicaEventLog? _events;
    private readonly ReplicaCounters _counters;
    private readonly MisbehaviorHost? _misbehavior;
    private readonly RestartNotices? _restarts;
    private readonly SessionAnswers? _sessions;
    private readonly FigureMeter _figures;
    private readonly CallServer _calls;
    private readonly JoinAnswers _joins;
    private readonly ChangeWatch _changes;
    private readonly long[] _heardMicros;
    private readonly long _startMicros;
    private readonly bool _testFaults = Environment.GetEnvironmentVariable(TestFaultsVariable) == "1";
    private readonly int _speaks =
        int.TryParse(Environment.GetEnvironmentVariable(TestVersionVariable), out int version)
            ? version : ProtocolVersion.Latest;
    private LinkCut _cut;
    private long _nowMicros;

    /// <summary>How much transfers had done when that last changed, or at the start.</summary>
    private (long Pages, long Micros) _fetched;

    /// <summary>The marker file of a restored state, while it exists.</summary>
    private string? _restoredMark;
    private volatile StrongBox<MonitorAnswer>? _status;

    /// <summary>Opens the replica's files and sockets, and replays its log.</summary>
    /// <param name="channel">To the recovery monitor; null when none started this replica.</param>
    /// <exception cref="ClusterFileException">The cluster file or a key cannot be used.</exception>
    /// <exception cref="ReplicaStartException">
    /// Another process is this replica, or its state cannot be used.
    /// </exception>
    /// <exception cref="TransportException">The port is in use, or a host is unknown.</exception>
    /// <exception cref="KeyHolderException">There is no key holder for this process.</exception>
    /// <exception cref="IOException">Files cannot be created or read.</exception>
    /// <exception cref="UnknownVersionException">The state is of a later version.</exception>
    public RunningReplica(ClusterDirectory directory, ReplicaId id, ServiceDefinition service, ILogger logger,
        IControlChannel? channel = null, ReplicaStart start = default)
    {
        (_id, _service, _logger, _channel) = (id, service, logger, channel);
        _config = ClusterFile.Read(directory.ClusterFile);
        ReplicaStartException.RequireReplica(directory, _config, id);
        ExpectedState.Require(directory, _config, id);
        _calls = new CallServer(_config, id);
        Directory.CreateDirectory(directory.Replica(id));
        _lock = ProcessLock.TryTake(directory.PidFile(id)) ?? throw new ReplicaStartException(
            $"replica {id.Value} runs already as process {ProcessLock.HolderOf(directory.PidFile(id))} "
                + $"({directory.PidFile(id)})");
        _restoredMark = File.Exists(directory.RestoredMark(id)) ? directory.RestoredMark(id) : null;
        bool readsState = false;
        try
        {
            using ProgressHeartbeat? heartbeat = channel is null ? null : ProgressHeartbeat.OfStart(channel);
            ServiceMark.Check(directory.Replica(id), service.Name, _config);
            var stateConfig = new StateConfig(directory, id);
            stateConfig.Require(_config);
            bool neverRan = !File.Exists(Path.Combine(directory.Replica(id), "state.meta"));
            StagedState.Install(directory, _config, id);
            // Multicast reaches all replicas, so links could not be cut.
            _transport = UdpTransport.ForReplica(_testFaults ? _config with { MulticastGroup = null } : _config, id);
            StorageHost host = StorageHost.Of(directory, _config, id) with
            {
                OnProgress = text => channel?.Send(new ControlLine { Kind = ControlLine.Progress, Texts = [text] }),
            };
            if (_config.Mode == ClusterMode.NoRep)
            {
                _noRepStorage = ReadState(() => VoteLogFile.WithSpareSpace(host.System, host.Directory,
                    () => new NoRepStorage(host, _config, logger, _loop.Post)));
            }
            else
            {
                _storage = ReadState(() => ReplicaStorage.Open(host, _config, start.Recovers, logger, _loop.Post));
            }
            _saver = _storage?.Saver ?? _noRepStorage!.Saver;
            _damage = new DamageWatch(_saver.Pages, directory.Evidence(id), logger);
            ExpectedState.Note(directory, _config, id, logger);
            stateConfig.Record(_config, logger);
            if (_storage is null)
            {
                var server = new NoRepServer(_config, _saver.Pages, service.Create(_config), _transport,
                    new SystemEntropy(), _saver.Votes);
                (_engine, _counters) = (server, server.Counters);
            }
            else
            {
                // BFT-PK signs every message and has no recovery: a key holder would cost time and protect nothing.
                ISigner signer = _config.CanRecover && !start.HoldsKey
                    ? _signer = KeyHolderClient.Connect(directory.KeyHolderSocket(id),
                        _config.Replicas[id.Value].PublicKey.Span,
                        KeyHolderTimeout)
                    : _ownSigner = FileSigner.ForReplica(directory, _config, id);
                FileStableStore store = ReadState(() =>
                    new FileStableStore(directory.StableStore(id), _config.PrincipalCount));
                new KeyCounterAnswers(_config, id, store, signer).AddTo(_calls);
                LyingNetwork? liar = _testFaults ? new LyingNetwork(_transport, _config, logger) : null;
                INetwork network = (INetwork?)liar ?? _transport;
                IService instance = service.Create(_config);
                _replica = new Replica(id, _config, _storage.Pages, instance, network,
                    new SystemEntropy(), new KeyExchange(_config, signer), store, _storage.Votes,
                    observer: null, _speaks, _events = new ReplicaEventLog(_config, logger))
                {
                    CheckpointBecameStable = _storage.OnStable,
                    HoldsCheckpointsBack = _saver.MustWaitForSave,
                    UnsavedRoomBytes = _saver.UnsavedRoomBytes,
                    HasRoomForLargeStep = () => _saver.Space.HasRoomForLargeStep,
                    StateTransferred = _ => _damage.OnTransferred(),
                    DamagedPageFound = _damage.OnDamagedPage,
                    StateDistrusted = _storage.OnDistrusted,
                    MembersChanged = change => MemberFiles.Keep(directory, change),
                    // Only the drive: another service may place its data by the size of its region.
                    ServiceGrows = service.Name is null,
                };
                (_engine, _counters) = (_replica, _replica.Counters);
                _sessions = new SessionAnswers(_config, _replica, instance, store, signer, _transport, _loop);
                _sessions.AddTo(_calls);
                _misbehavior = new MisbehaviorHost(_replica, _config.N, directory.Replica(id), logger);
                _misbehavior.AddTo(_calls);
                _restarts = new RestartNotices(_replica, _config.N, _transport, () => _nowMicros);
                if (liar is not null)
                {
                    liar.Keys = _replica.Keys;
                    liar.AddTo(_calls);
                }
                _storage.Pages.BeforeInstall = _damage.OnPageReplaced;
                if (start.Recovers)
                {
                    _replica.BeginRecovery();
                }
                if (start.VotesAnyway)
                {
                    _logger.LogWarning(
                        "forced to resume voting despite lost votes; it trusts any replica that is further ahead");
                    _replica.VoteAnyway();
                }
                if (_restoredMark is not null)
                {
                    _logger.LogWarning("its state was restored from an old copy: it does not vote until that is safe");
                    _replica.RejoinAsBlank();
                }
                else if (neverRan && _storage.MayHaveLostVotes)
                {
                    // The initial log, from another boot or machine: it may be a copy on a new disk.
                    _replica.RejoinAsBlank();
                }
                readsState = true;
                _storage.ReplayLog(_replica);
                _scrubber = new ImageScrubber(host, _replica, _storage.Pages, () => DateTime.UtcNow, _loop.Post);
                if (instance is IChunkTable table)
                {
                    _chunkHost = new LoopChunkHost(_loop, _transport, Environment.ProcessorCount + ChunkDiskThreads);
                    _chunkLiar = liar is null ? null : new(_chunkHost, _replica.Keys, _config.N, () => liar.Lies);
                    _chunks = ReplicaChunks.Open(_config, _replica, table, _storage, host,
                        (IChunkHost?)_chunkLiar ?? _chunkHost, logger);
                    _scrubber.Fragments = _chunks.Scrubber;
                }
            }
            _saver.Engine = _engine;
        }
        catch (Exception e)
        {
            Dispose();
            bool isDamaged = readsState && ProvesDamage(e, new StateFiles(directory.Replica(id)));
            channel?.Send(new ControlLine
            {
                Kind = ControlLine.Failed,
                Problem = e.Message,
                Cause = isDamaged ? ControlLine.DamagedState : null,
            });
            throw;
        }
        _calls.On(Questions.Status, (_, _) => Describe());
        if (_testFaults)
        {
            _calls.On(Questions.Cut, (cut, _) => CutLinks(cut));
        }
        new HostAnswers(_config, _transport, _loop, _replica, _speaks, _counters, _saver.SyncLatency, _restarts)
            .AddTo(_calls);
        _figures = new FigureMeter(_transport, _loop, _replica, _saver, () => Scrubbing, _chunks, _sessions);
        _figures.AddTo(_calls);
        _joins = new JoinAnswers(directory, id, () => _replica?.MembersInForce ?? _config, _transport);
        _monitor = channel is null ? null : new(channel, _loop, _replica, _scrubber, _damage, Describe, logger);
        _scrubber?.CheckEnded = pages => _monitor?.OnCheckEnded(pages);
        _chunks?.Audit.DamageFound = slot => _monitor?.OnDamagedFragment(slot);
        _changes = new ChangeWatch(directory, id, _config, logger);
        _heardMicros = new long[_config.N];
        _fetched.Micros = _startMicros = _nowMicros = _loop.Now.MonotonicMicros;
        Array.Fill(_heardMicros, _startMicros);

        T ReadState<T>(Func<T> read)
        {
            readsState = true;
            T result = read();
            readsState = false;
            return result;
        }
    }

    /// <summary>Runs until <see cref="Stop"/>, then saves.</summary>
    /// <exception cref="IOException">The state or the log could not be saved.</exception>
    /// <exception cref="UnknownVersionException">The other replicas have switched to a later version.</exception>
    public void Run()
    {
        if (_transport.ReplicaDescriptor >= 0)
        {
            _loop.AddReader(_transport.ReplicaDescriptor, () => _transport.ReceiveFromReplicas(this));
        }
        _loop.AddReader(_transport.Descriptor, () => _transport.ReceiveFromAnybody(this));
        if (_transport.OtherFamilyDescriptor >= 0)
        {
            _loop.AddReader(_transport.OtherFamilyDescriptor, () => _transport.Receive(this));
        }
        if (_transport.MulticastDescriptor >= 0)
        {
            _loop.AddReader(_transport.MulticastDescriptor, () => _transport.ReceiveFromReplicas(this));
        }
        else if (_config.MulticastGroup is { } group && !_testFaults)
        {
            _logger.LogWarning("using unicast, because encrypted messages have one receiver, or the network does not "
                + "let this replica join the multicast group {Group}", group);
        }
        if (_testFaults)
        {
            _logger.LogWarning("{Variable} is set: whoever has cluster.json can cut links and make it lie",
                TestFaultsVariable);
        }
        if (_signer is not null)
        {
            _loop.AddReader(_signer.Descriptor, () => throw new KeyHolderException(
                "the key holder has gone: a replica that cannot sign is of no use"));
        }
        _channel?.Attach(_loop, _monitor!.Receive);
        _loop.AddClient(this);
        _transport.Join(_loop, this);
        if (_transport.Streams?.Problem is { } problem)
        {
            _logger.LogWarning("large messages go over UDP, which is slower: {Problem}", problem);
        }
        _loop.AddTimer(Second, OnSecond);
        _engine.Start(_loop.Now);
        _scrubber?.Start();
        _logger.LogInformation("replica {Id} of {N} runs on {Address} as process {Pid}", _id.Value, _config.N,
            _transport.LocalEndPoint, Environment.ProcessId);
        _channel?.Send(new ControlLine { Kind = ControlLine.Running, PagesChecked = _saver.PagesChecked });
        _loop.Run();
        if (_monitor is { IsRestarting: true })
        {
            _restarts?.Send();
            _transport.Flush();
            _monitor.CheckMemory();
        }
        SaveForStop();
        _logger.LogInformation(TextLogger.Essential, TextLogger.StoppedCleanly);
        if (_monitor is { IsRestarting: true })
        {
            _monitor.ReportSaved();
        }
    }

    /// <summary>The status as of the last second; null at first. Thread-safe.</summary>
    public MonitorAnswer? Status => _status?.Value;

    /// <summary>On the replica's thread. An unreplicated server does not scrub.</summary>
    public ScrubProgress Scrubbing => _scrubber?.Progress ?? default;

    /// <summary><see cref="Run"/> has ended because the replica has another address.</summary>
    public bool HasMoved => _changes.HasMoved;

    /// <summary>Ends <see cref="Run"/>. Thread-safe.</summary>
    public void Stop() => _loop.Stop();

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => Receive(message, source, blocks: default);

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks)
    {
        if (MonitorProtocol.IsMonitor(message))
        {
            AnswerMonitor(message, source);
            return;
        }
        _figures.ReceivedBytes += message.Length;
        if (_chunkLiar?.TryFakeReceipt(message) == true || _chunks?.TryReceive(message) == true)
        {
            return;
        }
        for (int i = 0; i < _config.N; i++)
        {
            if (_transport.AddressOf(new ReplicaId(i)) == source)
            {
                _heardMicros[i] = _nowMicros;
                break;
            }
        }
        if (_replica is null)
        {
            _engine.Step(message, source);
        }
        else
        {
            _replica.StepHashed(message, source, blocks);
        }
    }

    public void Receive(PooledMessage message)
    {
        _figures.ReceivedBytes += message.Bytes.Length;
        if (_chunkLiar?.TryFakeReceipt(message.Bytes) != true)
        {
            _chunks?.Receive(message);
        }
    }

    public void Tick(Instant now)
    {
        _nowMicros = now.MonotonicMicros;
        _engine.Tick(now);
    }

    public long NextDeadlineMicros => _engine.NextDeadlineMicros;

    public bool ExpectsInput => _engine.ExpectsMessages;

    public void Flush() => _transport.Flush();

    public void Dispose()
    {
        // Some are null if the constructor failed half way.
        _transport?.Dispose();
        _chunkHost?.Dispose();
        _chunks?.Dispose();
        _storage?.Dispose();
        _noRepStorage?.Dispose();
        _signer?.Dispose();
        _ownSigner?.Dispose();
        _loop.Dispose();
        _lock.Dispose();
    }

    /// <summary>
    /// Whether a failure to read the state is due to its content: both copies of the stable store are damaged, the
    /// image contradicts its description, or the files break an invariant. Disk, memory and version errors are not.
    /// </summary>
    private static bool ProvesDamage(Exception failure, StateFiles files) => failure switch
    {
        ClusterFileException or BfsAssertException or IndexOutOfRangeException or ArgumentOutOfRangeException
            or OverflowException => true,
        StateFileException { InnerException: null } => files.ImageIsTooLong,
        _ => false,
    };

    private void SaveForStop()
    {
        using ProgressHeartbeat? heartbeat =
            _monitor is { IsRestarting: true } ? ProgressHeartbeat.OfSave(_channel!) : null;
        if (_replica is null)
        {
            _noRepStorage!.SaveForStop();
            return;
        }
        _scrubber!.SavePosition();
        _storage!.SaveForStop(_replica);
        RemoveRestoredMark();
    }

    private void OnSecond()
    {
        if (_replica is null)
        {
            _noRepStorage!.OnSecond(_counters.RequestsExecuted);
        }
        else
        {
            _storage!.OnSecond(_replica);
            _chunks?.OnSecond();
            _events!.OnSecond();
            _misbehavior!.OnSecond();
            _replica.TellVersion();
            _damage.OnSecond();
            _monitor?.OnSecond();
            long fetched = _counters.PagesFetched + _replica.TransferWork;
            if (fetched != _fetched.Pages)
            {
                _fetched = (fetched, _nowMicros);
            }
            RemoveRestoredMark();
            if (_replica.IsReplaced)
            {
                throw new ReplicaStartException($"another machine has taken the place of replica {_id.Value} "
                    + "(bfs replica replace): this one is no longer a member");
            }
            _changes.OnSecond(_replica.Applied, System.Numerics.BitOperations.PopCount(MissingPeers()));
            if (!_replica.IsSilent)
            {
                _changes.ReportLostAcceptance(_replica.Applied, _replica.MembersInForce);
            }
            if (HasMoved)
            {
                _replica.HandOver();
                Stop();
            }
        }
        _figures.OnSecond();
        _status = new StrongBox<MonitorAnswer>(Describe());
        _loop.AddTimer(Second, OnSecond);
    }

    /// <summary>Once the replica votes, its log is current.</summary>
    private void RemoveRestoredMark()
    {
        if (_restoredMark is { } mark && !_replica!.IsSilent)
        {
            File.Delete(mark);
            DurableFile.SyncDirectory(Path.GetDirectoryName(mark)!);
            _restoredMark = null;
        }
    }

    private void AnswerMonitor(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (_calls.Answer(message, source) is { } answer)
        {
            _transport.Answer(source, answer);
        }
        else if (_restarts?.TryReceive(message) != true)
        {
            _joins.TryAnswer(message, source);
        }
    }

    private bool CutLinks(LinkCut cut)
    {
        // A retransmitted command changes nothing.
        if (_cut != cut)
        {
            _cut = cut;
            _transport.CutLinks(cut.From, cut.To);
            _logger.LogWarning("a test cuts the links from {From:x} and to {To:x} (one bit for each replica)", cut.From,
                cut.To);
        }
        return true;
    }

    /// <summary>Describes what pages belong to, unless that meets more damage.</summary>
    private IReadOnlyList<string?> Describe(IReadOnlyList<long> pages)
    {
        if (_replica is { StateIsWhole: false })
        {
            return [];
        }
        long regionStart = Replica.StateBytes(_config) - _config.ServiceStateBytes;
        StateRegion region = _replica?.Region ?? _saver.Pages.Window(regionStart, _config.ServiceStateBytes);
        try
        {
            return _service.DescribePages?.Invoke(region, regionStart, [.. pages.Take(PageEvidence.MaxPages)]) ?? [];
        }
        catch (DamagedStateException)
        {
            return [];
        }
    }

    private MonitorAnswer Describe()
    {
        var common = new MonitorAnswer
        {
            Id = _id.Value,
            Pid = Environment.ProcessId,
            Activity = ReplicaActivity.Active,
            IsPrimary = true,
            RequestsExecuted = _counters.RequestsExecuted + _counters.ReadOnlyExecuted,
            UptimeMicros = _nowMicros - _startMicros,
            LastExecuted = _counters.RequestsExecuted,
            LastCommitted = _counters.RequestsExecuted,
            SpaceLeftBytes = _saver.SpaceLeftBytes,
            CutFrom = _cut.From,
            CutTo = _cut.To,
        };
        return _replica is null ? common : Describe(_replica, common);
    }

    private MonitorAnswer Describe(Replica replica, in MonitorAnswer common)
    {
        ViewChangeSummary change = replica.LastViewChange;
        bool isPartial = _saver.Pages.IsPartial;
        return common with
        {
            Activity = isPartial ? ReplicaActivity.Fetching : ActivityOf(replica),
            IsBlank = replica.IsBlank,
            HasNoHistory = !replica.HasHistory,
            IsPrimary = replica.IsPrimary,
            View = replica.View.Value,
            LastExecuted = replica.LastExecuted.Value,
            LastCommitted = replica.LastCommitted.Value,
            StableCheckpoint = isPartial ? 0 : replica.StableCheckpoint.Value,
            StableDigest = isPartial ? default : replica.StableDigest,
            MissingPeers = MissingPeers(),
            TransferTarget = replica.TransferTarget.Value,
            TransferPages = replica.TransferPages,
            TransferMissing = replica.TransferPagesMissing,
            TransferUnknown = (int)Math.Min(replica.TransferPartsUnknown, int.MaxValue),
            PagesChecked = _saver.PagesChecked,
            PagesScrubbed = replica.Counters.PagesScrubbed,
            PagesDamaged = replica.Counters.PagesDamaged,
            PagesFetched = replica.Counters.PagesFetched,
            FilesWereDamaged = _storage!.WasDamaged,
            ViewChanging = !replica.ViewActive,
            ViewChanges = replica.Counters.ViewChanges,
            ViewChangeReason = change.Reason,
            ViewChangeFrom = change.From.Value,
            ViewChangeTo = change.To.Value,
            ViewChangeAgoMicros = _nowMicros - change.LeftMicros,
            ViewChangeTookMicros = (change.EnteredMicros > 0 ? change.EnteredMicros : _nowMicros) - change.LeftMicros,
            Recovery = _monitor is { IsAboutToRecover: true }
                ? new RecoveryReport { Phase = RecoveryPhase.Estimation } : replica.Recovery,
            SlowRecoveries = replica.SlowRecoveries,
            RecoveryAlarm = replica.Recovery.Phase is not (RecoveryPhase.None or RecoveryPhase.Recovered)
                && _nowMicros - _fetched.Micros > replica.Applied.RecoveryAlarmSeconds * 1_000_000L,
        };
    }

    private static ReplicaActivity ActivityOf(Replica replica) => replica switch
    {
        { TransferTarget.Value: > 0 } => ReplicaActivity.Fetching,
        { Diverged: true } => ReplicaActivity.Diverged,
        { IsSilent: true, Recovery.Phase: RecoveryPhase.None or RecoveryPhase.Recovered } => ReplicaActivity.Silent,
        _ => ReplicaActivity.Active,
    };

    private ulong MissingPeers()
    {
        ulong missing = 0;
        for (int i = 0; i < _config.N; i++)
        {
            bool silent = _nowMicros - _heardMicros[i] > PeerSilenceMicros;
            if (i != _id.Value && silent)
            {
                missing |= 1UL << i;
            }
        }
        return missing;
    }
}
