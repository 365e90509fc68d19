using System.CommandLine;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Options;

/// <summary>--size and --tolerate, for one command that creates a cluster.</summary>
internal sealed class PlanOptions : IOptionGroup
{
    private readonly Option<string> _size = new("--size")
    {
        Description = "Size of the drive, including its metadata; uses disk space only as files are written",
        HelpName = "16G",
        DefaultValueFactory = _ => "16G",
    };

    private readonly Option<string> _tolerate = new("--tolerate")
    {
        Description = $"\"{FaultModels.Byzantine}\": f of 3f+1 replicas may crash or lie. \"{FaultModels.Crashes}\": f "
            + "of 2f+1 may crash, but one that lies can corrupt the drive. It cannot be changed later",
        HelpName = "FAULTS",
        DefaultValueFactory = _ => FaultModels.Byzantine,
    };

    public Option[] Options => [_size, _tolerate];

    public long SizeBytes(ParseResult parsed) => ByteSize.Parse(parsed.GetValue(_size)!)
        ?? throw UsageError.Of(ByteSize.Refusal("--size", parsed.GetValue(_size)!));

    public bool NamesFaults(ParseResult parsed) => parsed.GetResult(_tolerate) is { Implicit: false };

    public FaultModel Faults(ParseResult parsed) => FaultModels.Parse(parsed.GetValue(_tolerate)!)
        ?? throw UsageError.Of($"--tolerate takes \"{FaultModels.Crashes}\" (2f+1 replicas that you trust) or "
            + $"\"{FaultModels.Byzantine}\" (3f+1, f of which may lie), not '{parsed.GetValue(_tolerate)}'");

    /// <summary>The end of a refusal: how to get a cluster of that size, if the other fault model has one.</summary>
    public static string Alternative(ClusterPlan plan)
    {
        if (plan.Mode != ClusterMode.Bft || Fits(plan.Tolerates, plan.Replicas))
        {
            return "";
        }
        if (Fits(FaultModel.Crashes, plan.Replicas))
        {
            return $". If you trust all {plan.Replicas} machines never to lie, add --tolerate {FaultModels.Crashes}";
        }
        return Fits(FaultModel.Byzantine, plan.Replicas)
            ? $". Use {plan.Replicas - 1} or {plan.Replicas + 1}, or leave out --tolerate to tolerate lies too" : "";
    }

    private static bool Fits(FaultModel model, int replicas) => ClusterFounder.Describe(
        new ClusterPlan { Tolerates = model, Replicas = replicas }, static _ => [], static _ => [])
        .FirstProblem() is null;
}
