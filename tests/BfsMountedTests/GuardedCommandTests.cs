using System.Text.RegularExpressions;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsTests.Mounted;

/// <summary>Administrators' commands and mistakes on one running cluster.</summary>
[Collection("Operating")]
public sealed partial class GuardedCommandTests : ClusterTest
{
    private string Home => Cluster.Home;

    private ClusterConfig Members => new MemberChanges(Cluster.Files, new Caution(DryRun: true, Force: false)).Members;

    [Fact]
    [Trait("Category", "Long")]
    public void Mistakes_are_refused_or_explained_and_lose_no_key()
    {
        Cluster.Start("--size", "64M");
        ClusterFixture.WaitFor(() =>
            Cluster.Status().GetProperty("version").ToString() == $"{ProtocolVersion.Latest}");
        ClientsHaveNames();
        ADryRunChangesNothing();
        TheLoserOfARaceIsTold();
        ASecondReplicaIsTakenOutOnlyByForce();
        WithdrawnInvitationsAreReported();
        (string ben, string cleo) = TwoOfThreeMustSign();
        ProposalsStayValidBesideEachOther(ben);
        AKeyIsHandedOver(ben, cleo);
        AReplacementIsCompletedElsewhere(cleo);
        OperatorsReplaceLostKeys(ben);
    }

    private void ClientsHaveNames()
    {
        using var signer = P256.NewSigner();
        string key = PublicKeyText.Of(PublicKeys.ToPoint(signer.ExportParameters(false).Q));
        Succeeds(Home, $"client add --name laptop --public-key {key[..50]} {key[50..]}");
        Assert.False(File.Exists(Cluster.Files.ClientKey(new ClientId(1032))));
        Refused("that of client 1032", Home, $"client add --public-key {key}");
        Refused("client 1032 is named", Home, "client invite --name Laptop");
        Succeeds(Home, "client add --name Laptop");
        Refused("clients 1032 and 1033", Home, "client revoke laptop");
        Refused("there is no client \"lapdog\"", Home, "client revoke lapdog");
        Succeeds(Home, "client revoke 1033");
        Refused("has been revoked", Home, "client evict 1033");
        Refused("there is no client 99999", Home, "client evict 99999");
        Assert.Equal(new ClientId(1032), ClientNames.Find(Members, " LAPTOP "));

        Succeeds(Home, "client invite --name guest --uid 1000");
        Assert.Matches("1034 .* guest .* users 1000 .* invited until",
            Bfs("client", "list"));
        Refused("has not joined yet", Home, "client revoke guest");
        Succeeds(Home, "invitation withdraw guest");
    }

    private void ADryRunChangesNothing()
    {
        string[] Keys() => [.. Directory.GetFiles(Cluster.Files.Keys).Order().Select(File.ReadAllText)];
        (string[] keys, long number, int? pid) = (Keys(), Members.LastNumber, Cluster.PidOf(1));
        Assert.Contains("revoke client 1032 \"laptop\"", Bfs("client", "revoke", "laptop", "--dry-run"));
        Assert.All(["client add", "replica stop 1", "replica replace 1 --host localhost", "administrator rotate"],
            command => Succeeds(Home, $"{command} --dry-run"));
        Assert.Equal(keys, Keys());
        Assert.Equal((number, pid), (Members.LastNumber, Cluster.PidOf(1)));
    }

    private void TheLoserOfARaceIsTold()
    {
        var slow = new MemberChanges(Cluster.Files);
        ClientId place = new FreePlaces(Cluster.Files, slow).ForClient().Id;
        Succeeds(Home, "client add --name first");
        Assert.Contains("another change came first (add client 1034 \"first\"",
            Assert.Throws<CommandException>(() => Add(slow, place)).Message);
        RequireSettledKey(place);
    }

