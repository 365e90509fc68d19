using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Replication;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsCore.Supervisor;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting.Recovery;

/// <summary>
/// A recovery neither stops a replica that would not come back, nor moves a state that is healthy or needed. The
/// monitor is real; its replica and the others' answers are fakes.
/// </summary>
public sealed class RecoveryGuardTests : IDisposable
{
    private const long SavedCheckpoint = 128;

    private static readonly ReplicaId s_id = new(0);

    private readonly TempDirectory _temp = new();
    private readonly ClusterDirectory _directory;
    private readonly UdpClient[] _sockets =
        [.. Enumerable.Range(0, 4).Select(_ => new UdpClient(new IPEndPoint(IPAddress.Loopback, 0)))];

    private readonly MonitorAnswer[] _answers = [.. Enumerable.Range(0, 4).Select(i => new MonitorAnswer
    {
        Id = i,
        Pid = PlayedReplica.ProcessId,
        Activity = ReplicaActivity.Active,
        LastCommitted = SavedCheckpoint,
        Recovery = new RecoveryReport { Phase = RecoveryPhase.Recovered },
    })];

    /// <summary>The nonces of the queries that the last replica has had.</summary>
    private readonly ConcurrentDictionary<ulong, bool> _queries = [];

    private readonly PlayedReplica _replica = new();
    private ClusterConfig _config;
    private RecoveryMonitor? _monitor;
    private volatile ReplicaFigures? _figures;

