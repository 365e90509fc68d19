using System.CommandLine;

namespace BfsClient.Commands;

/// <summary>Finds the command that a mistyped word was meant to be.</summary>
internal static class Suggestion
{
    /// <returns>A line to append to the error, with a line break before it; empty if no subcommand is near.</returns>
    public static string For(Command parent, string word)
    {
        string typed = word.ToLowerInvariant();
        int maxEdits = typed.Length < 5 ? 1 : 2;
        Command? nearest = parent.Subcommands.Where(command => !command.Hidden)
            .SelectMany(command => command.Aliases.Prepend(command.Name),
                (command, name) => (Command: command, Name: name, Edits: Distance(typed, name)))
            .Where(one => one.Edits <= maxEdits
                || (typed.Length >= 3 && one.Name.StartsWith(typed, StringComparison.Ordinal)))
            .OrderBy(one => one.Edits).Select(one => one.Command).FirstOrDefault();
        return nearest is null ? "" : $"\nDid you mean '{CommandTree.LineOf(nearest)}'?";
    }

    /// <summary>The fewest insertions, deletions, substitutions and swaps of neighbours that turn a into b.</summary>
    private static int Distance(string a, string b)
    {
        var edits = new int[a.Length + 1][];
        for (int i = 0; i <= a.Length; i++)
        {
            edits[i] = [.. Enumerable.Range(i, b.Length + 1)];
            for (int j = 1; i > 0 && j <= b.Length; j++)
            {
                int substitution = edits[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
                edits[i][j] = Math.Min(substitution, 1 + Math.Min(edits[i - 1][j], edits[i][j - 1]));
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                {
                    edits[i][j] = Math.Min(edits[i][j], edits[i - 2][j - 2] + 1);
                }
            }
        }
        return edits[a.Length][b.Length];
    }
}
