using System.CommandLine;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Options;

/// <summary>--size, --tolerate and --data, for one command that creates a cluster.</summary>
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
            + "of 2f+1 may crash, but one that lies can corrupt the drive. Only a new cluster can change it (--from)",
        HelpName = "FAULTS",
        DefaultValueFactory = _ => FaultModels.Byzantine,
    };

    private readonly Option<string?> _data = new("--data")
    {
        Description = "How large files are stored. \"copies\" (default): whole on every replica. \"coded\": in half "
            + "the space or less, but a rescue needs 2 of 4 replicas' directories, or 3 of 7. \"pages\": like small "
            + "files, which is slower. \"bfs cluster set data\" changes it later",
        HelpName = "LAYOUT",
    };

    public PlanOptions() => _data.CompletionSources.Add([.. DataLayouts.Names]);

    public Option[] Options => [_size, _tolerate, _data];

    public long SizeBytes(ParseResult parsed) => ByteSize.Parse(parsed.GetValue(_size)!)
        ?? throw UsageError.Of(ByteSize.Refusal("--size", parsed.GetValue(_size)!));

    public bool NamesSize(ParseResult parsed) => parsed.GetResult(_size) is { Implicit: false };

    public bool NamesData(ParseResult parsed) => parsed.GetValue(_data) is not null;

    public bool NamesFaults(ParseResult parsed) => parsed.GetResult(_tolerate) is { Implicit: false };

    public FaultModel Faults(ParseResult parsed) => FaultModels.Parse(parsed.GetValue(_tolerate)!)
        ?? throw UsageError.Of($"--tolerate takes \"{FaultModels.Crashes}\" (2f+1 replicas that you trust) or "
            + $"\"{FaultModels.Byzantine}\" (3f+1, f of which may lie), not '{parsed.GetValue(_tolerate)}'");

    public DataLayout Data(ParseResult parsed, ClusterMode mode)
    {
        if (parsed.GetValue(_data) is not { } name)
        {
            return mode == ClusterMode.Bft ? DataLayout.Copies : DataLayout.Pages;
        }
        DataLayout layout = DataLayouts.Parse(name)
            ?? throw UsageError.Of($"--data takes \"copies\", \"coded\" or \"pages\", not '{name}'");
        if (layout != DataLayout.Pages && mode != ClusterMode.Bft)
        {
            throw UsageError.Of("--no-rep and --bft-pk keep all data in pages: leave out --data");
        }
        if (layout == DataLayout.Coded && Faults(parsed) == FaultModel.Crashes)
        {
            throw UsageError.Of("a crash-only cluster cannot code its data, because only one replica that has a "
                + "write may survive: leave out --data coded or --tolerate crashes");
        }
        return layout;
    }

    /// <summary>The end of a refusal: how to get a cluster of that size, if the other fault model has one.</summary>
    public static string Alternative(ClusterPlan plan)
    {
        if (plan.Mode != ClusterMode.Bft || Fits(plan.Tolerates, plan.Replicas))
        {
            return "";
        }
        if (Fits(FaultModel.Crashes, plan.Replicas))
        {
            return $". If you trust all {plan.Replicas} machines never to lie, add --tolerate {FaultModels.Crashes}"
                + (plan.Data == DataLayout.Coded ? ", and leave out --data coded" : "");
        }
        return Fits(FaultModel.Byzantine, plan.Replicas)
            ? $". Use {plan.Replicas - 1} or {plan.Replicas + 1}, or leave out --tolerate to tolerate lies too" : "";
    }

    private static bool Fits(FaultModel model, int replicas) => ClusterFounder.Describe(
        new ClusterPlan { Tolerates = model, Replicas = replicas }, static _ => [], static _ => [])
        .FirstProblem() is null;
}