    private void ASecondReplicaIsTakenOutOnlyByForce()
    {
        int[] stopped = [.. TestedCluster.All.Except([2]).TakeLast(TestedCluster.F)];
        Assert.All(stopped, id => Succeeds(Home, $"replica stop {id}"));
        string reason = $"would stop without replica 2: it needs {TestedCluster.Quorum} replicas, and replica "
            + stopped[0];
        Assert.All(["replica stop 2", "replica stop 2 --dry-run", "replica replace 2 --host localhost"],
            command => Refused(reason, Home, command));
        Succeeds(Home, "replica stop 2 --force");

        var impatient = new MemberChanges(Cluster.Files) { Timeout = TimeSpan.Zero };
        ClientId place = new FreePlaces(Cluster.Files, impatient).ForClient().Id;
        string timedOut = Assert.Throws<CommandException>(() => Add(impatient, place)).Message;
        Assert.Contains(Assert.Single(Directory.GetFiles(Cluster.Files.Keys, "*.made-*")), timedOut);

        // The drive has stopped already.
        Succeeds(Home, "replica stop 0");
        Bfs("cluster", "start");
        Succeeds(Home, $"sign --yes {ProposalIn(timedOut)}");
        RequireSettledKey(place);
    }

    private void WithdrawnInvitationsAreReported()
    {
        const string Warning = "withdraws all earlier invitations";
        Succeeds(Home, "client invite --name runner --uses 5");
        Assert.Contains(Warning, Run(Home, "administrator rotate").Error, StringComparison.Ordinal);
        CommandResult again = Run(Home, "administrator rotate");
        again.Succeeded();
        Assert.DoesNotContain(Warning, again.Error, StringComparison.Ordinal);
    }

    private (string Ben, string Cleo) TwoOfThreeMustSign()
    {
        (string ben, string cleo) = (NewMachine("ben"), NewMachine("cleo"));
        string bensEntry = Bfs("administrator", "key", "--name", "ben", "--cluster", ben);
        Succeeds(cleo, "administrator key --name cleo");
        string all = $"administrator {bensEntry.Trim()} {EntryOf("cleo", cleo)}";
        Refused("is not the key of an administrator", ben, "client revoke laptop");
        Refused("from 1 to 3, not 4", Home, $"administrator set {all} --signatures 4");
        Refused("have the same key", Home, $"administrator set {all} {EntryOf("dora", cleo)}");
        Refused("retires your own key", Home, $"administrator set {EntryOf("cleo", cleo)}");
        Succeeds(Home, $"administrator set {all} --signatures 2");

        string revoke = ProposalIn(Bfs("client", "revoke", "laptop"));
        Refused("has signed already", Home, $"sign --yes {revoke}");
        Assert.False(Members.Clients.Single(c => c.Name == "laptop").IsRevoked);
        string piped = $"fold -w 60 <<< 'please: {revoke}' | sed 's/^/> /' "
            + $"| {ClusterFixture.Program} sign --cluster {ben}";
        string said = Cluster.Work("/", $"! {piped} 2>&1 && {piped} --yes");
        Assert.All(["revoke client 1032 \"laptop\"", "signed by administrator: 1 of 2", "nothing was signed",
            "may do nothing any more"],
            words => Assert.Contains(words, said, StringComparison.Ordinal));
        Assert.True(Members.Clients.Single(c => c.Name == "laptop").IsRevoked);
        return (ben, cleo);
    }

    private void ProposalsStayValidBesideEachOther(string ben)
    {
        string[] names = ["one", "two"];
        string[] open = [.. names.Select(name => ProposalIn(Bfs("client", "add", "--name", name)))];
        Assert.Equal(2, OpenProposals.In(Cluster.Files, Members).Count);
        Assert.All(open.Reverse(), proposal => Succeeds(ben, $"sign --yes {proposal}"));
        Assert.Contains("in force already", Bfs("sign", "--yes", open[0]));
        Assert.Subset(Members.Clients.Select(client => client.Name).ToHashSet(), names.ToHashSet());
        Assert.Empty(OpenProposals.In(Cluster.Files, Members));
    }

