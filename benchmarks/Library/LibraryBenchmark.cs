using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;

namespace BfsBench;

/// <summary>
/// Measures the overhead of the high-level API: callers of one <see cref="ServiceClient"/> with hosted replicas,
/// against bare replicas with as many engine clients, or with one client that has as many operations in flight.
/// </summary>
internal static class LibraryBenchmark
{
    public const int Callers = 50;
    public const string OverClients = "library-callers-over-clients";
    public const string OverOneClient = "library-callers-over-one-client";

    private static readonly byte[] s_operation = NullService.Operation(0, 0, readOnly: false);

    public static void Run(BenchmarkSettings settings, Results results)
    {
        int runs = settings.Runs ?? (settings.Quick ? 3 : 9);
        TimeSpan measured = TimeSpan.FromSeconds(settings.Quick ? 1 : 2);
        using var bare = new BenchCluster(ClusterMode.Bft, Callers + 1);
        using var hosted = new BenchCluster(ClusterMode.Bft, clients: 1, hosted: true);
        using var clients = new Load(bare, Callers);
        using var one = new Load(bare, 1, operations: Callers, first: Callers);
        Output.WithProgress("library", runs + 1, onDone =>
        {
            // Run 0 warms up the JIT compiler, and is not counted.
            for (int run = 0; run <= runs; run++)
            {
                TimeSpan warmUp = TimeSpan.FromSeconds(run == 0 ? 4 : 0.25);
                double byClients = clients.Run(s_operation, readOnly: false, warmUp, measured).OperationsPerSecond;
                double byOne = one.Run(s_operation, readOnly: false, warmUp, measured).OperationsPerSecond;
                double byCallers = RunCallersAsync(hosted, warmUp, measured).GetAwaiter().GetResult();
                if (run > 0)
                {
                    results.Add("library-clients", SystemNames.Bfs, "operations/s", byClients);
                    results.Add("library-one-client", SystemNames.Bfs, "operations/s", byOne);
                    results.Add("library-callers", SystemNames.Bfs, "operations/s", byCallers);
                    results.Add(OverClients, SystemNames.Bfs, "times", byCallers / byClients);
                    results.Add(OverOneClient, SystemNames.Bfs, "times", byCallers / byOne);
                }
                onDone("");
            }
        });
    }

    /// <returns>Operations per second.</returns>
    private static async Task<double> RunCallersAsync(BenchCluster cluster, TimeSpan warmUp, TimeSpan measured)
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(cluster.Directory.Path);
        long done = 0;
        bool over = false;
        Task[] callers = [.. Enumerable.Range(0, Callers).Select(_ => Task.Run(async () =>
        {
            while (!Volatile.Read(ref over))
            {
                await client.InvokeAsync(s_operation);
                Interlocked.Increment(ref done);
            }
        }))];
        await Task.Delay(warmUp);
        long before = Interlocked.Read(ref done);
        long start = Stopwatch.GetTimestamp();
        await Task.Delay(measured);
        double perSecond = (Interlocked.Read(ref done) - before) / Stopwatch.GetElapsedTime(start).TotalSeconds;
        Volatile.Write(ref over, true);
        await Task.WhenAll(callers);
        return perSecond;
    }
}
