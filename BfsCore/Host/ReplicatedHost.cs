using System.Numerics;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.KeyHolding;
using BfsCore.Membership;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsCore.Replication;
using BfsCore.Supervisor.KeyHolding;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>A replica's engine and storage, with the parts that watch them and those that its service adds.</summary>
[SupportedOSPlatform("linux")]
internal sealed class ReplicatedHost : ServerHost
{
    private static readonly TimeSpan KeyHolderTimeout = TimeSpan.FromSeconds(20);

    private readonly ReplicaStorage _storage;
    private readonly Replica _replica;
    private readonly ReplicaEventLog _events;
    private readonly MisbehaviorHost _misbehavior;
    private readonly RestartNotices _restarts;
    private readonly RestoredMark _restored;
    private readonly ImageScrubber _scrubber;
    private readonly ChangeWatch _changes;
    private readonly StatusMeter _status;
    private readonly IServicePart[] _parts;

    /// <summary>Builds the engine, and replays its log.</summary>
    /// <param name="neverRan">The replica's directory had no image before this start.</param>
    public ReplicatedHost(HostContext host, ReplicaStorage storage, ReplicaStart start, bool neverRan,
        StateReading reading) : base(host, storage.Saver)
    {
        ClusterConfig config = host.Config;
        _storage = storage;
        _restored = new RestoredMark(host.Directory.RestoredMark(host.Id));
        ISigner signer = OpenSigner(start);
        FileStableStore store =
            reading.Run(() => new FileStableStore(host.Directory.StableStore(host.Id), config.PrincipalCount));
        LyingNetwork? liar = host.Tests.AllowsFaults ? new LyingNetwork(host.Transport, config, host.Logger) : null;
        IService service = host.Service.Create(config);
        _events = new ReplicaEventLog(config, host.Logger);
        _replica = NewReplica(service, (INetwork?)liar ?? host.Transport, signer, store);
        _misbehavior = new MisbehaviorHost(_replica, config.N, host.Directory.Replica(host.Id), host.Logger);
        _restarts = new RestartNotices(_replica, config.N, host.Transport, () => host.NowMicros);
        liar?.Keys = _replica.Keys;
        storage.Pages.BeforeInstall = Damage.OnPageReplaced;
        ChooseVotingMode(start, neverRan);

        reading.Run(() => storage.ReplayLog(_replica));
        _scrubber = reading.Run(() =>
            new ImageScrubber(host.Disk, _replica, storage.Pages, () => DateTime.UtcNow, host.Loop.Post));
        Monitor = host.Channel is null ? null
            : new MonitorRequests(host.Channel, host.Loop, _replica, _scrubber, Damage, DescribePages, host.Logger);
        _scrubber.CheckEnded = pages => Monitor?.OnCheckEnded(pages);
        var context = new PartContext(host, _replica, service, storage, _scrubber, store, signer, liar,
            slot => Monitor?.OnDamagedFragment(slot));
        _parts = reading.Run(() => host.Service.OpenParts(context));

        _changes = new ChangeWatch(host.Directory, host.Id, config, host.Logger);
        _status = new StatusMeter(host, _replica, storage);
        Figures = new FigureMeter(host.Transport, host.Loop, _replica, Saver, () => _scrubber.Progress, _parts);
        new HostAnswers(config, host.Transport, host.Loop, _replica, host.Tests.Speaks, _replica.Counters,
            Saver.SyncLatency, _restarts).AddTo(host.Calls);
        new KeyCounterAnswers(config, host.Id, store, signer).AddTo(host.Calls);
        _misbehavior.AddTo(host.Calls);
        liar?.AddTo(host.Calls);
    }

    public override IServerEngine Engine => _replica;

    public override FigureMeter Figures { get; }

    public override MonitorRequests? Monitor { get; }

    public override ClusterConfig Members => _replica.MembersInForce;

    public override bool HasMoved => _changes.HasMoved;

    public override void Start()
    {
        base.Start();
        _scrubber.Start();
    }

    public override void Receive(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks)
    {
        foreach (IServicePart part in _parts)
        {
            if (part.TryReceive(message))
            {
                return;
            }
        }
        _status.NoteMessageFrom(source);
        _replica.StepHashed(message, source, blocks);
    }

    public override void Receive(PooledMessage message)
    {
        foreach (IServicePart part in _parts)
        {
            part.Receive(message);
        }
    }

