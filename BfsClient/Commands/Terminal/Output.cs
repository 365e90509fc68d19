using Spectre.Console;

namespace BfsClient.Commands.Terminal;

/// <summary>Output for the user. Messages have their control characters escaped.</summary>
internal static class Output
{
    private const int WidthInFiles = 160;

    /// <summary>For tables and markup: the terminal, or plain wide lines for files and pipes.</summary>
    public static IAnsiConsole Rich
    {
        get
        {
            if (!Console.IsOutputRedirected)
            {
                return AnsiConsole.Console;
            }
            IAnsiConsole plain = AnsiConsole.Create(new AnsiConsoleSettings
            {
                Ansi = AnsiSupport.No,
                ColorSystem = ColorSystemSupport.NoColors,
                Out = new AnsiConsoleOutput(Console.Out),
            });
            plain.Profile.Width = WidthInFiles;
            return plain;
        }
    }

    public static void Say(string line) => Console.Out.WriteLine(UserText.Message(line));

    public static void Warn(string line) => Console.Error.WriteLine(UserText.Message(line));
}
