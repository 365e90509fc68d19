using System.Diagnostics;
using BfsCore;

namespace BfsBench;

/// <summary>
/// Measures correct clients' throughput during an attack, relative to their throughput before it. Each attack gets a
/// new cluster, because replicas remember penalties.
/// </summary>
internal static class AttackBenchmark
{
    /// <summary>Correct clients, each with one operation in flight.</summary>
    private const int Clients = 10;

    /// <summary>The number of counters that the clients change, and that an attacker may have cached.</summary>
    public const int Contended = 2;

    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(4);

    public static void Run(BenchmarkSettings settings, Results results)
    {
        int runs = settings.Runs ?? (settings.Quick ? 1 : 3);
        List<Attack> attacks =
            [.. Attack.All.Where(a => settings.Attacks?.Contains(a.Name, StringComparer.OrdinalIgnoreCase) ?? true)];
        TimeSpan part = TimeSpan.FromSeconds(settings.Quick ? 8 : 15);
        results.Note($"attacks: what {Clients} honest clients get done in {part.TotalSeconds:0} s from the beginning "
            + "of the attack on, over what they did in as long before it");
        Output.WithProgress("attacks", runs * attacks.Count, onDone =>
        {
            for (int run = 0; run < runs; run++)
            {
                foreach (Attack attack in attacks)
                {
                    Measure(attack, part, results);
                    onDone(attack.What);
                }
            }
        });
    }

    private static void Measure(Attack attack, TimeSpan part, Results results)
    {
        using var cluster = new BenchCluster(ClusterMode.Bft, Clients + 1, attack: attack);
        using LiarProcess? client = attack.Replica is null ? new LiarProcess(cluster, Clients, attack.Name) : null;
        using var load = new Load(cluster, Clients);
        int next = 0;
        load.Begin(() => (SharedService.Write(next++ % Contended), false));
        load.RunFor(WarmUp);
        double before = Throughput(load, part);
        if (attack.Replica is { } replica)
        {
            LyingReplica.Begin(cluster.Config.Replicas[replica].Port);
        }
        client?.Begin();
        double beside = Throughput(load, part);
        results.Add(attack.Figure, SystemNames.Bfs, "times", beside / before);
        results.Add($"{attack.Figure}-operations", SystemNames.Bfs, "operations/s", beside);
    }

    private static double Throughput(Load load, TimeSpan time)
    {
        _ = load.TakeCompleted();
        long start = Stopwatch.GetTimestamp();
        load.RunFor(time);
        return load.TakeCompleted() / Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    /// <summary>
    /// A faulty client's process. Its arguments name the cluster directory, so cleanup always kills it.
    /// </summary>
    private sealed class LiarProcess : IDisposable
    {
        private readonly Process _process;

        public LiarProcess(BenchCluster cluster, int client, string name)
        {
            _process = BenchCluster.Launch("attack", "--cluster", cluster.Directory.Path, "--client", $"{client}",
                "--name", name);
            if (_process.StandardOutput.ReadLine() is null)
            {
                Dispose();
                throw new BenchException($"the process of the attack {name} has ended by itself");
            }
        }

        public void Begin() => _process.StandardInput.WriteLine();

        public void Dispose()
        {
            if (!_process.HasExited)
            {
                _process.Kill();
                _process.WaitForExit();
            }
            _process.Dispose();
        }
    }
}