    public override bool TryReceiveRestartNotice(ReadOnlySpan<byte> message) => _restarts.TryReceive(message);

    public override void SendRestartNotice() => _restarts.Send();

    public override void OnSecond()
    {
        _storage.OnSecond(_replica);
        foreach (IServicePart part in _parts)
        {
            part.OnSecond();
        }
        _events.OnSecond();
        _misbehavior.OnSecond();
        _replica.TellVersion();
        Damage.OnSecond();
        Monitor?.OnSecond();
        _status.OnSecond();
        _restored.RemoveIfVoting(_replica);
        FollowMembers();
    }

    public override MonitorAnswer Describe() =>
        _status.Describe(BasicStatus(_replica.Counters), Monitor is { IsAboutToRecover: true });

    public override void SaveForStop()
    {
        _scrubber.SavePosition();
        _storage.SaveForStop(_replica);
        _restored.RemoveIfVoting(_replica);
    }

    private ISigner OpenSigner(ReplicaStart start)
    {
        // BFT-PK signs every message and has no recovery: a key holder would cost time and protect nothing.
        if (!Host.Config.CanRecover || start.HoldsKey)
        {
            return Host.Own(FileSigner.ForReplica(Host.Directory, Host.Config, Host.Id));
        }
        KeyHolderClient holder = Host.Own(KeyHolderClient.Connect(Host.Directory.KeyHolderSocket(Host.Id),
            Host.Config.Replicas[Host.Id.Value].PublicKey.Span, KeyHolderTimeout));
        Host.Loop.AddReader(holder.Descriptor, () => throw new KeyHolderException(
            "the key holder has gone: a replica that cannot sign is of no use"));
        return holder;
    }

    private Replica NewReplica(IService service, INetwork network, ISigner signer, IStableStore store) =>
        new(Host.Id, Host.Config, _storage.Pages, service, network, new SystemEntropy(),
            new KeyExchange(Host.Config, signer), store, _storage.Votes, observer: null, Host.Tests.Speaks, _events)
        {
            CheckpointBecameStable = _storage.OnStable,
            HoldsCheckpointsBack = Saver.MustWaitForSave,
            UnsavedRoomBytes = Saver.UnsavedRoomBytes,
            HasRoomForLargeStep = () => Saver.Space.HasRoomForLargeStep,
            StateTransferred = _ => Damage.OnTransferred(),
            DamagedPageFound = Damage.OnDamagedPage,
            StateDistrusted = _storage.OnDistrusted,
            MembersChanged = change => MemberFiles.Keep(Host.Directory, change),
            // Only the drive: another service may place its data by the size of its region.
            ServiceGrows = Host.Service.Name is null,
        };

    private void ChooseVotingMode(ReplicaStart start, bool neverRan)
    {
        if (start.Recovers)
        {
            _replica.BeginRecovery();
        }
        if (start.VotesAnyway)
        {
            Host.Logger.LogWarning(
                "forced to resume voting despite lost votes; it trusts any replica that is further ahead");
            _replica.VoteAnyway();
        }
        if (_restored.Exists)
        {
            Host.Logger.LogWarning("its state was restored from an old copy: it does not vote until that is safe");
            _replica.RejoinAsBlank();
        }
        else if (neverRan && _storage.MayHaveLostVotes)
        {
            // The initial log, from another boot or machine: it may be a copy on a new disk.
            _replica.RejoinAsBlank();
        }
    }

    /// <summary>Ends the replica if it was replaced or has moved.</summary>
    private void FollowMembers()
    {
        if (_replica.IsReplaced)
        {
            throw new ReplicaStartException($"another machine has taken the place of replica {Host.Id.Value} "
                + "(bfs replica replace): this one is no longer a member");
        }
        _changes.OnSecond(_replica.Applied, BitOperations.PopCount(_status.SilentPeers()));
        if (!_replica.IsSilent)
        {
            _changes.ReportLostAcceptance(_replica.Applied, _replica.MembersInForce);
        }
        if (HasMoved)
        {
            _replica.HandOver();
            Host.Loop.Stop();
        }
    }

    private IReadOnlyList<string?> DescribePages(IReadOnlyList<long> pages) =>
        _replica.StateIsWhole ? DescribePages(_replica.Region, pages) : [];
}
