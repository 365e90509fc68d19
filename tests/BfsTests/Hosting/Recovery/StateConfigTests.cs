using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Storage.Image;
using BfsCore.Supervisor;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting.Recovery;

/// <summary>
/// A cluster file that contradicts the state is refused by field, at start and before a recovery. Replica 0 is real;
/// the others' answers are fakes.
/// </summary>
public sealed class StateConfigTests : IDisposable
{
    private static readonly ReplicaId s_id = new(0);

    private readonly TempDirectory _temp = new();
    private readonly PortRange _ports = new();
    private readonly List<UdpClient> _others = [];
    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _config;

    public StateConfigTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        _config = ClusterFounder.Create(_directory, new ClusterPlan
        {
            ServiceStateBytes = 2 << 20,
            Clients = 2,
            SpareClients = 2,
            BasePort = _ports.First,
        });
    }

    private string Copy => Path.Combine(_directory.Replica(s_id), "state.cluster.json");

    public void Dispose()
    {
        _others.ForEach(socket => socket.Dispose());
        _ports.Dispose();
        _temp.Dispose();
    }

    [Fact]
    public async Task Each_fixed_field_is_named_with_both_values_and_nothing_is_modified()
    {
        Start(_config);
        string files = DigestOfFiles();
        byte[] key = PublicKeys.ToPoint(InMemoryCluster.NewKeyPair().Q);
        string keyText = Convert.ToBase64String(key);
        (ClusterConfig Edited, string Message)[] edits =
        [
            (_config with { OwnerUid = 7 }, "ownerUid is 7, but the state was made with 0"),
            (_config with { OwnerGid = 7 }, "ownerGid is 7, but the state was made with 0"),
            (_config with { FirstVersion = 8 }, "firstVersion is 8, but the state was made with 10"),
            (_config with { SharedRoot = true }, "sharedRoot is true, but the state was made with none"),
            (_config with { Data = DataLayout.Coded }, "data is coded, but the state was made with none"),
            (_config with { LogSize = 512 }, "logSize is 512, but the state was made with 256"),
            (_config with { CheckpointPeriod = 64 }, "checkpointPeriod is 64, but the state was made with 128"),
            (_config with { SlotsPerClient = 8 }, "slotsPerClient is 8, but the state was made with 64"),
            (_config with { ServiceStateBytes = 1 << 20 }, "serviceStateBytes is 1048576, but the state was made with"),
            (_config with { Clients = [.. _config.Clients.Take(3)] }, "spareClients is 1, but"),
            (_config with { Administrator = key }, $"administrator is {keyText}, but"),
            (_config with { Administrators = new([new("a", _config.Administrator), new("b", key)], 2) },
                "administrators is a list of 2, but"),
            (WithClient(c => c with { RootSquash = true }), "clients[1024].rootSquash is true, but"),
            (WithClient(c => c with { AllowedUids = [5] }), "allowedUids is [5], but the state was made with []"),
            (WithLastReplica(r => r with { PublicKey = key }), $"replicas[3].publicKey is {keyText}, but"),
            (_config with { MaxBatchRequests = 8 }, "maxBatchRequests is 8, but the vote log"),
        ];
        foreach ((ClusterConfig edited, string message) in edits)
        {
            string refusal = Refusal(edited);
            Assert.Contains(message, refusal, StringComparison.Ordinal);
            Assert.Equal(refusal, (await Assert.ThrowsAsync<MonitorException>(
                new RestartCheck(_directory, s_id, _config, readsKey: true).RunAsync)).Message);
        }
        Assert.Equal(files, DigestOfFiles());
        Start(_config);
    }

    [Fact]
    public void Other_fields_may_be_edited_and_a_first_administrator_may_be_added()
    {
        Start(_config with { Administrator = default, Clients = [.. _config.Clients.Take(2)] });
        byte[] key = PublicKeys.ToPoint(InMemoryCluster.NewKeyPair().Q);
        ClusterConfig edited = WithLastReplica(r => r with { Host = "localhost", Port = r.Port + 1 }) with
        {
            Clients = [_config.Clients[0] with { Name = "laptop", PublicKey = key }, _config.Clients[1]],
            WatchdogSeconds = 60,
            MaxClockSkewMillis = 500,
            MaxBatchRequests = 128,
            Durability = Durability.Memory,
        };
        Start(edited);
        Assert.Contains("administrator is none", Refusal(edited with { Administrator = default }),
            StringComparison.Ordinal);
    }

    [Fact]
    public void An_edit_that_an_agreed_value_would_override_is_refused()
    {
        using var administrator =
            new KeySigner(KeyFiles.Read(_directory.AdministratorKey, _config.Administrator.Span), () => 0);
        MemberFiles.Keep(_directory, ChangeOf.Settings([new Setting("watchdogSeconds", "60")])
            .ProposedTo(_config).SignedBy(_config, administrator));
        Start(_config);
        Assert.EndsWith("Put 3600 back, start the replica, and run: bfs cluster set watchdogSeconds 90",
            Refusal(_config with { WatchdogSeconds = 90 }), StringComparison.Ordinal);
        Start(_config with { WatchdogSeconds = 60 });
    }

    /// <summary>A release's state has no copy; a damaged one is no better.</summary>
    [Fact]
    public void A_state_without_a_copy_is_checked_by_its_size_and_keys_and_then_gets_one()
    {
        Start(_config);
        File.WriteAllText(Copy, "{");
        Assert.Contains("it was made with 2097152", Refusal(_config with { ServiceStateBytes = 1 << 20 }),
            StringComparison.Ordinal);
        File.Delete(Copy);
        Assert.Contains("another mode (bft)",
            Refusal(_config with { Mode = ClusterMode.BftPk, KeyRefreshMillis = 0, WatchdogSeconds = 0 }),
            StringComparison.Ordinal);
        Start(_config);
        Assert.Equal(File.ReadAllText(_directory.ClusterFile), File.ReadAllText(Copy));
    }

    [Fact]
    public void A_blank_replica_must_agree_with_f_plus_one_others()
    {
        RunOther(1, _config);
        RunOther(2, _config with { OwnerUid = 9 });
        RunOther(3, _config);
        string files = DigestOfFiles();
        Assert.Contains("differs from that of replicas 1, 3: ownerUid is 9 here and 0 there",
            Refusal(_config with { OwnerUid = 9 }), StringComparison.Ordinal);
        Assert.Contains("clients is 2 with digest", Refusal(WithClient(c => c with { RootSquash = true })),
            StringComparison.Ordinal);
        Assert.Equal(files, DigestOfFiles());
        Start(_config);
    }

    [Fact]
    public void One_other_replica_decides_nothing_and_two_outrank_a_copy_of_a_wrong_file()
    {
        RunOther(1, _config);
        Start(_config with { OwnerUid = 9 });
        Assert.Contains("ownerUid is 0", Refusal(_config), StringComparison.Ordinal);
        RunOther(2, _config);
        Start(_config);
    }

    [Fact]
    public void A_blank_replica_must_have_the_keys_of_f_plus_one_others()
    {
        ClusterConfig edited = _config with { Administrator = PublicKeys.ToPoint(InMemoryCluster.NewKeyPair().Q) };
        RunOther(1, _config);
        RunOther(3, _config);
        Assert.Contains("differs from that of replicas 1, 3: it has other keys", Refusal(edited),
            StringComparison.Ordinal);
        Start(_config);
    }

    [Fact]
    public void Answers_with_control_characters_are_ignored()
    {
        Assert.Equal("bft", Read("""{"Fixed":{"mode":"bft"},"Tunable":{"a":"1"}}""")!.Fixed["mode"]);
        Assert.Null(Read("""{"Fixed":{"mode":"\u001b[2J"},"Tunable":{}}"""));
        Assert.Null(Read("""{"Fixed":{},"Tunable":{"\u001b[2J":"1"}}"""));

        SettingsReport? Read(string json) =>
            Questions.Settings.ReadAnswer(System.Text.Encoding.ASCII.GetBytes(json), _config);
    }

    private ClusterConfig WithClient(Func<ClientInfo, ClientInfo> edit) =>
        _config with { Clients = [edit(_config.Clients[0]), .. _config.Clients.Skip(1)] };

    private ClusterConfig WithLastReplica(Func<ReplicaInfo, ReplicaInfo> edit) =>
        _config with { Replicas = [.. _config.Replicas.SkipLast(1), edit(_config.Replicas[^1])] };

    private void Start(ClusterConfig file)
    {
        ClusterFile.Write(_directory.ClusterFile, file);
        new RunningReplica(_directory, s_id, new ServiceDefinition("test", _ => new EchoService()), NullLogger.Instance,
            start: new ReplicaStart { HoldsKey = true }).Dispose();
    }

    private string Refusal(ClusterConfig file) => Assert.Throws<ReplicaStartException>(() => Start(file)).Message;

    /// <summary>Of the state and the vote log; of an image, its length and time.</summary>
    private string DigestOfFiles() => string.Join(' ', new StateFiles(_directory.Replica(s_id)).Paths
        .Select(path => new FileInfo(path)).Select(file => $"{file.Name} {file.Length} {file.LastWriteTimeUtc.Ticks} "
            + (file.Length < 1 << 20 ? Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(file.FullName))) : "")));

    private void RunOther(int id, ClusterConfig config)
    {
        _others.Add(new UdpClient(new IPEndPoint(IPAddress.Loopback, _config.Replicas[id].Port)));
        var calls = new CallServer(config, new ReplicaId(id));
        SettingsReport report = ClusterFields.Report(config);
        calls.On(Questions.Settings, (_, _) => report);
        calls.On(Questions.Build, (_, _) => new BuildReport());
        _ = AnswerAsync(_others[^1], calls);
    }

    /// <summary>Ends when the socket is closed.</summary>
    private static async Task AnswerAsync(UdpClient socket, CallServer calls)
    {
        while (true)
        {
            UdpReceiveResult query = await socket.ReceiveAsync().ConfigureAwait(false);
            if (calls.Answer(query.Buffer, default) is { } answer)
            {
                await socket.SendAsync(answer, query.RemoteEndPoint).ConfigureAwait(false);
            }
        }
    }
}
