using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsSim.Nodes;

namespace BfsSim.Services;

/// <summary>The workloads and checked services of a run in which clients hold partial delegations.</summary>
/// <param name="tally">Counts each event once, however many replicas execute it.</param>
internal sealed class Holders(SimOptions options, SimRandom random, Tally tally)
{
    private readonly FileWorkload _common = new(options, random.Fork());
    private readonly List<FileHandle> _homes = [];
    private readonly HashSet<(string Event, ClientId Client, long TimeNanos)> _counted = [];

    /// <summary>The name in the tally of one of <see cref="DelegationChecker.Events"/>.</summary>
    public static string NameOf(string what) => $"delegations: {what}";

    public HolderWorkload CreateWorkload() => new(random.Fork(), _common, _homes);

    /// <inheritdoc cref="DelegationChecker.TrustsTimes"/>
    public DelegationChecker Check(DriveService service, ClusterConfig config, bool trustsTimes) =>
        new(service, config, (what, context) =>
        {
            if (_counted.Add((what, context.Client, context.TimeNanos)))
            {
                tally.Add(NameOf(what));
            }
        })
        { TrustsTimes = trustsTimes };

    public static DriveService CreateService(ClusterConfig config) =>
        new(config) { HolderBlocks = HolderWorkload.HolderBlocks };
}
