using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;

namespace BfsBench;

/// <summary>dbench: four clients replay a file server's trace. The figure is their total MB/s.</summary>
/// <param name="seconds">GlusterFS is more than twice as fast in the first few seconds as later.</param>
/// <param name="once">Run once, and only on the main systems.</param>
internal sealed partial class DbenchProgram(int seconds, bool once) : IFileWorkload
{
    private const int Clients = 4;
    private const int WarmUpSeconds = 1;

    public string Name => "dbench";

    public string Description => $"dbench: {Clients} clients, {seconds} "
        + $"s{(once ? $", once on {string.Join(", ", SystemNames.Compared)}" : "")}.";

    public string? WhyNot() => ChildProgram.Find("dbench") is null ? "the program is missing (package dbench)" : null;

    public bool TakesPart(string system, int run) => !once || (run == 0 && SystemNames.Compared.Contains(system));

    /// <summary>dbench adds its own warm-up of a fifth of its time.</summary>
    public void WarmUp(string directory) => Work(directory, WarmUpSeconds);

    public void Run(Place place, Results results)
    {
        string output = Work(place.Directory, seconds);
        Match match = Throughput().Match(output);
        if (!match.Success)
        {
            throw new BenchException("dbench printed no throughput: " + output);
        }
        results.Add("dbench", place.System, "MB/s", double.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture));
    }

    private static string Work(string directory, int time) =>
        ChildProgram.Run(new ProcessStartInfo("dbench", ["-D", directory, "-t", $"{time}", $"{Clients}"]));

    [GeneratedRegex(@"^Throughput ([0-9.]+) MB/sec", RegexOptions.Multiline)]
    private static partial Regex Throughput();
}