    private void AKeyIsHandedOver(string ben, string cleo)
    {
        string thief = NewMachine("thief");
        Directory.CreateDirectory(new ClusterDirectory(thief).Keys);
        File.Copy(new ClusterDirectory(ben).AdministratorKey, new ClusterDirectory(thief).AdministratorKey);
        string overtaken = ProposalIn(Bfs("client", "add"));
        string rotate = ProposalIn(Bfs("administrator", "rotate", "--cluster", ben));
        Assert.Equal(EntryOf("ben", thief), EntryOf("ben", ben));
        Succeeds(cleo, $"sign --yes {rotate}");

        Refused("is a retired key of ben", thief, "client add");
        Refused("outdated: another change came first (make the administrators", cleo, $"sign --yes {overtaken}");
        Assert.Matches("ben .* here", Bfs("administrator", "list", "--cluster", ben));
    }

    /// <summary>The successor runs where its predecessor's monitor and key holder are left.</summary>
    private void AReplacementIsCompletedElsewhere(string cleo)
    {
        ClusterFixture.WaitFor(() => Run(Home, "replica stop 2 --dry-run").ExitCode == 0);
        string said = Bfs("replica", "replace", "2", "--host", "localhost");
        Succeeds(cleo, $"sign --yes {ProposalIn(said)}");
        ClusterFixture.WaitFor(() => Cluster.PidOf(2) is null);
        Succeeds(Home, "client list");
        Bfs("replica", "start", "2");
    }

    private void OperatorsReplaceLostKeys(string ben)
    {
        string machine = NewMachine("operator");
        Refused("no key of a present replica", machine, "administrator set ben --signatures 1 --operators");
        Directory.CreateDirectory(new ClusterDirectory(machine).Keys);
        File.Copy(Cluster.Files.ReplicaKey(new ReplicaId(1)),
            new ClusterDirectory(machine).ReplicaKey(new ReplicaId(1)));
        string said = Cluster.Bfs("administrator", "set", "ben", "--signatures", "1", "--operators",
            "--cluster", machine).Succeeded().Output;
        Assert.Contains($"signed by replica 1: 1 of {TestedCluster.Quorum}", said);
        Succeeds(Home, $"sign --yes {ProposalIn(said)}");
        Succeeds(ben, "client revoke first");
        Refused("is a retired key of administrator", Home, "client add");
        Assert.Empty(Directory.GetFiles(Cluster.Files.Keys, "*.made-*"));
    }

    private void Add(MemberChanges changes, ClientId place) => changes.Make(Cluster.Files.ClientKey(place),
        key => new MemberChange { Number = 0, Principal = place.Value, Name = "late", PublicKey = key });

    private void RequireSettledKey(ClientId id)
    {
        ClusterConfig members = new MemberChanges(Cluster.Files).Members;
        Assert.Equal(members.Clients[members.ClientIndex(id)].PublicKey.ToArray(),
            KeyFiles.ReadPublic(Cluster.Files.ClientKey(id)));
        Assert.Empty(Directory.GetFiles(Cluster.Files.Keys, "*.made-*"));
    }

    private string NewMachine(string name)
    {
        var machine = new ClusterDirectory(Directory.CreateDirectory(Cluster.PathOf(name)).FullName);
        File.Copy(Cluster.Files.ClusterFile, machine.ClusterFile);
        return machine.Path;
    }

    private static string EntryOf(string name, string machine) =>
        AdministratorList.Entry(name, KeyFiles.ReadPublic(new ClusterDirectory(machine).AdministratorKey));

    private static string ProposalIn(string output) => Assert.Single(Proposal().Matches(output)).Value;

    private void Succeeds(string machine, string command) => Run(machine, command).Succeeded();

    private void Refused(string reason, string machine, string command)
    {
        CommandResult result = Run(machine, command);
        Assert.True(result.ExitCode != 0 && result.Error.Contains(reason, StringComparison.Ordinal),
            $"{command}: {result}");
    }

    private CommandResult Run(string machine, string command) =>
        Cluster.Bfs([.. command.Split(' '), "--cluster", machine]);

    [GeneratedRegex("bfs-proposal-[a-z0-9]+")]
    private static partial Regex Proposal();
}
