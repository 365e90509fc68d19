using Spectre.Console;

namespace BfsClient.Commands.Terminal;

/// <summary>Shows at a terminal that work is in progress; prints nothing to files and pipes.</summary>
internal static class Busy
{
    public static T While<T>(string what, Func<T> work) => Console.IsOutputRedirected
        ? work()
        : AnsiConsole.Status().Start(UserText.Markup(what) + " ...", _ => work());
}
