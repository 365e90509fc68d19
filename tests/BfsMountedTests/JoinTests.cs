using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;

namespace BfsTests.Mounted;

/// <summary>Founding and joining on loopback, where a directory stands for each machine.</summary>
[Collection("Operating")]
public sealed class JoinTests : ClusterTest
{
    private readonly List<Process> _founders = [];

    private static int Last => TestedCluster.Last;

    private protected override void CleanUp()
    {
        _founders.ForEach(founder => founder.Kill());
        _founders.ForEach(founder => founder.Dispose());
    }

    [Fact]
    public void Founders_clients_and_a_successor_join_and_no_private_key_is_on_two_machines()
    {
        Found();
        string invitation = On("a", "client", "invite", "--name", "laptop", "--uid", "1000").Succeeded().Output;
        Assert.Contains("client 1024 \"laptop\"", On("laptop", "join", invitation).Succeeded().Output);
        Assert.Equal(1024, Join("laptop", invitation));
        Assert.Contains("used already", Refusal("thief", invitation));
        string drive = Cluster.NewMountPoint("drive");
        On("laptop", "mount", drive, "-o", "allow_other").Succeeded();
        Assert.Equal("1000\n", AsUser(drive, "echo hello > greeting; sync greeting; stat -c %u greeting"));

        // A host becomes a client too, by its public key.
        string key = PublicKeyText.Of(new OfflineJoin(Of("b")).MakeKey());
        Assert.Equal(1025, Join("b", On("a", "client", "add", "--public-key", key).Succeeded().Output));

        Replace();
        Assert.Equal("hello\n", AsUser(drive, "cp greeting copy; sync copy; cat copy"));
        Cluster.UnmountAll();
        string[] keys = [.. Directory.GetFiles(Cluster.PathOf(""), "*.key", SearchOption.AllDirectories)
            .Select(File.ReadAllText)];
        Assert.Equal(TestedCluster.N + 4, keys.Length);
        Assert.Distinct(keys);
    }

    private void Found()
    {
        Process creator = Launch("a", "cluster", "create", "--port", $"{Cluster.Port}", "--size", "64M",
            "--hosts", string.Join(',', TestedCluster.All.Select(_ => "127.0.0.1")), "--clients", "4", "--replica", "0",
            "--tolerate", TestedCluster.IsCrashOnly ? "crashes" : "byzantine");
        string invitation = "";
        while (!invitation.Contains(InvitationText.Prefix, StringComparison.Ordinal))
        {
            invitation = creator.StandardOutput.ReadLine() ?? throw new IOException(creator.StandardError.ReadToEnd());
        }
        Launch("b", ["join", invitation, .. TestedCluster.All[1..^1].Select(id => $"--replica={id}")]);
        Launch("d", "join", invitation, "--replica", $"{Last}");
        // One that fails leaves the others waiting.
        ClusterFixture.WaitFor(() => _founders.TrueForAll(founder => founder.HasExited)
            || _founders.Exists(founder => founder.HasExited && founder.ExitCode != 0));
        Assert.All(_founders.Where(founder => founder.HasExited), founder =>
        {
            Assert.True(founder.ExitCode == 0, founder.StandardError.ReadToEnd());
            Assert.Contains($"fingerprint is {ClusterFingerprint.Text(ClusterFile.Read(Of("a").ClusterFile))}",
                founder.StandardOutput.ReadToEnd());
        });

        // The running replica still answers a founder that is late.
        var founding = (FoundingInvitation)InvitationText.Parse(invitation);
        Assert.NotNull(new FoundingProtocol(founding.Secret)
            .AskAsync(founding, founding.Outline().Replicas[0], TimeSpan.FromMinutes(1)).GetAwaiter().GetResult());
    }

    private void Replace()
    {
        int port = Cluster.Port + TestedCluster.N;
        string invitation =
            On("a", "replica", "invite", $"{Last}", "--host", "127.0.0.1", "--port", $"{port}").Succeeded().Output;
        using (new UdpClient(new IPEndPoint(IPAddress.Loopback, port)))
        {
            Assert.Contains("cannot listen", Refusal("e", invitation));
        }
        Assert.Contains($"\"id\":{Last},\"for\":\"replica\"",
            On("d", "invitation", "list", "--json").Succeeded().Output);
        ClusterFounder.Create(Of("other"), new ClusterPlan { Clients = 1 });
        Assert.Contains("has another cluster", Refusal("other", invitation));
        Directory.Delete(Of("other").Path, recursive: true);

        // Forced, because a scheduled recovery may have another replica out.
        Assert.Contains($"started replica {Last}", On("e", "join", invitation, "--force").Succeeded().Output);
        Assert.Equal(port, ClusterFile.Read(Of("e").ClusterFile).Replicas[Last].Port);
        On("e", "status", "--wait", "120").Succeeded();
    }

    private string AsUser(string drive, string script) => Cluster.Work(Cluster.PathOf(""),
        $"chmod 711 .; setpriv --reuid 1000 --regid 1000 --clear-groups sh -ec 'cd {drive}; {script}'");

    private ClusterDirectory Of(string machine) => new(Cluster.PathOf(machine));

    private CommandResult On(string machine, params string[] arguments) =>
        Cluster.Bfs([.. arguments, "--cluster", Of(machine).Path]);

    private Process Launch(string machine, params string[] arguments)
    {
        _founders.Add(Cluster.Launch(ClusterFixture.Program, [.. arguments, "--cluster", Of(machine).Path]));
        return _founders[^1];
    }

    /// <summary>In this process, which is cheaper.</summary>
    private int? Join(string machine, string invitation) => new Admission(Of(machine),
        (MemberInvitation)InvitationText.Parse(invitation), new Placement([], null), default).Run();

    private string Refusal(string machine, string invitation) =>
        Assert.Throws<CommandException>(() => Join(machine, invitation)).Message;
}
