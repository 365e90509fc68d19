using System.Xml.Linq;
using BfsBench;
using BfsBench.Protocols;
using BfsBench.Protocols.Zyzzyva;
using BfsCore.Hosting;
using Spectre.Console;

namespace BfsTests.Protocols;

/// <summary>./bfs bench protocols: its counts, its report, and the protocols on real sockets.</summary>
public sealed class ComparisonTests
{
    [Fact]
    public void The_manual_shows_what_is_counted()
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
    public void Table_and_plots_have_a_row_for_each_protocol()
    {
        var results = new Results();
        foreach (ProtocolFigure column in ProtocolFigure.Counted.Concat(ProtocolFigure.Timed))
        {
            Array.ForEach([.. Protocol.All], protocol => column.Add(results, protocol, protocol.Replicas));
        }
        using var text = new StringWriter();
        IAnsiConsole console = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Ansi = AnsiSupport.No,
            Out = new AnsiConsoleOutput(text),
        });
        console.Profile.Width = 80;

        ProtocolReport.Print(console, results.Figures());
        IReadOnlyList<Plot> plots = PlotCatalog.For([results.ToRun("protocols")]);

        Assert.Equal(["protocol", .. Protocol.All.Select(protocol => protocol.Name)],
            text.ToString().Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
                .Select(line => line.Split(' ')[0]));
        Assert.Equal([5 * Protocol.All.Count, 2 * Protocol.All.Count], plots.Select(plot =>
            XDocument.Parse(plot.ToSvg()).Descendants().Count(element => element.Name.LocalName == "title")));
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
