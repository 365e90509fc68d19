using System.Collections.Concurrent;
using System.Security.Cryptography;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Members;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;

namespace BfsTests.Joining;

/// <summary>Four founders on loopback, in this process, each with a directory of its own. No replica starts.</summary>
internal sealed class Founders : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("bfs-founders-").FullName;
    private readonly PortRange _ports = new();
    private readonly CancellationTokenSource _ending = new(TimeSpan.FromMinutes(2));
    private readonly List<Task> _running = [];
    private readonly List<AnsweringPort> _finished = [];

    /// <param name="signatures">0: the machine "creator" is the administrator.</param>
    public Founders(int signatures = 0)
    {
        Invitation = new FoundingInvitation
        {
            Secret = RandomNumberGenerator.GetBytes(BfsCore.Membership.Joining.Invitation.SecretBytes),
            Expires = Expiry.After("1h"),
            Plan = new ClusterPlan
            {
                Hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"],
                BasePort = _ports.First,
                Clients = 0,
                SpareClients = 8,
            },
            Signatures = signatures,
        };
        if (signatures <= 0)
        {
            Invitation = new Founding(Of("creator"), Invitation).WithCreatorAsAdministrator();
        }
    }

    public FoundingInvitation Invitation { get; set; }

    /// <summary>What the founders have printed, each line after its machine's name.</summary>
    public ConcurrentQueue<string> Said { get; } = [];

    public ClusterDirectory Of(string machine) => new(Path.Combine(_root, machine));

    public static KeySigner NewKey() => MemberInvitation.KeyOf(RandomNumberGenerator.GetBytes(16));

    /// <summary>Joins as these replicas; afterwards their ports answer as running replicas' would.</summary>
    public Task<ClusterConfig> Join(string machine, int[] replicas, CancellationToken interrupt = default)
    {
        FoundingInvitation invitation = Invitation;
        Task<ClusterConfig> joining = Task.Factory.StartNew(() =>
        {
            using var ending = CancellationTokenSource.CreateLinkedTokenSource(_ending.Token, interrupt);
            ClusterConfig cluster = new Founding(Of(machine), invitation).Assemble(new Placement(replicas, null),
                line => Said.Enqueue($"{machine}: {line}"), ending.Token);
            foreach (ReplicaInfo replica in replicas.Select(id => cluster.Replicas[id]))
            {
                FounderRecord record = FounderRecord.Read(Of(machine), replica.Id)!;
                lock (_finished)
                {
                    _finished.Add(new AnsweringPort(replica, query => record.TryAnswer(query, DateTimeOffset.UtcNow)));
                }
            }
            return cluster;
        }, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        _running.Add(joining);
        return joining;
    }

    /// <summary>Plays a founder that presents whatever card the test likes.</summary>
    public AnsweringPort Impersonate(int replica, Func<byte[]> card)
    {
        var protocol = new FoundingProtocol(Invitation.Secret);
        return new AnsweringPort(Invitation.Outline().Replicas[replica], query => protocol.TryAnswer(query, card()));
    }

    public void AwaitCard(string machine, int founder) => ClusterFixture.WaitFor(() =>
        File.Exists(new PendingJoin(Of(machine), Invitation.Id).Card(new ReplicaId(founder))));

    public string[] KeyFiles() => [.. Directory.GetFiles(_root, "*.key", SearchOption.AllDirectories)
        .Select(path => Path.GetRelativePath(_root, path)).Order(StringComparer.Ordinal)];

    public void Dispose()
    {
        _ending.Cancel();
        Task.WhenAll(_running).ContinueWith(_ => { }, TaskScheduler.Default).Wait();
        _finished.ForEach(server => server.Dispose());
        _ending.Dispose();
        _ports.Dispose();
        Directory.Delete(_root, recursive: true);
    }
}
