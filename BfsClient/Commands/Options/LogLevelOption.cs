using System.CommandLine;
using BfsClient.Commands.Terminal;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsClient.Commands.Options;

/// <summary>--log-level, for the commands that start replicas or mounts.</summary>
internal sealed class LogLevelOption : Option<string?>
{
    /// <param name="fallback">What the help names as the default.</param>
    public LogLevelOption(string fallback = "$" + LogLevels.Variable + ", or info") : base("--log-level")
    {
        Description = $"How much is logged: {LogLevels.Names} (default: {fallback})";
        HelpName = "LEVEL";
        Validators.Add(result =>
        {
            if (result.Tokens is [.., var token] && LogLevels.Parse(token.Value) is null)
            {
                result.AddError($"{Name} '{token.Value}' is no log level; use {LogLevels.Names}");
            }
        });
    }

    /// <returns>Null if the option was not given.</returns>
    public LogLevel? LevelIn(ParseResult parsed) => LogLevels.Parse(parsed.GetValue(this));

    /// <summary>Sets the level for this process and the ones that it starts.</summary>
    /// <exception cref="CommandException">Without the option, the environment names an unknown level.</exception>
    public void Export(ParseResult parsed)
    {
        if (LevelIn(parsed) is { } level)
        {
            Environment.SetEnvironmentVariable(LogLevels.Variable, LogLevels.NameOf(level));
        }
        else if (LogLevels.EnvironmentProblem() is { } problem)
        {
            throw UsageError.Of(problem);
        }
    }
}
