using BfsClient.Commands;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Commands;

/// <summary>Choosing the faults that a new cluster tolerates.</summary>
public sealed class FaultModelTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    private ClusterDirectory Cluster => new(_temp.File("cluster"));

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("--tolerate crashes", FaultModel.Crashes, 3, 1)]
    [InlineData("--tolerate crashes --replicas 7", FaultModel.Crashes, 7, 3)]
    [InlineData("--tolerate crashes --host 127.0.0.1,127.0.0.2,127.0.0.3,127.0.0.4,::1", FaultModel.Crashes, 5, 2)]
    [InlineData("--tolerate byzantine --replicas 7", FaultModel.Byzantine, 7, 2)]
    public void Only_the_file_of_a_crash_only_cluster_names_its_model(string options, FaultModel model, int n, int f)
    {
        Assert.Equal((0, ""), Run($"init --port 7000 {options}"));
        ClusterConfig config = ClusterFile.Read(Cluster.ClusterFile);
        Assert.Equal((model, n, f), (config.Tolerates, config.N, config.F));
        Assert.Equal(model == FaultModel.Crashes,
            File.ReadAllText(Cluster.ClusterFile).Contains("tolerates", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("init --tolerate crash", "takes \"crashes\"")]
    [InlineData("init --tolerate crashes --bft-pk", "leave out --bft-pk")]
    [InlineData("init --tolerate crashes --no-rep", "tolerates no fault")]
    [InlineData("init --tolerate crashes --replicas 1", "(3, 5, 7,")]
    [InlineData("init --tolerate crashes --replicas 4", "Use 3 or 5, or leave out --tolerate")]
    [InlineData("init --tolerate crashes --replicas 5 --host 127.0.0.1,127.0.0.2,127.0.0.3", "one for each of the 5")]
    [InlineData("init --host 127.0.0.1,127.0.0.2,127.0.0.3", "add --tolerate crashes")]
    [InlineData("create --hosts 127.0.0.1,127.0.0.2,127.0.0.3", "add --tolerate crashes")]
    [InlineData("create --hosts 127.0.0.1,127.0.0.2 --tolerate crashes", "(3, 5, 7,")]
    public void A_refusal_says_what_to_do(string command, string advice)
    {
        (int exitCode, string error) = Run(command);
        Assert.Equal(2, exitCode);
        Assert.Contains(advice, error, StringComparison.Ordinal);
        Assert.False(Directory.Exists(Cluster.Path));
    }

    [Theory]
    [InlineData("\"crashes\"", "\"crash\"", "must be \"byzantine\" or \"crashes\"")]
    [InlineData("\"crashes\"", "\"byzantine\"", "3f+1 replicas")]
    [InlineData("\"bft\"", "\"bft-pk\"", "can be crash-only")]
    public void A_wrong_edit_of_the_file_is_refused(string old, string edited, string reason)
    {
        LocalCluster.Ensure(Cluster.Path, LocalCluster.PlanFor(FaultModel.Crashes));
        File.WriteAllText(Cluster.ClusterFile,
            File.ReadAllText(Cluster.ClusterFile).Replace(old, edited, StringComparison.Ordinal));
        ClusterFileException refusal = Assert.Throws<ClusterFileException>(() => ClusterFile.Read(Cluster.ClusterFile));
        Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_program_that_asks_for_one_model_does_not_get_the_other()
    {
        Assert.Equal(3, LocalCluster.Ensure(Cluster.Path, LocalCluster.PlanFor(FaultModel.Crashes)).N);
        Assert.Equal(FaultModel.Crashes, LocalCluster.Ensure(Cluster.Path).Tolerates);
        Assert.Throws<ClusterFileException>(() => LocalCluster.Ensure(Cluster.Path, new ClusterPlan()));
    }

    private (int ExitCode, string Error) Run(string command)
    {
        using var error = new StringWriter();
        string[] words = ["cluster", .. command.Split(' '), "--cluster", Cluster.Path];
        return (CommandTree.Run(words, TextWriter.Null, error), error.ToString());
    }
}
