using BfsClient.Commands.Joining;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsTests.Joining;

/// <summary>The founders' exchange, with interruptions and with a dishonest founder.</summary>
public sealed class FoundingTests
{
    private static readonly ReplicaId Last = new(3);

    private static CancellationToken Running => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Operators_become_administrators_and_each_key_stays_where_it_was_made()
    {
        using var founders = new Founders(signatures: 2);
        Task<ClusterConfig>[] early = [founders.Join("a", [0], Running), founders.Join("b", [1, 2], Running)];
        ClusterFixture.WaitFor(() => founders.Said.Contains(
            $"a: waiting for 127.0.0.4 (UDP and TCP port {founders.Invitation.Plan.BasePort + 3}) to join"));

        ClusterConfig[] all = await Task.WhenAll([.. early, founders.Join("d", [3], Running)]);

        Assert.Single(all.Select(ClusterFingerprint.Of).Append(
            ClusterFingerprint.Of(ClusterFile.Read(founders.Of("d").ClusterFile))).Distinct());
        Assert.Equal(["operator-0", "operator-1", "operator-3"], all[0].Administrators.Keys.Select(a => a.Name));
        Assert.Equal(2, all[0].Administrators.Threshold);
        Assert.DoesNotContain(all[0].Clients, client => client.Exists);
        Assert.Equal(["a/keys/administrator.key", "a/keys/replica-0.key", "b/keys/administrator.key",
            "b/keys/replica-1.key", "b/keys/replica-2.key", "d/keys/administrator.key", "d/keys/replica-3.key"],
            founders.KeyFiles());
    }

    [Fact]
    public async Task An_interrupted_founder_finishes_after_the_others_have()
    {
        using var founders = new Founders();
        using var interrupt = new CancellationTokenSource();
        Task<ClusterConfig> first = founders.Join("a", [0], interrupt.Token);
        Task<ClusterConfig> second = founders.Join("b", [1, 2], Running);
        founders.AwaitCard("b", 0);
        await interrupt.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);

        ClusterConfig[] all =
            await Task.WhenAll(founders.Join("a", [0], Running), second, founders.Join("d", [3], Running));
        Assert.Single(all.Select(ClusterFingerprint.Of).Distinct());

