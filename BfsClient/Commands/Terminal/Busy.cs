using System.Diagnostics;
using Spectre.Console;

namespace BfsClient.Commands.Terminal;

/// <summary>Shows at a terminal that work is in progress; prints nothing to files and pipes.</summary>
internal static class Busy
{
    public static T While<T>(string what, Func<T> work) => Console.IsOutputRedirected
        ? work()
        : AnsiConsole.Status().Start(UserText.Markup(what) + " ...", _ => work());

    /// <summary>Polls a condition; false if it is not met in time.</summary>
    public static bool Until(string what, Func<bool> condition, TimeSpan timeout, TimeSpan interval) =>
        While(what, () =>
        {
            for (var watch = Stopwatch.StartNew(); watch.Elapsed < timeout; Thread.Sleep(interval))
            {
                if (condition())
                {
                    return true;
                }
            }
            return false;
        });
}
