using System.CommandLine;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Joining;

/// <summary>--expires, for one command that makes an invitation.</summary>
internal sealed class ExpiresOption : IOptionGroup
{
    private readonly Option<string[]> _option = new("--expires")
    {
        Description = $"How long the invitation is valid: 30m, 12h, 7d; at most {Expiry.MaxDays} days (default: 24h)",
        HelpName = "TIME",
        // As in "2 days".
        AllowMultipleArgumentsPerToken = true,
        Arity = new ArgumentArity(1, 2),
    };

    public Option[] Options => [_option];

    public DateTimeOffset In(ParseResult parsed) =>
        Expiry.After(parsed.GetValue(_option) is [_, ..] words ? string.Join(' ', words) : "24h");
}
