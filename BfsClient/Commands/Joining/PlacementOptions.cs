using System.CommandLine;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Joining;

/// <summary>--replica and --listen, for one command that joins a cluster.</summary>
internal sealed class PlacementOptions : IOptionGroup
{
    private readonly Option<int[]> _replicas = new("--replica")
    {
        Description = "The replica of a new cluster that this machine is; may be given several times (default: those "
            + "whose host is this machine)",
        HelpName = "N",
    };

    private readonly Option<string?> _listen = new("--listen")
    {
        Description = "Where the replica listens behind NAT or in a cloud: 0.0.0.0, or an address of this machine, "
            + "with a port if that differs",
        HelpName = "ADDRESS",
    };

    public Option[] Options => [_replicas, _listen];

    public Placement In(ParseResult parsed) => new(parsed.GetValue(_replicas) ?? [], parsed.GetValue(_listen));
}
