using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Net;

namespace BfsBench;

/// <summary>
/// The least that storing a file on four distrusting replicas costs: five processes of <see cref="FloorNode"/>, with no
/// agreement and no file system.
/// </summary>
internal static class WriteFloor
{
    private const string CommandName = "floor-node";

    private const int Replicas = 4;

    /// <param name="network">Has the replicas on its first hosts, and the writer on the next; null: loopback.</param>
    public static (double Seconds, IReadOnlyDictionary<string, Usage> Usage) Run(int megabytes, bool isSealed,
        HostNetwork? network)
    {
        // Disposing of it ends the nodes that are left after a failure.
        using var scratch = new Scratch("floor");
        Dictionary<string, Task<string>> nodes = [];
        List<string> addresses = [];
        for (int i = 0; i < Replicas; i++)
        {
            string address = network is null ? $"{IPAddress.Loopback}" : HostNetwork.AddressOf(i);
            var port = new TaskCompletionSource<string>();
            Task<string> node = nodes[$"{ProcessMeter.Replica}{i}"] = Start(i, "--listen", address, port);
            Task.WaitAny(port.Task, node);
            addresses.Add($"{address}:{(port.Task.IsCompleted ? port.Task : node).GetAwaiter().GetResult()}");
        }
        Task<string> writer = Start(Replicas, "--send", string.Join(',', addresses), new());
        double seconds = Figures(nodes[ProcessMeter.Mount] = writer)[0];
        return (seconds, nodes.ToDictionary(node => node.Key,
            node => new Usage(Figures(node.Value)[1], (long)Figures(node.Value)[2])));

        Task<string> Start(int host, string option, string value, TaskCompletionSource<string> firstLine) =>
            Task.Factory.StartNew(() =>
            {
                string[] arguments = [typeof(WriteFloor).Assembly.Location, CommandName, option, value, "--file",
                    scratch.In($"{host}"), "--megabytes", $"{megabytes}", "--sealed", $"{isSealed}"];
                string output = "";
                ProcessStartInfo start =
                    network?.On(host, "dotnet", arguments) ?? new ProcessStartInfo("dotnet", arguments);
                // Otherwise methods would be compiled a second time during the measurement.
                start.Environment["DOTNET_TieredCompilation"] = "0";
                return ChildProgram.RunReading(
                    start, null, text =>
                    {
                        output += text;
                        if (output.Contains('\n'))
                        {
                            firstLine.TrySetResult(output.Split('\n')[0]);
                        }
                    }) is { } problem ? throw new BenchException(problem) : output;
            }, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
    }

    public static Command NodeCommand()
    {
        Option<string?> listen = new("--listen"), send = new("--send");
        Option<string> file = new("--file") { Required = true };
        Option<int> megabytes = new("--megabytes") { Required = true };
        Option<bool> isSealed = new("--sealed");
        var command = new Command(CommandName, "A process of the floor.") { listen, send, file, megabytes, isSealed };
        command.Hidden = true;
        command.SetAction(parsed =>
        {
            using var node = new FloorNode(parsed.GetValue(megabytes), parsed.GetValue(isSealed));
            node.WarmUp();
            (double seconds, Usage used) = parsed.GetValue(listen) is { } address
                ? node.Receive(IPAddress.Parse(address), parsed.GetValue(file)!, Console.WriteLine)
                : node.Send([.. parsed.GetRequiredValue(send)!.Split(',').Select(text => IPEndPoint.Parse(text))]);
            Console.WriteLine(FormattableString.Invariant($"{seconds} {used.ProcessorNanos} {used.WrittenBytes}"));
        });
        return command;
    }

    private static double[] Figures(Task<string> node) => [.. node.GetAwaiter().GetResult().TrimEnd().Split('\n')[^1]
        .Split(' ').Select(word => double.Parse(word, CultureInfo.InvariantCulture))];
}
