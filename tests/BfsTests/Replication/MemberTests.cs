using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>Adding, replacing and removing members (docs/internals/membership.md, "Members").</summary>
public sealed class MemberTests : IDisposable
{
    private const int Spare = 2;

    private readonly KeySigner _administrator = new(InMemoryCluster.NewKeyPair(), () => 1);
    private MemberChange? _last;

    /// <summary>A client whose position is initially free.</summary>
    private ClientInfo _newcomer = null!;

    public void Dispose() => _administrator.Dispose();

    private InMemoryCluster NewCluster() => new InMemoryCluster(config =>
    {
        _newcomer = config.Clients[Spare];
        return config with
        {
            Administrator = _administrator.PublicKey,
            CheckpointPeriod = 4,
            LogSize = 8,
            Clients = [config.Clients[0], config.Clients[1], _newcomer with { Name = "", PublicKey = default }],
        };
    }, clients: 3, realKeys: true).Start();

    private MemberChange Next(MemberChange change) => (change with
    {
        Number = (_last?.Number ?? 0) + 1,
        Previous = _last?.Digest ?? default,
    }).SignedBy(_administrator);

    private static MemberChange Revoked(int client) => new() { Number = 0, Principal = Limits.FirstClientId + client };

    private void Make(InMemoryCluster cluster, MemberChange change)
    {
        Send(cluster, change);
        _last = change;
    }

    private static void Send(InMemoryCluster cluster, MemberChange change)
    {
        byte[] message = new byte[MemberMessage.MaxBytes];
        int size = MemberMessage.Write(message, null, 0, default, change.Bytes.Span);
        for (int i = 0; i < cluster.Config.N; i++)
        {
            cluster.Inject(i, i, message[..size]);
        }
        cluster.Run();
        cluster.Pass(400_000);
    }

    /// <returns>How often something was added; -1 if the client may not know.</returns>
    private static long Add(InMemoryCluster cluster, int client = 0) =>
        cluster.Invoke([(byte)'a', 0, 0], client: client) is { Length: > 0 } result ? BitConverter.ToInt64(result) : -1;

    private static long Read(InMemoryCluster cluster, int client) =>
        cluster.Invoke([(byte)'r', 0, 0], readOnly: true, client) is { Length: > 0 } result
            ? BitConverter.ToInt64(result) : -1;

    [Fact]
    public void The_bytes_that_an_administrator_signs_are_frozen() => Assert.Equal(
        "ffc27b21bda6e6c8",
        new MemberChange
        {
            Number = 7,
            Previous = Digest.Read(new byte[] { 1 }.Concat(new byte[31]).ToArray()),
            Principal = 1030,
            Name = "Büro",
            RootSquash = true,
            AllowedUids = [1000, 1001],
            PublicKey = Enumerable.Range(0, 65).Select(i => (byte)i).ToArray(),
        }.Digest.ToString()[..16]);

    [Fact]
    public void A_client_that_is_revoked_changes_and_learns_nothing_any_more()
    {
        using InMemoryCluster cluster = NewCluster();
        Assert.Equal(1, Add(cluster, client: 1));
        Make(cluster, Next(Revoked(1)));
        Assert.Equal(-1, Add(cluster, client: 1));
        Assert.Equal(-1, Read(cluster, client: 1));
        Assert.Equal(2, Add(cluster));
        Assert.All(cluster.Replicas, r => Assert.True(r.MembersInForce.Clients[1].IsRevoked));
        // Its number is not reused: its requests may still be in flight.
        Make(cluster, Next(Revoked(1) with { PublicKey = _newcomer.PublicKey }));
        Assert.All(cluster.Replicas, r => Assert.Single(r.MembersInForce.Changes));
    }

    [Fact]
    public void Only_the_administrator_changes_members_and_only_one_change_after_the_other()
    {
        using InMemoryCluster cluster = NewCluster();
        using var somebody = new KeySigner(InMemoryCluster.NewKeyPair(), () => 1);
        Send(cluster, (Revoked(0) with { Number = 1 }).SignedBy(somebody));
        Send(cluster, (Revoked(0) with { Number = 2 }).SignedBy(_administrator));
        Assert.Equal(1, Add(cluster));
        MemberChange first = Next(Revoked(1)), other = Next(Revoked(0));
        Make(cluster, first);
        Send(cluster, other);
        Assert.Equal(2, Add(cluster));
        Assert.All(cluster.Replicas, r => Assert.Equal(first.Digest, Assert.Single(r.MembersInForce.Changes).Digest));
    }

