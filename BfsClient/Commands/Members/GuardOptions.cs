using System.CommandLine;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Members;

/// <summary>--dry-run and --force, for one dangerous command.</summary>
internal sealed class GuardOptions : IOptionGroup
{
    private readonly Option<bool> _dryRun = new("--dry-run") { Description = "Show the effect, and change nothing" };

    private readonly Option<bool> _force = new("--force")
    {
        Description = "Go ahead although a check objects, for example because the drive would stop",
    };

    public Option[] Options => [_dryRun, _force];

    public Caution In(ParseResult parsed) => new(parsed.GetValue(_dryRun), parsed.GetValue(_force));
}
