using BfsCore.Hosting;
using BfsCore.Hosting.KeyHolding;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Storage;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsCore.Platform;
using BfsCore.Platform.Logging;
using BfsCore.Replication;
using BfsCore.Storage.Image;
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
/// Runs a <see cref="ServerHost"/> and its transport on one event loop. Also answers calls, which the engine never
/// sees.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class RunningReplica : IHashedMessageHandler, IChunkMessageHandler, ILoopClient, IDisposable
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly EventLoop _loop = new();
    private readonly ProcessLock _lock;
    private readonly HostContext _host;
    private readonly ServerHost _server;
    private readonly JoinAnswers _joins;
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
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        ReplicaStartException.RequireReplica(directory, config, id);
        ExpectedState.Require(directory, config, id);
        var calls = new CallServer(config, id);
        Directory.CreateDirectory(directory.Replica(id));
        _lock = ProcessLock.TryTake(directory.PidFile(id)) ?? throw new ReplicaStartException(
            $"replica {id.Value} runs already as process {ProcessLock.HolderOf(directory.PidFile(id))} "
                + $"({directory.PidFile(id)})");
        var reading = new StateReading(new StateFiles(directory.Replica(id)));
        try
        {
            using ProgressHeartbeat? heartbeat = channel is null ? null : ProgressHeartbeat.OfStart(channel);
            ServiceMark.Check(directory.Replica(id), service.Name, config);
            var stateConfig = new StateConfig(directory, id);
            stateConfig.Require(config);
            bool neverRan = !File.Exists(Path.Combine(directory.Replica(id), "state.meta"));
            StagedState.Install(directory, config, id);
            var tests = new TestHooks(logger);
            _host = new HostContext
            {
                Directory = directory,
                Config = config,
                Id = id,
                Service = service,
                Logger = logger,
                Channel = channel,
                Loop = _loop,
                Calls = calls,
                Disk = StorageHost.Of(directory, config, id) with { OnProgress = ReportProgress },
                Tests = tests,
                // Multicast reaches all replicas, so links could not be cut.
                Transport =
                    UdpTransport.ForReplica(tests.AllowsFaults ? config with { MulticastGroup = null } : config, id),
            };
            _server = OpenServer(_host, stateConfig, start, neverRan, reading);
        }
        catch (Exception e)
        {
            Dispose();
            channel?.Send(new ControlLine
            {
                Kind = ControlLine.Failed,
                Problem = e.Message,
                Cause = reading.ProvesDamage(e) ? ControlLine.DamagedState : null,
            });
            throw;
        }
        _server.Saver.Engine = _server.Engine;
        calls.On(Questions.Status, (_, _) => _server.Describe());
        _server.Figures.AddTo(calls);
        _host.Tests.AddTo(calls, Transport);
        _joins = new JoinAnswers(directory, id, () => _server.Members, Transport);
        _host.StartMicros = _host.NowMicros = _loop.Now.MonotonicMicros;

        void ReportProgress(string text) =>
            channel?.Send(new ControlLine { Kind = ControlLine.Progress, Texts = [text] });
    }

    /// <summary>The status as of the last second; null at first. Thread-safe.</summary>
    public MonitorAnswer? Status => _status?.Value;

    /// <summary><see cref="Run"/> has ended because the replica has another address.</summary>
    public bool HasMoved => _server.HasMoved;

    public long NextDeadlineMicros => _server.Engine.NextDeadlineMicros;

    public bool ExpectsInput => _server.Engine.ExpectsMessages;

    private UdpTransport Transport => _host.Transport;

    private ILogger Logger => _host.Logger;

    /// <summary>Runs until <see cref="Stop"/>, then saves.</summary>
    /// <exception cref="IOException">The state or the log could not be saved.</exception>
    /// <exception cref="UnknownVersionException">The other replicas have switched to a later version.</exception>
    public void Run()
    {
        AddSockets();
        if (_host.Tests.AllowsFaults)
        {
            Logger.LogWarning("{Variable} is set: whoever has cluster.json can cut links and make it lie",
                TestHooks.FaultsVariable);
        }
        _host.Channel?.Attach(_loop, _server.Monitor!.Receive);
        _loop.AddClient(this);
        Transport.Join(_loop, this);
        if (Transport.Streams?.Problem is { } problem)
        {
            Logger.LogWarning("large messages go over UDP, which is slower: {Problem}", problem);
        }
        _loop.AddTimer(Second, OnSecond);
        _server.Start();
        Logger.LogInformation("replica {Id} of {N} runs on {Address} as process {Pid}", _host.Id.Value, _host.Config.N,
            Transport.LocalEndPoint, Environment.ProcessId);
        _host.Channel?.Send(new ControlLine { Kind = ControlLine.Running, PagesChecked = _server.Saver.PagesChecked });
        _loop.Run();
        if (_server.Monitor is { IsRestarting: true } monitor)
        {
            SaveForRestart(monitor);
        }
        else
        {
            SaveForStop();
        }
    }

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
        _server.Figures.ReceivedBytes += message.Length;
        _server.Receive(message, source, blocks);
    }

    public void Receive(PooledMessage message)
    {
        _server.Figures.ReceivedBytes += message.Bytes.Length;
        _server.Receive(message);
    }

    public void Tick(Instant now)
    {
        _host.NowMicros = now.MonotonicMicros;
        _server.Engine.Tick(now);
    }

    public void Flush() => Transport.Flush();

    public void Dispose()
    {
        // Null if the constructor failed early.
        _host?.Dispose();
        _loop.Dispose();
        _lock.Dispose();
    }

    private static ServerHost OpenServer(HostContext host, StateConfig stateConfig, ReplicaStart start, bool neverRan,
        StateReading reading)
    {
        if (host.Config.Mode == ClusterMode.NoRep)
        {
            NoRepStorage storage = Open(() => VoteLogFile.WithSpareSpace(host.Disk.System, host.Disk.Directory,
                () => new NoRepStorage(host.Disk, host.Config, host.Logger, host.Loop.Post)));
            return new UnreplicatedHost(host, storage);
        }
        return new ReplicatedHost(host,
            Open(() => ReplicaStorage.Open(host.Disk, host.Config, start.Recovers, host.Logger, host.Loop.Post)),
            start, neverRan, reading);

        T Open<T>(Func<T> open) where T : IDisposable
        {
            T opened = host.Own(reading.Run(open));
            ExpectedState.Note(host.Directory, host.Config, host.Id, host.Logger);
            stateConfig.Record(host.Config, host.Logger);
            return opened;
        }
    }

    private void AddSockets()
    {
        if (Transport.ReplicaDescriptor >= 0)
        {
            _loop.AddReader(Transport.ReplicaDescriptor, () => Transport.ReceiveFromReplicas(this));
        }
        _loop.AddReader(Transport.Descriptor, () => Transport.ReceiveFromAnybody(this));
        if (Transport.OtherFamilyDescriptor >= 0)
        {
            _loop.AddReader(Transport.OtherFamilyDescriptor, () => Transport.Receive(this));
        }
        if (Transport.MulticastDescriptor >= 0)
        {
            _loop.AddReader(Transport.MulticastDescriptor, () => Transport.ReceiveFromReplicas(this));
        }
        else if (_host.Config.MulticastGroup is { } group && !_host.Tests.AllowsFaults)
        {
            Logger.LogWarning("using unicast, because encrypted messages have one receiver, or the network does not "
                + "let this replica join the multicast group {Group}", group);
        }
    }

    private void SaveForRestart(MonitorRequests monitor)
    {
        _server.SendRestartNotice();
        Transport.Flush();
        monitor.CheckMemory();
        using (ProgressHeartbeat.OfSave(_host.Channel!))
        {
            SaveForStop();
        }
        monitor.ReportSaved();
    }

    private void SaveForStop()
    {
        _server.SaveForStop();
        Logger.LogInformation(TextLogger.Essential, TextLogger.StoppedCleanly);
    }

    private void OnSecond()
    {
        _server.OnSecond();
        _server.Figures.OnSecond();
        _status = new StrongBox<MonitorAnswer>(_server.Describe());
        _loop.AddTimer(Second, OnSecond);
    }

    private void AnswerMonitor(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (_host.Calls.Answer(message, source) is { } answer)
        {
            Transport.Answer(source, answer);
        }
        else if (!_server.TryReceiveRestartNotice(message))
        {
            _joins.TryAnswer(message, source);
        }
    }
}
