using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;

namespace BfsBench.Protocols;

/// <summary>Clients on one event loop in this process, each invoking null operations back to back.</summary>
internal sealed class ProtocolLoad : IDisposable
{
    private static readonly TimeSpan GiveUp = TimeSpan.FromSeconds(30);
    private static readonly byte[] Operation = NullService.Operation(0, 0, readOnly: false);

    private readonly Protocol _protocol;
    private readonly List<UdpNode> _clients;

    /// <param name="first">The index of the first client; loads must not share clients.</param>
    public ProtocolLoad(Protocol protocol, ClusterDirectory directory, int first, int clients)
    {
        _protocol = protocol;
        _clients = [.. Enumerable.Range(Limits.FirstClientId + first, clients)
            .Select(id => new UdpNode(Loop, protocol, directory, id))];
    }

    public EventLoop Loop { get; } = new();

    /// <summary>Each client starts operations for this long, at least one, and completes them.</summary>
    /// <exception cref="BenchException">An operation did not complete.</exception>
    public (double MedianMicros, double OperationsPerSecond) Run(TimeSpan time)
    {
        List<double> latencies = [];
        int busy = _clients.Count;
        var watch = Stopwatch.StartNew();
        void Invoke(IClient client)
        {
            TimeSpan sent = watch.Elapsed;
            client.Invoke(Operation, readOnly: false, _ =>
            {
                latencies.Add((watch.Elapsed - sent).TotalMicroseconds);
                Loop.Defer(watch.Elapsed < time ? () => Invoke(client) : () => busy--);
            });
        }
        Loop.Post(() => _clients.ForEach(client => Invoke((IClient)client.Engine)));
        while (busy > 0)
        {
            if (watch.Elapsed > time + GiveUp)
            {
                throw new BenchException($"{_protocol.Name} did not answer within {GiveUp.TotalSeconds} s");
            }
            Loop.RunOnce();
        }
        double seconds = watch.Elapsed.TotalSeconds;
        return (Statistics.Median(latencies), latencies.Count / seconds);
    }

    public void Dispose()
    {
        _clients.ForEach(client => client.Dispose());
        Loop.Dispose();
    }
}