    public RecoveryGuardTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        Directory.CreateDirectory(_directory.Keys);
        Directory.CreateDirectory(_directory.Replica(s_id));
        _config = new ClusterConfig
        {
            Replicas = [.. _sockets.Select((socket, i) => new ReplicaInfo(new ReplicaId(i), "127.0.0.1",
                ((IPEndPoint)socket.Client.LocalEndPoint!).Port,
                KeyFiles.Create(_directory.ReplicaKey(new ReplicaId(i)))))],
            Clients = [new ClientInfo(new ClientId(Limits.FirstClientId), "client",
                KeyFiles.Create(_temp.File("client.key")), RootSquash: false, [])],
            Administrator = KeyFiles.Create(_directory.AdministratorKey),
        };
        WriteMeta(_config.Identity());
        for (int i = 0; i < _sockets.Length; i++)
        {
            _ = AnswerAsync(i);
        }
    }

    private string Meta => Path.Combine(_directory.Replica(s_id), "state.meta");

    private IReadOnlyList<RecoveryRecord> Records => RecoveryJournal.Read(_directory.Recoveries(s_id), out _);

    public void Dispose()
    {
        _monitor?.End();
        _monitor?.Dispose();
        Array.ForEach(_sockets, socket => socket.Dispose());
        _temp.Dispose();
    }

    [Theory]
    [InlineData("syntax", "recoveryAlarmSeconds")]
    [InlineData("setting", "has changed since replica 0 was started (logSize)")]
    [InlineData("key", "no such key file")]
    [InlineData("other key", "does not belong to the public key")]
    [InlineData("members", "has lost changes")]
    public async Task A_replica_that_would_not_come_back_is_left_running(string mistake, string message)
    {
        RevokeClient();
        await StartAsync();
        Action make = mistake switch
        {
            "syntax" => BreakClusterFile,
            "setting" => () => ClusterFile.Write(_directory.ClusterFile, _config with { LogSize = 512 }),
            "key" => () => File.Delete(_directory.ReplicaKey(s_id)),
            "other key" => () => KeyFiles.Create(_directory.ReplicaKey(s_id)),
            _ => () => Directory.Delete(_directory.Members, recursive: true),
        };
        make();
        MonitorException refusal = await Assert.ThrowsAsync<MonitorException>(() => RecoverAsync(force: true));
        Assert.Contains(message, refusal.Message, StringComparison.Ordinal);
        Assert.Equal(0, _replica.Stops);
        RecoveryRecord record = Assert.Single(Records);
        Assert.Equal(("refused", refusal.Message), (record.Outcome, record.Error));
    }

    [Theory]
    [InlineData("fixed field")]
    [InlineData("batch size")]
    [InlineData("meta")]
    public async Task An_intruder_cannot_get_a_recovery_refused_through_the_files_of_the_state(string forged)
    {
        await StartAsync();
        ClusterFile.Write(Path.Combine(_directory.Replica(s_id), "state.cluster.json"), forged switch
        {
            "fixed field" => _config with { OwnerUid = 7 },
            "batch size" => _config with { MaxBatchRequests = 2 * _config.MaxBatchRequests },
            _ => _config,
        });
        WriteMeta((forged == "meta" ? _config with { Mode = ClusterMode.BftPk } : _config).Identity());
        _replica.Boot = () => new StateConfig(_directory, s_id).FirstProblemAsync(_config).GetAwaiter().GetResult()
            is { } problem ? new ControlLine { Kind = ControlLine.Failed, Problem = problem } : null;
        RecoveryRecord record = await RecoverAsync(force: true);
        Assert.Null(record.Error);
        Assert.Equal(forged == "meta", record.StateSetAside is not null);
    }

    [Fact]
    public async Task A_file_that_is_edited_during_the_start_is_still_compared_with_the_state()
    {
        _replica.Boot = () =>
        {
            new StateConfig(_directory, s_id).Record(_config, NullLogger.Instance);
            ClusterFile.Write(_directory.ClusterFile, _config with { OwnerUid = 7 });
            return null;
        };
        await StartAsync();
        MonitorException refusal = await Assert.ThrowsAsync<MonitorException>(() => RecoverAsync(force: true));
        Assert.Contains("ownerUid is 7", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_monitor_that_is_ending_starts_no_replica()
    {
        await StartAsync();
        await _monitor!.StopAsync();
        await Assert.ThrowsAsync<MonitorException>(() => RecoverAsync(force: true));
        await Assert.ThrowsAsync<MonitorException>(() => _monitor.StartAsync(_ => { }));
        Assert.False(_replica.IsRunning);
    }

    [Fact]
    public async Task Settings_that_concern_one_replica_alone_may_change()
    {
        await StartAsync();
        ClusterFile.Write(_directory.ClusterFile, _config with { ScrubPagesPerSecond = 1, RecoveryAlarmSeconds = 9 });
        Assert.Null((await RecoverAsync(force: true)).Error);
    }

    /// <summary>The resolver rejects an empty label without asking anybody.</summary>
    [Theory]
    [InlineData(false, 3)]
    [InlineData(true, 0)]
    [InlineData(true, 2, 3)]
    public async Task A_restart_needs_its_own_name_and_those_of_a_quorum(bool refused, params int[] unknown)
    {
        _config = _config with
        {
            Replicas = [.. _config.Replicas.Select(r =>
                unknown.Contains(r.Id.Value) ? r with { Host = "no..name" } : r)],
        };
        await StartAsync();
        Exception? refusal = await Record.ExceptionAsync(() => RecoverAsync(force: true));
        Assert.Equal(refused ? "these names do not resolve here: no..name; repair DNS or /etc/hosts" : null,
            refusal?.Message);
        Assert.Equal(refused ? 0 : 1, _replica.Stops);
    }

    /// <summary>As when its name now stands for another machine. The address is only bound, nothing is sent.</summary>
    [Fact]
    public async Task A_restart_needs_an_address_of_this_machine()
    {
        _config = _config with
        {
            Replicas = [_config.Replicas[0] with { Host = "192.0.2.77" }, .. _config.Replicas.Skip(1)],
        };
        ClusterFile.Write(_directory.ClusterFile, _config);
        MonitorException refusal = await Assert.ThrowsAsync<MonitorException>(
            new RestartCheck(_directory, s_id, _config, readsKey: true).RunAsync);
        Assert.Contains("could not listen on 192.0.2.77", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_watchdog_shows_its_refusal_and_goes_on_when_the_mistake_is_corrected()
    {
        await StartAsync();
        BreakClusterFile();
        Task watching = _monitor!.WatchAsync();
        ClusterFixture.WaitFor(() => _monitor.Status.Refusal is not null);
        Assert.Equal(0, _replica.Stops);
        ClusterFile.Write(_directory.ClusterFile, _config);
        ClusterFixture.WaitFor(() => _replica.Stops > 0);
        Assert.Null(_monitor.Status.Refusal);
        await _monitor.StopAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watching);
        Assert.Single(Records, record => record.Outcome == "refused");
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task An_overdue_recovery_waits_while_f_replicas_are_missing()
    {
        _answers[2] = _answers[2] with { Activity = ReplicaActivity.Fetching };
        await StartAsync();
        Task watching = _monitor!.WatchAsync();
        // It asks once a second, and is overdue from the third time on.
        ClusterFixture.WaitFor(() => _queries.Count > 3 || _replica.Stops > 0);
        Assert.Equal(0, _replica.Stops);
        _answers[2] = _answers[2] with { Activity = ReplicaActivity.Active };
        ClusterFixture.WaitFor(() => _replica.Stops > 0);
        await _monitor.StopAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watching);
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(2, false)]
    public async Task A_replica_that_is_down_is_recovered_if_the_rest_of_a_quorum_takes_part(int missing, bool may)
    {
        MonitorAnswer?[] answers = [.. _answers.Select((answer, i) => i <= missing ? null : (MonitorAnswer?)answer)];
        string? obstacle = await new RecoveryAdmission(s_id, _replica).FirstObstacleAsync(_config, answers, true);
        Assert.Equal(may, obstacle is null);
    }

    [Fact]
    public async Task Missing_fragments_refuse_an_operators_recovery_but_not_an_overdue_one()
    {
        _figures = Health.Figures.WithChunks(new ReplicaFigures(), missingBytes: 1);
        await StartAsync();
        MonitorException refusal = await Assert.ThrowsAsync<MonitorException>(() => RecoverAsync(force: false));
        Assert.Contains("replica 1 lacks some", refusal.Message, StringComparison.Ordinal);
        Task watching = _monitor!.WatchAsync();
        ClusterFixture.WaitFor(() => _replica.Stops > 0);
        await _monitor.StopAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => watching);
    }

    [Fact]
    public async Task A_monitor_gives_way_to_one_that_has_decided_at_the_same_moment()
    {
        await StartAsync();
        _replica.OnAnnounce = () =>
            _answers[2] = _answers[2] with { Recovery = new RecoveryReport { Phase = RecoveryPhase.Estimation } };
        MonitorException refusal = await Assert.ThrowsAsync<MonitorException>(() => RecoverAsync(force: false));
        Assert.Contains("replica 2 is recovering", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(0, _replica.Stops);
        Assert.Equal([ControlLine.Announce, ControlLine.Withdraw], _replica.Received);
    }

    [Fact]
    public async Task A_check_of_all_pages_that_never_ends_does_not_hold_up_the_watchdog()
    {
        await StartAsync();
        _replica.EndsChecks = false;
        Task<RecoveryRecord> recovery = RecoverAsync(force: true);
        ClusterFixture.WaitFor(() => _replica.Received.Contains(ControlLine.Check));
        RecoveryRecord scheduled = await _monitor!.RecoverAsync(new("watchdog", null), force: false, _ => { });
        Assert.Equal((null, 2, false), (scheduled.Error, _replica.Stops, recovery.IsCompleted));
        Assert.Single(_replica.Received, ControlLine.Check);
        _replica.OnLine!(new ControlLine { Kind = ControlLine.Damaged, Pages = [7], PagesCorrupt = 1 });
        _replica.OnLine(new ControlLine { Kind = ControlLine.Checked, PagesChecked = 9 });
        RecoveryRecord record = await recovery;
        Assert.Equal((null, 9, 1), (record.Error, record.PagesChecked, record.PagesCorrupt));
        Assert.Equal(new CorruptPage(7, "a file"), Assert.Single(record.CorruptPages));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task A_recovery_whose_transfer_advances_is_not_given_up_but_restarted_on_schedule()
    {
        _config = _config with { RecoveryAlarmSeconds = 1 };
        // It only compares pages, and fetches none.
        _answers[0] = _answers[0] with
        {
            Recovery = new RecoveryReport { Phase = RecoveryPhase.CheckAndFetch },
            TransferTarget = SavedCheckpoint,
        };
        await StartAsync();
        Task<RecoveryRecord> recovery = RecoverAsync(force: true);
        ClusterFixture.WaitFor(() => _replica.Stops > 1 || recovery.IsCompleted);
        _answers[0] = _answers[1] with { Id = 0 };
        RecoveryRecord record = await recovery;
        Assert.Equal((null, 2), (record.Error, _replica.Stops));
    }

    [Fact]
    public async Task A_replica_that_had_to_be_killed_loses_its_claim_to_a_complete_pass()
    {
        string path = _directory.Replica(s_id);
        DateTime then = DateTime.UtcNow.AddHours(-1);
        Assert.True(new ScrubPosition(5, 6, false, then, then, then).TryWrite(SystemStorage.Instance, path));
        await StartAsync();
        await RecoverAsync(force: true);
        Assert.Equal(then, ScrubPosition.Read(SystemStorage.Instance, path, DateTime.UtcNow).LastCompleted);
        _replica.Saves = false;
        await RecoverAsync(force: true);
        Assert.Equal(new ScrubPosition(5, 6, false, null, null, null),
            ScrubPosition.Read(SystemStorage.Instance, path, DateTime.UtcNow));
    }

    [Fact]
    public async Task A_replica_that_claims_to_have_moved_is_not_restarted_without_end()
    {
        await StartAsync();
        for (int restart = 0; restart < 5; restart++)
        {
            _replica.Exit(ReplicaArguments.Moved);
            ClusterFixture.WaitFor(() => _replica.IsRunning);
        }
        _replica.Exit(ReplicaArguments.Moved);
        ClusterFixture.WaitFor(() => _replica.IsRunning || _monitor!.Status.Problem is not null);
        Assert.Contains("without having moved", _monitor!.Status.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_replica_that_moves_away_during_its_recovery_is_not_started_again()
    {
        await StartAsync();
        int starts = 0;
        _replica.Boot = () =>
        {
            if (++starts == 1)
            {
                // The address is only bound. No start succeeds, so nothing is sent to it.
                Keep(ChangeOf.Address(s_id, "192.0.2.1", 7000).ProposedTo(_config));
            }
            return new ControlLine { Kind = ControlLine.Failed };
        };

        RecoveryRecord record = await RecoverAsync(force: true);

        Assert.Equal(1, starts);
        Assert.Contains("192.0.2.1", record.Error, StringComparison.Ordinal);
        ClusterFixture.WaitFor(() => _monitor!.Stopping.IsCancellationRequested);
    }

    [Fact]
    public async Task The_last_copy_is_not_compared_with_blank_replicas()
    {
        await StartAsync();
        for (int i = 1; i < 4; i++)
        {
            _answers[i] = _answers[i] with { Activity = ReplicaActivity.Silent, IsBlank = true };
        }
        MonitorException refusal = await Assert.ThrowsAsync<MonitorException>(() => RecoverAsync(force: true));
        Assert.Contains("the last copy", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(0, _replica.Stops);
    }

    [Theory]
    [InlineData("killed", "did not start")]
    [InlineData("other cause", "the port is in use")]
    [InlineData("one missing", "only 2 other replicas can supply one")]
    [InlineData("one silent", "only 2 other replicas can supply one")]
    [InlineData("one behind", "only 2 other replicas can supply one")]
    [InlineData("mistake meanwhile", "recoveryAlarmSeconds")]
    public async Task The_state_stays_unless_it_is_the_cause_and_a_quorum_can_supply_it(string situation,
        string message)
    {
        await StartAsync();
        _replica.Boot = () =>
        {
            if (situation == "mistake meanwhile")
            {
                BreakClusterFile();
            }
            return situation switch
            {
                "killed" => new ControlLine(),
                "other cause" => new ControlLine { Kind = ControlLine.Failed, Problem = "the port is in use" },
                _ => Damaged,
            };
        };
        _answers[3] = situation switch
        {
            "one missing" => _answers[3] with { Id = -1 },
            "one silent" => _answers[3] with { Activity = ReplicaActivity.Silent },
            "one behind" => _answers[3] with { LastCommitted = SavedCheckpoint - 1 },
            _ => _answers[3],
        };
        RecoveryRecord record = await RecoverAsync(force: true);
        Assert.Contains(message, record.Error, StringComparison.Ordinal);
        Assert.Equal(record.Error, _monitor!.Status.Problem);
        Assert.True(File.Exists(Meta));
        Assert.False(Directory.Exists(_directory.Evidence(s_id)));
    }

    [Fact]
    public async Task A_damaged_state_is_set_aside_when_a_quorum_can_supply_it()
    {
        await StartAsync();
        _replica.Boot = () => File.Exists(Meta) ? Damaged : null;
        RecoveryRecord record = await RecoverAsync(force: true);
        Assert.Null(record.Error);
        Assert.True(File.Exists(Path.Combine(record.StateSetAside!, "state.meta")));
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(1, true)]
    public async Task Fragments_stay_when_a_state_is_set_aside_while_others_lack_theirs(int missingBytes, bool stay)
    {
        _figures = Health.Figures.WithChunks(new ReplicaFigures(), missingBytes);
        string chunks = Directory.CreateDirectory(Path.Combine(_directory.Replica(s_id), "chunks")).FullName;
        await StartAsync();
        _replica.Boot = () => File.Exists(Meta) ? Damaged : null;
        RecoveryRecord record = await RecoverAsync(force: true);
        Assert.Equal((stay, !stay),
            (Directory.Exists(chunks), Directory.Exists(Path.Combine(record.StateSetAside!, "chunks"))));
    }

    private static ControlLine Damaged =>
        new() { Kind = ControlLine.Failed, Cause = ControlLine.DamagedState, Problem = "the state is damaged" };

    private Task<int> StartAsync()
    {
        ClusterFile.Write(_directory.ClusterFile, _config);
        _monitor = new RecoveryMonitor(_directory, _config with { WatchdogSeconds = 1 }, s_id, _replica, verifier: null,
            NullLogger.Instance);
        return _monitor.StartAsync(_ => { });
    }

    private Task<RecoveryRecord> RecoverAsync(bool force) =>
        _monitor!.RecoverAsync(new RecoveryCause("operator", "somebody"), force, _ => { });

    private void BreakClusterFile() =>
        File.WriteAllText(_directory.ClusterFile, File.ReadAllText(_directory.ClusterFile)
            .Replace("\"recoveryAlarmSeconds\": 120", "\"recoveryAlarmSeconds\": \"300\"", StringComparison.Ordinal));

    private void RevokeClient() => Keep(new MemberChange { Number = 1, Principal = Limits.FirstClientId });

    private void Keep(MemberChange change)
    {
        using var administrator =
            new KeySigner(KeyFiles.Read(_directory.AdministratorKey, _config.Administrator.Span), () => 0);
        MemberFiles.Keep(_directory, change.SignedBy(administrator));
    }

    private void WriteMeta(Digest cluster) => File.WriteAllBytes(Meta, new StateMeta(Replica.StateBytes(_config) / 4096,
        new SeqNum(SavedCheckpoint), default, CleanStop: true, Used: 0, cluster).Encode());

    /// <summary>Ends when the socket is closed.</summary>
    private async Task AnswerAsync(int replica)
    {
        var calls = new CallServer(_config, new ReplicaId(replica));
        ulong nonce = 0;
        calls.On(Questions.Status, (_, _) =>
        {
            if (replica == 3)
            {
                _queries[nonce] = true;
            }
            return _answers[replica];
        });
        calls.On(Questions.Figures, (_, _) => _figures ?? new ReplicaFigures { [Figure.TransferStalledMicros] = 0 });
        while (true)
        {
            UdpReceiveResult query = await _sockets[replica].ReceiveAsync().ConfigureAwait(false);
            if (MonitorProtocol.TryReadHeader(query.Buffer, MonitorProtocol.Query, query.Buffer.Length, out nonce)
                && calls.Answer(query.Buffer, default) is { } answer)
            {
                await _sockets[replica].SendAsync(answer, query.RemoteEndPoint).ConfigureAwait(false);
            }
        }
    }

    private sealed class PlayedReplica : IMonitoredReplica
    {
        public const int ProcessId = 1234;

        /// <summary>The last line of a start that fails; null if it succeeds.</summary>
        public Func<ControlLine?> Boot { get; set; } = () => null;

        public Action? OnAnnounce { get; set; }

        public bool EndsChecks { get; set; } = true;

        public bool Saves { get; set; } = true;

        /// <summary>The kinds of the monitor's lines.</summary>
        public ConcurrentQueue<string> Received { get; } = [];

        public int Stops { get; private set; }

        public int? Pid => IsRunning ? ProcessId : null;

        public bool IsRunning { get; private set; }

        public bool TakesPart => IsRunning;

        public Action<ControlLine>? OnLine { get; set; }

        public Action<int>? OnUnexpectedEnd { get; set; }

        public Task AwaitPendingExitAsync() => Task.CompletedTask;

        public Task BootAsync(bool recover, bool vote = false)
        {
            if (Boot() is { } line)
            {
                OnLine!(line);
                throw new MonitorException("replica 0 did not start");
            }
            IsRunning = true;
            return Task.CompletedTask;
        }

        public Task<ControlLine> AwaitRunningAsync() => Task.FromResult(new ControlLine());

        public Task<bool> SaveAndEndAsync(TimeSpan patience)
        {
            (IsRunning, Stops) = (false, Stops + 1);
            return Task.FromResult(Saves);
        }

        public void Exit(int code)
        {
            IsRunning = false;
            OnUnexpectedEnd!(code);
        }

        public void Send(ControlLine line)
        {
            Received.Enqueue(line.Kind);
            switch (line.Kind)
            {
                case ControlLine.Announce:
                    OnAnnounce?.Invoke();
                    OnLine!(new ControlLine { Kind = ControlLine.Announced });
                    break;
                case ControlLine.Check when EndsChecks:
                    OnLine!(new ControlLine { Kind = ControlLine.Checked });
                    break;
                case ControlLine.Describe:
                    OnLine!(new ControlLine { Kind = ControlLine.Described, Texts = ["a file"] });
                    break;
            }
        }

        public Task StopAsync()
        {
            IsRunning = false;
            return Task.CompletedTask;
        }
    }
}