        // Only what the finished founders have left answers now, as for one whose last datagrams were lost.
        var late = new PendingJoin(founders.Of("creator"), founders.Invitation.Id);
        using var exchange =
            new FounderExchange(founders.Invitation, late, new FounderRoll(founders.Invitation, late), [], null);
        Assert.Equal(ClusterFingerprint.Of(all[0]), ClusterFingerprint.Of(await exchange.RunAsync(_ => { }, Running)));
    }

    [Fact]
    public async Task A_mistyped_replica_is_corrected_by_running_the_command_again()
    {
        using var founders = new Founders();
        async Task InterruptedAsync(int replica, Action until)
        {
            using var interrupt = new CancellationTokenSource();
            Task<ClusterConfig> joining = founders.Join("b", [replica], interrupt.Token);
            until();
            await interrupt.CancelAsync();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => joining);
        }
        await InterruptedAsync(2, () => founders.AwaitCard("b", 2));
        await InterruptedAsync(1, () => founders.AwaitCard("b", 1));
        Assert.Contains(founders.Said, line => line.Contains("no longer joins as replica 2", StringComparison.Ordinal));

        // Mistakes after another founder has learned the right key.
        Task<ClusterConfig> first = founders.Join("a", [0], Running);
        await InterruptedAsync(1, () =>
        {
            founders.AwaitCard("a", 1);
            founders.AwaitCard("b", 0);
        });
        Assert.Contains("check --replica",
            (await Assert.ThrowsAsync<CommandException>(() => founders.Join("b", [0], Running))).Message);

        ClusterConfig[] all =
            await Task.WhenAll(first, founders.Join("b", [1], Running), founders.Join("c", [2, 3], Running));
        Assert.Single(all.Select(ClusterFingerprint.Of).Distinct());
        Assert.Equal("b/keys/replica-1.key", Assert.Single(founders.KeyFiles(), key => key[0] == 'b'));
    }

    [Fact]
    public async Task No_key_is_lost_to_files_that_appear_while_a_founding_is_unfinished()
    {
        using var founders = new Founders();
        ClusterDirectory creator = founders.Of("creator");
        ClusterFounder.MakePrivate(creator.Keys);
        byte[] other = KeyFiles.Create(creator.AdministratorKey);

        ClusterConfig cluster =
            (await Task.WhenAll(founders.Join("creator", [0], Running), founders.Join("b", [1, 2, 3], Running)))[0];

        Assert.Equal(cluster.Administrator.ToArray(), KeyFiles.ReadPublic(creator.AdministratorKey));
        Assert.Equal(other, KeyFiles.ReadPublic(Assert.Single(Directory.GetFiles(creator.Keys, "*.retired-*"))));

        // As if the join had been interrupted, and the cluster file copied from another founder.
        Directory.Move(creator.Keys, new PendingJoin(creator, founders.Invitation.Id).Files.Keys);
        new Founding(creator, founders.Invitation).Assemble(new Placement([0], null), _ => { }, Running);

        Assert.Equal(cluster.Administrator.ToArray(), KeyFiles.ReadPublic(creator.AdministratorKey));
        Assert.True(new Installation(creator).HasKey(0, cluster.Replicas[0].PublicKey));
    }

    [Fact]
    public void An_outdated_cluster_file_does_not_overwrite_a_successor_s_key()
    {
        using var founders = new Founders();
        using KeySigner administrator = Founders.NewKey();
        ClusterDirectory here = founders.Of("d");
        ClusterConfig founding = founders.Invitation.Cluster(
            [.. "abcd".Select(name => new OfflineJoin(founders.Of($"{name}")).MakeKey())],
            Administrators.Single(administrator.PublicKey));
        ClusterFounder.MakePrivate(here.Keys);
        var replacement = new MemberChange
        {
            Number = 1,
            Principal = Last.Value,
            Host = founding.Replicas[3].Host,
            Port = founding.Replicas[3].Port,
            PublicKey = KeyFiles.Create(here.ReplicaKey(Last)),
        };
        new Installation(here).PutCluster(founding.Then([replacement.SignedBy(administrator)]));

        Assert.Throws<CommandException>(() => new OfflineJoin(here).Join(founding, new Placement([], null)));

        Assert.True(new Installation(here).HasKey(Last.Value, replacement.PublicKey));
    }

    [Fact]
    public async Task A_founder_that_gives_out_two_keys_is_noticed()
    {
        using var founders = new Founders();
        using KeySigner one = Founders.NewKey(), other = Founders.NewKey();
        FounderCard card = FounderCard.Sign(founders.Invitation, Last, one, null, default);
        using AnsweringPort liar = founders.Impersonate(3, () => card.Bytes);
        using var interrupt = new CancellationTokenSource();
        Task<ClusterConfig> first = founders.Join("a", [0], interrupt.Token);
        founders.AwaitCard("a", 3);
        await interrupt.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        card = FounderCard.Sign(founders.Invitation, Last, other, null, default);
        Assert.Contains("replica 3 (127.0.0.4) has another key than before",
            (await Assert.ThrowsAsync<CommandException>(() => founders.Join("a", [0], Running))).Message);

        Task<ClusterConfig> second = founders.Join("b", [1, 2], Running);
        founders.AwaitCard("b", 3);
        liar.Dispose();
        first = founders.Join("a", [0], Running);

        Assert.Contains("the cluster differs from this machine's",
            (await Assert.ThrowsAsync<CommandException>(() => Task.WhenAny(first, second).Unwrap())).Message);
        Assert.False(File.Exists(founders.Of("a").ClusterFile) || File.Exists(founders.Of("b").ClusterFile));
    }

    [Fact]
    public async Task A_founder_cannot_answer_for_another_place_or_with_a_key_that_it_lacks()
    {
        using var founders = new Founders();
        using KeySigner own = Founders.NewKey(), foreign = Founders.NewKey();
        FoundingInvitation invitation = founders.Invitation;
        byte[] card = FounderCard.Sign(invitation, Last, own, null, default).Bytes;
        using AnsweringPort liar = founders.Impersonate(3, () => card);
        Task<FounderCard?> AskAsync(byte[] secret, double seconds) => new FoundingProtocol(secret)
            .AskAsync(invitation, invitation.Outline().Replicas[3], TimeSpan.FromSeconds(seconds));

        Assert.Equal(own.PublicKey, (await AskAsync(invitation.Secret, 60))!.ReplicaKey);
        Assert.Null(await AskAsync(new byte[Invitation.SecretBytes], 0.2));
        card = FounderCard.Sign(invitation, new ReplicaId(2), own, null, default).Bytes;
        Assert.Null(await AskAsync(invitation.Secret, 0.2));
        card = FounderCard.Sign(invitation, Last, own, null, default).Bytes;
        foreign.PublicKey.CopyTo(card, sizeof(int));
        Assert.Null(FounderCard.Read(invitation, Last, card));
    }

    [Fact]
    public async Task An_expired_invitation_and_a_directory_with_another_cluster_are_refused()
    {
        using var founders = new Founders();
        ClusterFounder.Create(founders.Of("used"), new ClusterPlan { Clients = 1 });
        Assert.Contains("has another cluster",
            (await Assert.ThrowsAsync<CommandException>(() => founders.Join("used", [0], Running))).Message);
        File.Delete(founders.Of("used").ClusterFile);
        Assert.Contains("replica-0.key belongs to another cluster",
            (await Assert.ThrowsAsync<CommandException>(() => founders.Join("used", [0], Running))).Message);

        founders.Invitation = founders.Invitation with { Expires = DateTimeOffset.UtcNow.AddMinutes(-1) };
        Assert.Contains("expired",
            (await Assert.ThrowsAsync<CommandException>(() => founders.Join("a", [0], Running))).Message);
        Assert.False(Directory.Exists(founders.Of("a").Path));
    }

    [Fact]
    public void Offline_founding_needs_only_public_keys()
    {
        using var founders = new Founders();
        string[] keys = [.. "abcd".Select(name => PublicKeyText.Of(new OfflineJoin(founders.Of($"{name}")).MakeKey()))];
        var founding = new OfflineFounding(founders.Of("office"), founders.Invitation);
        var here = new Placement([], null);
        Assert.Throws<CommandException>(() => founding.Create($"{keys[0]},{keys[0]},{keys[2]},{keys[3]}", [], here));

        founding.Create(string.Join(",\n", keys).Insert(30, "\n"), [], here);

        ClusterConfig cluster = ClusterFile.Read(founders.Of("office").ClusterFile);
        Assert.Equal([0, 1, 2, 3], "abcd".Select(name => new OfflineJoin(founders.Of($"{name}")).PrincipalIn(cluster)));
        Assert.Equal("office/keys/administrator.key", Assert.Single(founders.KeyFiles(), key => key[0] == 'o'));
    }

    [Fact]
    public void Unused_client_keys_are_named_only_in_a_cluster_on_several_machines()
    {
        using var founders = new Founders();
        ClusterDirectory one = founders.Of("one"), several = founders.Of("several");
        Assert.Null(UnusedClientKeys.Advice(one, ClusterFounder.Create(one, new ClusterPlan { Clients = 1 })));
        ClusterConfig cluster = ClusterFounder.Create(several, new ClusterPlan { Clients = 3, Hosts = ["192.0.2.1"] });
        using (FileSigner used = FileSigner.ForClient(several, cluster, new ClientId(1025)))
        {
            used.NextCounter();
        }
        Assert.Contains("included: 1024, 1026. Revoke", UnusedClientKeys.Advice(several, cluster));
    }
}
