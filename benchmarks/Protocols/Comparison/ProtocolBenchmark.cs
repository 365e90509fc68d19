namespace BfsBench.Protocols;

/// <summary>
/// What each kind of fault tolerance costs. Counts come from the simulator. Times come from processes on loopback, and
/// the protocols take turns, because the machine's speed drifts.
/// </summary>
internal static class ProtocolBenchmark
{
    private const int ManyClients = 20;

    public static void Count(BenchmarkSettings settings, Results results) =>
        Output.WithProgress("counting in the simulator", Protocol.All.Count, onDone =>
        {
            foreach (Protocol protocol in Protocol.All)
            {
                (int delays, int messages) = ProtocolCounts.PerOperation(protocol);
                ProtocolFigure.Machines.Add(results, protocol.Name, protocol.Replicas);
                ProtocolFigure.Crashes.Add(results, protocol.Name, ProtocolCounts.CrashesSurvived(protocol));
                ProtocolFigure.Liars.Add(results, protocol.Name, protocol.Liars);
                ProtocolFigure.Delays.Add(results, protocol.Name, delays);
                ProtocolFigure.Messages.Add(results, protocol.Name, messages);
                onDone(protocol.Name);
            }
        });

    public static void Time(BenchmarkSettings settings, Results results)
    {
        results.Note($"Latency is that of one client, and throughput that of {ManyClients}, with null operations.");
        results.Note("Only crash-only, BFT and BFT-PK batch requests and keep a log on disk. Zyzzyva, CASD-Byzantine "
            + "and BFT-PK sign their messages.");
        results.Note($"CASD assumes delays below {UdpNode.Timing.MaxDelayMicros / 1000} ms and clocks within "
            + $"{UdpNode.Timing.MaxSkewMicros / 1000} ms, and its latency follows from that.");
        int runs = settings.Runs ?? (settings.Quick ? 3 : 5);
        TimeSpan compile = TimeSpan.FromSeconds(settings.Quick ? 1.5 : 5);
        TimeSpan measured = TimeSpan.FromSeconds(settings.Quick ? 0.25 : 0.75);
        var owned = new Stack<IDisposable>();
        T Own<T>(T item) where T : IDisposable
        {
            owned.Push(item);
            return item;
        }
        try
        {
            Output.WithProgress("timing on loopback", Protocol.All.Count * (runs + 1), onDone =>
            {
                List<(Protocol Protocol, ProtocolLoad One, ProtocolLoad Many)> turns = [];
                foreach (Protocol protocol in Protocol.All)
                {
                    ProtocolCluster cluster = Own(new ProtocolCluster(protocol, 1 + ManyClients));
                    turns.Add((protocol, Own(new ProtocolLoad(protocol, cluster.Directory, first: 0, clients: 1)),
                        Own(new ProtocolLoad(protocol, cluster.Directory, first: 1, ManyClients))));
                    // The first operation waits for keys or an election; the others warm up the JIT compiler.
                    turns[^1].One.Run(TimeSpan.Zero);
                    turns[^1].One.Run(compile);
                    onDone(protocol.Name);
                }
                for (int run = 0; run < runs; run++)
                {
                    foreach ((Protocol protocol, ProtocolLoad one, ProtocolLoad many) in turns)
                    {
                        ProtocolFigure.Latency.Add(results, protocol.Name, Measure(one, measured).MedianMicros);
                        ProtocolFigure.Throughput.Add(results, protocol.Name, Measure(many, measured).PerSecond);
                        onDone(protocol.Name);
                    }
                }
            });
        }
        finally
        {
            while (owned.TryPop(out IDisposable? item))
            {
                item.Dispose();
            }
        }
    }

    private static (double MedianMicros, double PerSecond) Measure(ProtocolLoad load, TimeSpan time)
    {
        load.Run(time / 3);
        return load.Run(time);
    }
}
