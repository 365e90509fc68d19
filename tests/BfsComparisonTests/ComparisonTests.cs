using BfsBench;
using BfsBench.Protocols;
using BfsBench.Protocols.Zyzzyva;
using BfsCore.Hosting;

namespace BfsTests.Protocols;

/// <summary>./bfs bench protocols: its counts, and the protocols on real sockets.</summary>
public sealed class ComparisonTests
{
    [Fact]
    public void The_manual_shows_the_simulators_counts()
    {
        string page = File.ReadAllText(Path.Combine(Project.Root, "docs/reference/comparison.md"));

        Assert.All(Protocol.All, protocol =>
        {
            (int delays, int messages) = ProtocolCounts.PerOperation(protocol);
            Assert.Contains($"| {protocol.Name} | {protocol.Replicas} | {ProtocolCounts.CrashesSurvived(protocol)} "
                + $"| {protocol.Liars} | {delays} | {messages} |", page, StringComparison.Ordinal);
        });
        Assert.Equal((2, 6), ProtocolCounts.PerOperation(Protocol.Named("BFT"), readOnly: true));
    }

    [Fact]
    public void Replicas_in_processes_of_their_own_answer_a_client()
    {
        Protocol protocol = Protocol.Named("Paxos");
        using var cluster = new ProtocolCluster(protocol, clients: 1);
        using var load = new ProtocolLoad(protocol, cluster.Directory, first: 0, clients: 1);

        Assert.True(load.Run(TimeSpan.Zero).OperationsPerSecond > 0);
    }

    [Theory]
    [InlineData("register-grid")]
    [InlineData("Paxos")]
    [InlineData("Multi-Paxos")]
    [InlineData("CASD-Byzantine")]
    [InlineData("Zyzzyva")]
    public void Operations_complete_over_UDP(string name)
    {
        Protocol protocol = Protocol.Named(name);
        DirectoryInfo root = Directory.CreateTempSubdirectory("bfs-protocols-");
        var directory = new ClusterDirectory(root.FullName);
        List<UdpNode> replicas = [];
        try
        {
            UdpNode.Found(protocol, directory, clients: 2);
            using var load = new ProtocolLoad(protocol, directory, first: 0, clients: 2);
            replicas.AddRange(
                Enumerable.Range(0, protocol.Replicas).Select(id => new UdpNode(load.Loop, protocol, directory, id)));

            Assert.True(load.Run(TimeSpan.Zero).OperationsPerSecond > 0);
        }
        finally
        {
            replicas.ForEach(replica => replica.Dispose());
            root.Delete(recursive: true);
        }
    }

    [Fact]
    public void A_damaged_message_is_refused_or_decodes_to_the_same_bytes()
    {
        var change = new ViewChange(7, [new(new IHateThePrimary(6), 1, [1, 2])],
            [new(new SpecResponse(6, 1, default, default, 1024, 1), 2, [3])], [new(new Request(1024, 1, [4]), 5)]);
        byte[] message = Messages.Codec.Encode(3, new Signed<ViewChange>(change, 3, [6]));
        byte[]? Recoded(byte[] bytes) =>
            Messages.Codec.Decode(bytes) is var (from, decoded) ? Messages.Codec.Encode(from, decoded) : null;

        Assert.Equal(message, Recoded(message));
        // Bytes 2 and 3 are the header's flags, which these protocols do not use.
        Assert.All(Enumerable.Range(0, message.Length).Except([2, 3]), at =>
        {
            byte[] damaged = [.. message];
            damaged[at] ^= 0xff;
            Assert.Equal(damaged, Recoded(damaged) ?? damaged);
            Assert.Null(Recoded(message[..at]));
        });
    }
}