    [Fact]
    public void A_client_is_added_with_what_it_may_do()
    {
        using InMemoryCluster cluster = NewCluster();
        Assert.Equal(-1, Add(cluster, Spare));
        Make(cluster, Next(new MemberChange
        {
            Number = 0,
            Principal = _newcomer.Id.Value,
            Name = "laptop",
            PublicKey = _newcomer.PublicKey,
            AllowedUids = [1000],
        }));
        // Its first operation is still waiting.
        cluster.Pass(1_000_000);
        Assert.Equal(2, Add(cluster));
        Assert.Equal([1000], cluster.Replicas[0].MembersInForce.Clients[Spare].AllowedUids);
    }

    [Fact]
    public void Another_machine_takes_the_place_of_a_replica()
    {
        using InMemoryCluster cluster = NewCluster();
        Add(cluster);
        ECParameters key = InMemoryCluster.NewKeyPair();
        MemberChange change = Next(new MemberChange
        {
            Number = 0,
            Principal = 3,
            Host = "elsewhere",
            Port = 7003,
            PublicKey = PublicKeys.ToPoint(key.Q),
        });
        var learned = new List<MemberChange>();
        cluster.Clients[0].MembersChanged = learned.Add;
        Make(cluster, change);
        Assert.True(cluster.Replicas[3].IsReplaced);
        Assert.Equal(change.Digest, Assert.Single(learned).Digest);
        // The predecessor still lies, and is ignored.
        cluster.Filter = (to, from, _) => to != 2 && from != 2;
        cluster.Invoke([(byte)'a', 0, 0]);
        cluster.Pass(1_000_000);
        Assert.DoesNotContain(cluster.Results[0].Completed, c => BitConverter.ToInt64(c.Value) == 2);

        cluster.Filter = (_, _, _) => true;
        cluster.Replace(3, key, cluster.Config.After([change]));
        cluster.Pass(3_000_000);
        for (int i = 0; i < 20; i++)
        {
            Add(cluster);
        }
        Assert.False(cluster.Replicas[3].IsSilent);
        Assert.False(cluster.Replicas[3].IsReplaced);
        // Now it is needed.
        cluster.Filter = (to, from, _) => to != 2 && from != 2;
        Add(cluster);
        cluster.Pass(1_000_000);
        Assert.Equal(23, cluster.Results[0].Completed.Values.Max(r => BitConverter.ToInt64(r)));
    }

    /// <summary>With one more VIEW-CHANGE, the predecessor's would make the f+1 that all must follow.</summary>
    [Fact]
    public void A_message_of_a_replaced_replica_completes_no_certificate()
    {
        using var a = new AdministeredCluster(
            adjust: config => config with { ViewChangeTimeoutMillis = 60_000, KeyRefreshMillis = 0 });
        a.Replicas[3].LeaveView();
        a.Cluster.Run();
        a.Cluster.Ended.Add(3);
        a.Make(AdministeredCluster.Replacement(3, InMemoryCluster.NewKeyPair()));
        a.Pass(1_000_000);
        Assert.All(a.MemberFiles[..3], files => Assert.Single(files));

        a.Replicas[2].LeaveView();
        a.Cluster.Run();
        Assert.All(a.Replicas[..2], r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
    }

    [Fact]
    public void A_replica_that_fetches_the_state_learns_of_the_members()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Filter = (to, from, _) => to != 3 && from != 3;
        Make(cluster, Next(Revoked(1)));
        for (int i = 0; i < 20; i++)
        {
            Add(cluster);
        }
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(3_000_000);
        Assert.Equal(cluster.Replicas[0].LastCommitted, cluster.Replicas[3].LastCommitted);
        Assert.True(cluster.Replicas[3].MembersInForce.Clients[1].IsRevoked);
        cluster.Filter = (to, from, _) => to != 2 && from != 2;
        Assert.Equal(-1, Add(cluster, client: 1));
    }
}
