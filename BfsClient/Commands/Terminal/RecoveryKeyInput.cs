using System.Text;
using BfsCore.Platform;
using BfsDrive.Encryption;

namespace BfsClient.Commands.Terminal;

/// <summary>Reads recovery keys from standard input, because other users can see a command's arguments.</summary>
internal static class RecoveryKeyInput
{
    /// <exception cref="CommandException">It is mistyped.</exception>
    public static RecoveryKey ReadOne() => Parse(ReadLine("Recovery key: "));

    /// <summary>One on each line, up to an empty one.</summary>
    /// <inheritdoc cref="ReadOne" path="/exception"/>
    public static List<RecoveryKey> ReadAll()
    {
        List<RecoveryKey> keys = [ReadOne()];
        while (ReadLine("Another recovery key, or Enter: ") is var line && !string.IsNullOrWhiteSpace(line))
        {
            keys.Add(Parse(line));
        }
        return keys;
    }

    private static RecoveryKey Parse(string line) =>
        RecoveryKey.Parse(line, out string problem) ?? throw new CommandException($"{problem}; nothing was changed");

    /// <summary>A terminal does not show what is typed.</summary>
    private static string ReadLine(string prompt)
    {
        CoreDumps.ExcludeMemory();
        if (Console.IsInputRedirected)
        {
            return Console.In.ReadLine() ?? "";
        }
        Console.Error.Write(prompt);
        StringBuilder line = new();
        while (Console.ReadKey(intercept: true) is { Key: not ConsoleKey.Enter } key)
        {
            if (key.Key == ConsoleKey.Backspace)
            {
                line.Length = Math.Max(0, line.Length - 1);
            }
            else
            {
                line.Append(key.KeyChar);
            }
        }
        Console.Error.WriteLine();
        return line.ToString();
    }
}
