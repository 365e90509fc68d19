using BfsClient.Commands;
using BfsClient.Commands.Cluster;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsTests.Chain;

namespace BfsTests.Commands;

/// <summary>What "bfs cluster resize" refuses and doubts without asking the replicas to change anything.</summary>
public sealed class ResizeCommandTests
{
    private static readonly ClusterConfig s_config = TestChain.Found(Administrators.None, spares: 0);

    [Theory]
    [InlineData("big", 2, "'big' is no size")]
    [InlineData("0", 2, "'0' is no size")]
    [InlineData("2 3", 2, "'2 3' is no size")]
    [InlineData("65T", 2, "at most 64 TiB")]
    [InlineData("2 TB", 1, "see \"bfs cluster administrator --help\"")]
    public void Mistakes_are_explained(string size, int exitCode, string message)
    {
        using var directory = new TempDirectory();
        ClusterFile.Write(new ClusterDirectory(directory.Path).ClusterFile, s_config);
        using var error = new StringWriter();
        Assert.Equal(exitCode, CommandTree.Run(["cluster", "resize", .. size.Split(' '), "--cluster", directory.Path],
            TextWriter.Null, error));
        Assert.Contains(message, error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void Disks_that_cannot_hold_a_full_drive_are_named()
    {
        MonitorAnswer?[] answers =
            [new() { SpaceLeftBytes = 1L << 40 }, null, new() { SpaceLeftBytes = 1 << 30 }, new()];
        var status = new ClusterStatus(s_config, answers, answers);
        Assert.Null(ResizeCommand.DiskWarning(status, 1 << 30));
        Assert.Contains("needs 2 GiB more on each replica's disk, but there is room for 1 GiB at replica 2. ",
            ResizeCommand.DiskWarning(status, 2L << 30), StringComparison.Ordinal);
        var coded = new ClusterStatus(s_config with { Data = DataLayout.Coded }, answers, answers);
        Assert.EndsWith("need only 1/2 of their size there", ResizeCommand.DiskWarning(coded, 2L << 30),
            StringComparison.Ordinal);
    }
}
