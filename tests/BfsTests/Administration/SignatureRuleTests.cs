using BfsClient.Commands.Joining;
using BfsClient.Commands.Members;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsTests.Administration;

/// <summary>No f replicas' machines can change the cluster, or the operators are told. No host is contacted.</summary>
public sealed class SignatureRuleTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    public void Dispose() => _temp.Dispose();

    /// <summary>A letter stands for each replica's machine; 0 signatures make the creator the administrator.</summary>
    [Theory]
    [InlineData("abcd", 1, 0, 2)]
    [InlineData("abcdefg", 1, 0, 3)]
    [InlineData("abcdefghij", 1, 0, 4)]
    [InlineData("abcdefghijklmnopqrstuv", 1, 0, 6)]
    [InlineData("abbbbbb", 1, 0, 2)]
    [InlineData("abcd", 1, 1, 1)]
    [InlineData("abcd", 1, 3, 3)]
    [InlineData("abcd", 0, 0, 0)]
    [InlineData("aaaa", 4, 0, 0)]
    [InlineData("aabc", 2, 0, 0)]
    [InlineData("abc", 1, 0, 0)]
    public void A_creator_that_is_a_host_needs_other_operators(string hosts, int own, int given, int signatures) =>
        Assert.Equal(signatures, CreateCommand.WithSigners(Terms(hosts, given), own).Signatures);

    [Fact]
    public void Seven_of_ten_operators_are_administrators()
    {
        FoundingInvitation terms = Terms("abcdefghij", signatures: 4);
        FounderCard Card(int id)
        {
            using var replica = Joining.Founders.NewKey();
            using var administrator = Joining.Founders.NewKey();
            return FounderCard.Sign(terms, new ReplicaId(id), replica, administrator, default);
        }

        Administrators all = terms.Cluster([.. Enumerable.Range(0, 10).Select(Card)]).Administrators;

        Assert.Equal((7, null), (all.Keys.Count, all.FirstProblem()));
    }

    [Fact]
    public void A_host_founds_offline_only_with_other_administrators()
    {
        string keys = string.Join(',', "abcd".Select(name => PublicKeyText.Of(new OfflineJoin(Of(name)).MakeKey())));
        void Create(char machine, IReadOnlyList<Administrator> named) =>
            new OfflineFounding(Of(machine), Terms("abcd", 0)).Create(keys, named, new Placement([], null));

        Assert.Contains("--administrators operator-0=KEY",
            Assert.Throws<CommandException>(() => Create('a', [])).Message, StringComparison.Ordinal);
        Assert.False(File.Exists(Of('a').ClusterFile));

        Create('o', Named("anna ben carl"));
        Assert.Equal(2, ClusterFile.Read(Of('o').ClusterFile).Administrators.Threshold);
    }

    [Theory]
    [InlineData("abcd", "operator-0 operator-1 operator-2", 1, "set operator-0 operator-1 operator-2 --signatures 2")]
    [InlineData("abcdefg", "anna ben operator-1 operator-2", 2, "set anna ben operator-1 operator-2 --signatures 3")]
    [InlineData("abcd", "operator-0 operator-1", 2, null)]
    [InlineData("abcdefg", "anna operator-1", 2, null)]
    [InlineData("abcd", "administrator", 1, null)]
    [InlineData("aaaa", "operator-0", 1, null)]
    [InlineData("abc", "operator-0 operator-1", 1, null)]
    public void Every_machine_warns_if_f_operators_suffice(string hosts, string names, int signatures, string? remedy)
    {
        ClusterConfig members = Terms(hosts, 0).Outline() with { Administrators = new(Named(names), signatures) };

        HealthCheck check = SignatureCheck.Of(members, local: null);

        Assert.Equal(remedy is null ? HealthLevel.Ok : HealthLevel.Warning, check.Level);
        Assert.Equal(remedy is null ? null : $"run: bfs administrator {remedy}", check.Remedy);
    }

    [Fact]
    public void The_machine_with_a_replica_and_the_only_administrators_key_warns()
    {
        ClusterDirectory here = Of('a');
        ClusterConfig made = ClusterFounder.Create(here, Terms("abcd", 0).Plan with { Clients = 1 });
        HealthCheck WithReplicas(int count)
        {
            Array.ForEach([.. made.Replicas.Skip(count)], replica => File.Delete(here.ReplicaKey(replica.Id)));
            ClusterConfig members = Placement.With(made,
                [.. made.Replicas.Select(r => r with { Listen = new(System.Net.IPAddress.Loopback, r.Port) })]);
            return SignatureCheck.Of(members, SignatureRule.BesideReplica(here, members));
        }

        Assert.Equal(HealthLevel.Ok, WithReplicas(4).Level);
        Assert.EndsWith("set operator-0=KEY operator-1=KEY operator-2=KEY operator-3=KEY --signatures 2",
            WithReplicas(1).Remedy, StringComparison.Ordinal);
        Assert.Equal(HealthLevel.Ok, WithReplicas(0).Level);
    }

    [Fact]
    public void Signers_are_named_with_their_machines() => Assert.Equal("anna or operator-1 (on b.invalid)",
        ChangeText.AnyOf(Terms("abcd", 0).Outline(), Named("anna operator-1")));

    private static FoundingInvitation Terms(string hosts, int signatures) => new()
    {
        Secret = new byte[Invitation.SecretBytes],
        Expires = DateTimeOffset.UnixEpoch,
        Plan = new ClusterPlan
        {
            Replicas = hosts.Length,
            Hosts = [.. hosts.Select(letter => $"{letter}.invalid")],
            Tolerates = hosts.Length == 3 ? FaultModel.Crashes : FaultModel.Byzantine,
            Clients = 0,
            SpareClients = 8,
        },
        Signatures = signatures,
    };

    private static Administrator[] Named(string names) =>
        [.. names.Split(' ').Select((name, i) => new Administrator(name, Chain.TestChain.Key(i + 1)))];

    private ClusterDirectory Of(char machine) => new(_temp.File($"{machine}"));
}
