namespace BfsClient.Commands.Terminal;

/// <summary>The failure of a wrong command line, which has an exit code of its own.</summary>
internal static class UsageError
{
    public const int ExitCode = 2;

    public static CommandException Of(string problem) => new(problem) { ExitCode = ExitCode };
}
