using System.CommandLine;

namespace BfsClient.Commands.Terminal;

/// <summary>The examples that end a command's help.</summary>
internal static class Examples
{
    private static readonly ConditionalWeakTable<Command, string> s_examples = [];

    /// <param name="lines">One command per line.</param>
    public static Command WithExamples(this Command command, string lines)
    {
        s_examples.Add(command, lines);
        return command;
    }

    public static string[] Of(Command command) =>
        s_examples.TryGetValue(command, out string? lines) ? lines.Split('\n') : [];
}
