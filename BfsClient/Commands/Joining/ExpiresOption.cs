using System.CommandLine;
using BfsClient.Commands.Members;

namespace BfsClient.Commands.Joining;

/// <summary>--expires, for one command that makes an invitation.</summary>
internal sealed class ExpiresOption : Option<string[]>
{
    public ExpiresOption() : base("--expires")
    {
        Description = $"How long the invitation is valid: 30m, 12h, 7d; at most {Expiry.MaxDays} days (default: 24h)";
        HelpName = "TIME";
        // As in "2 days".
        AllowMultipleArgumentsPerToken = true;
        Arity = new ArgumentArity(1, 2);
    }

    public DateTimeOffset In(ParseResult parsed) =>
        Expiry.After(parsed.GetValue(this) is [_, ..] words ? string.Join(' ', words) : "24h");
}
