using System.Buffers.Binary;
using System.Net;
using System.Text;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting;

/// <summary>
/// What docs/operate/operating.md says can be read on the network, against every datagram of a cluster whose members
/// change. Each party has a directory of its own, and the replicas listen behind a router.
/// </summary>
public sealed class WireSecrecyTests : IAsyncLifetime
{
    private const string Host = "confidential-host.invalid", Name = "confidential-laptop";
    private const uint User = 0x5ec2_e7a1;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    private readonly TempDirectory _temp = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Task> _replicas = [];
    private readonly IPEndPoint[] _inside =
        [.. Enumerable.Range(0, 4).Select(_ => new IPEndPoint(IPAddress.Loopback, LoopbackPeers.FreePort()))];

    private readonly PortForwarder _router;
    private readonly ClusterDirectory _home;
    private readonly ClusterConfig _config;

    public WireSecrecyTests()
    {
        HostName.Define(Host, () => []);
        _router = new PortForwarder(_inside);
        _home = new ClusterDirectory(_temp.File("administrator"));
        ClusterConfig made = ClusterFounder.Create(_home,
            new ClusterPlan { Clients = 1, SpareClients = 1, ServiceStateBytes = 1 << 20 });
        _config = made with
        {
            Encryption = Encryption.Always,
            WatchdogSeconds = 0,
            Replicas = [.. made.Replicas.Select((r, i) => r with { Port = _router.Ports[i] })],
        };
        ClusterFile.Write(_home.ClusterFile, _config);
    }

    public ValueTask InitializeAsync()
    {
        foreach (ReplicaInfo replica in _config.Replicas)
        {
            ClusterDirectory machine = Machine($"r{replica.Id.Value}", d => d.ReplicaKey(replica.Id));
            Directory.Move(_home.Replica(replica.Id), machine.Replica(replica.Id));
            ListenFile.Set(machine, replica, _inside[replica.Id.Value]);
            _replicas.Add(ReplicaHost.RunAsync(machine.Path, replica.Id.Value,
                new ServiceDefinition("echo", _ => new Echo()), NullLogger.Instance, _stop.Token));
        }
        return default;
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        // The one that was replaced ends with an error.
        await Task.WhenAll(_replicas).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _router.Dispose();
        _stop.Dispose();
        _temp.Dispose();
    }

    private ClusterDirectory Machine(string name, Func<ClusterDirectory, string> key)
    {
        var machine = new ClusterDirectory(_temp.File(name));
        Directory.CreateDirectory(machine.Keys);
        File.Copy(_home.ClusterFile, machine.ClusterFile);
        File.Move(key(_home), key(machine));
        return machine;
    }

    private async Task<MemberChange> MakeAsync(MemberChange? last, MemberChange change)
    {
        using var administrator = new KeySigner(KeyFiles.Read(_home.AdministratorKey, _config.Administrator.Span),
            () => 0);
        using var member = new KeySigner(InMemoryCluster.NewKeyPair(), () => 0);
        change = (change with { Previous = last?.Digest ?? default, PublicKey = member.PublicKey })
            .SignedBy(administrator);
        await MembershipClient.MakeAsync(_home, ClusterFile.Read(_home.ClusterFile), change, s_patience);
        return change;
    }

    [Fact]
    public async Task Only_key_exchange_is_readable_and_an_absent_client_follows_the_members()
    {
        ClusterDirectory absent = Machine("client", d => d.ClientKey(_config.Clients[0].Id));
        Assert.All(await MonitorClient.AskAllAsync(_config, s_patience), answer => Assert.NotNull(answer));
        MemberChange added = await MakeAsync(null, new MemberChange
        {
            Number = 1,
            Principal = _config.Clients[1].Id.Value,
            Name = Name,
            AllowedUids = [User],
        });
        MemberChange replaced = await MakeAsync(added,
            new MemberChange { Number = 2, Principal = 3, Host = Host, Port = 7003 });

        byte[] data = "confidential data"u8.ToArray();
        await using (ServiceClient client = await ServiceClient.ConnectAsync(absent.Path))
        {
            Assert.Equal(data, await client.InvokeAsync(data).WaitAsync(s_patience));
            Assert.True(SpinWait.SpinUntil(() => ClusterFile.Read(absent.ClusterFile).Replicas[3].Host == Host,
                s_patience));
        }
        Assert.Null(await MonitorClient.ExchangeAsync(_config.Replicas[0], MemberQuery.SizeBytes,
            TimeSpan.FromMilliseconds(300), MemberQuery.WriteForSignature, (_, _) => "a stranger was answered"));

        byte[][] secrets =
        [
            Encoding.UTF8.GetBytes("confidential"), BitConverter.GetBytes(User), _config.Administrator.ToArray(),
            Bytes(added.Digest), Bytes(replaced.Digest), Encoding.UTF8.GetBytes(nameof(MonitorAnswer.UptimeMicros)),
        ];
        Assert.Contains(_router.Seen, datagram => MemberEnvelope.Is(datagram));
        foreach (byte[] datagram in _router.Seen)
        {
            Assert.DoesNotContain(secrets, secret => datagram.AsSpan().IndexOf(secret) >= 0);
            Assert.True(IsEncrypted(datagram) || IsListedAsReadable(datagram), Convert.ToHexString(datagram, 0, 8));
        }
    }

    private static byte[] Bytes(Digest digest)
    {
        byte[] bytes = new byte[Digest.SizeBytes];
        digest.Write(bytes);
        return bytes;
    }

    private static bool IsEncrypted(byte[] datagram) => SealedPacket.Is(datagram) && !SealedPacket.IsReadable(datagram);

    private static bool IsListedAsReadable(ReadOnlySpan<byte> datagram)
    {
        if (Bundle.Is(datagram))
        {
            bool all = true;
            ReadOnlySpan<byte> rest = datagram[Bundle.PrefixBytes..];
            while (Bundle.TryTake(ref rest, out ReadOnlySpan<byte> message))
            {
                all &= IsListedAsReadable(message);
            }
            return all;
        }
        var tag = (MessageTag)BinaryPrimitives.ReadUInt16LittleEndian(datagram);
        return MonitorProtocol.IsMonitor(datagram) || tag is MessageTag.NewKey or MessageTag.KeyRequest
            || (MemberQuery.TryParse(datagram, out Digest wanted) && wanted.IsZero);
    }

    private sealed class Echo : ReplicatedService
    {
        protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            operation.CopyTo(result);
            return operation.Length;
        }
    }
}
