using System.Text;
using BfsBench.Protocols;
using BfsCore;
using BfsSim;
using BfsSim.Byzantine;
using BfsSim.Checkers;
using BfsSim.Services;

namespace BfsTests.Protocols;

/// <summary>
/// A simulation of a compared protocol, with the means to disturb it. The service is the key-value map, and clients
/// append to one key, so that its value shows what a replica has executed, and in which order.
/// </summary>
internal sealed class Scenario : IDisposable
{
    public const long PatienceMicros = 60_000_000;

    private readonly Dictionary<int, IService> _services = [];
    private readonly Protocol _protocol;
    private readonly int _clients;

    public Scenario(Protocol protocol, Conditions conditions, long seed)
    {
        (_protocol, _clients, Random) = (protocol, conditions.Clients, SimRandom.For(seed, 1));
        Simulation = new ProtocolSimulation(protocol,
            conditions with { Service = replica => _services[replica] = new KeyValueService() }, seed);
    }

    /// <summary>Loses, duplicates and reorders messages, and sometimes delays them beyond a timeout.</summary>
    public static Conditions Lossy { get; } = new()
    {
        Clients = 3,
        DelayMicros = 100,
        DelaySpreadMicros = 5_000,
        LossPerMille = 100,
        DuplicationPerMille = 50,
        ClockSkewMillis = 1_000,
        Timing = new Timing(TimeoutMicros: 15_000, MaxDelayMicros: 0, MaxSkewMicros: 0),
    };

    public ProtocolSimulation Simulation { get; }

    public SimRandom Random { get; }

    public bool IsLinearizable =>
        new LinearizabilityChecker(new KeyValueModel()).FirstViolation(Simulation.History.Entries) is null;

    public static IEnumerable<int> Seeds(int count) => Enumerable.Range(1, count);

    public static byte[] Append(string text) => [(byte)'a', 1, (byte)'k', .. Encoding.ASCII.GetBytes(text)];

    public static string Text(ReadOnlySpan<byte> bytes) => Encoding.ASCII.GetString(bytes);

    /// <summary>The appends that a replica has executed.</summary>
    public string Executed(int replica)
    {
        byte[] result = new byte[Limits.MaxResultBytes];
        return Text(result.AsSpan(1.._services[replica].Execute(default, [(byte)'g', 1, (byte)'k'], result)));
    }

    /// <summary>Whether each replica has executed a prefix of one sequence.</summary>
    public bool AreConsistent(IEnumerable<int> replicas)
    {
        string[] executed = [.. replicas.Select(Executed).OrderBy(text => text.Length)];
        return executed.All(text => executed[^1].StartsWith(text, StringComparison.Ordinal));
    }

    /// <summary>Each client invokes its operations in turn, with pauses. An empty operation is read-only.</summary>
    /// <param name="operation">Makes one from a unique text; by default an append.</param>
    /// <returns>Whether all completed.</returns>
    public bool RunClients(int operations, Func<string, byte[]>? operation = null, long withinMicros = PatienceMicros)
    {
        int busy = _clients;
        void Next(int client, int done)
        {
            if (done == operations)
            {
                busy--;
                return;
            }
            byte[] bytes = (operation ?? Append)($"<{client}.{done}>");
            Simulation.Events.After(Random.Below(3_000),
                () => Simulation.Invoke(client, bytes, readOnly: bytes.Length == 0, () => Next(client, done + 1)));
        }
        for (int client = 0; client < _clients; client++)
        {
            Next(client, 0);
        }
        return Simulation.RunUntil(() => busy == 0, withinMicros);
    }

    /// <summary>Runs until the operation has its result.</summary>
    public byte[] Await(HistoryEntry entry)
    {
        Assert.True(Simulation.RunUntil(() => entry.Result is not null, PatienceMicros), "no result");
        return entry.Result!;
    }

    public void CrashWithin(long micros, int replica) =>
        Simulation.Events.After(Random.Below(micros), Simulation.Nodes[replica].Crash);

    /// <summary>Cuts one replica after the other off for a while; it then returns with outdated beliefs.</summary>
    public void CutOffInTurns(int outages, long withinMicros)
    {
        for (int i = 0; i < outages; i++)
        {
            (int replica, long start) = (i % _protocol.Replicas, withinMicros * i / outages);
            Simulation.Events.After(start, () => Simulation.Network.CutOff(replica));
            Simulation.Events.After(start + Random.Below(2 * withinMicros / outages),
                () => Simulation.Network.Reconnect(replica));
        }
    }

    /// <summary>Passes a node's messages through a function of receiver, message and the means to send one.</summary>
    public void Intercept(int address, Codec codec, Action<int, object, Action<object>> intercept) =>
        Simulation.Network.SetStrategy(address, new Interceptor(codec, intercept));

    /// <summary>The network loses the messages for which a function of sender, receiver and message holds.</summary>
    public void Lose(Codec codec, Func<int, int, object, bool> isLost)
    {
        foreach (int from in Enumerable.Range(0, Simulation.Network.Nodes))
        {
            Intercept(from, codec, (to, message, send) =>
            {
                if (!isLost(from, to, message))
                {
                    send(message);
                }
            });
        }
    }

    public void Dispose() => Simulation.Dispose();

    private sealed class Interceptor(Codec codec, Action<int, object, Action<object>> intercept) : ISendStrategy
    {
        public void Send(int to, byte[] message, Action<byte[]> send)
        {
            (int from, object decoded) = codec.Decode(message)!.Value;
            intercept(to, decoded, changed => send(codec.Encode(from, changed)));
        }
    }
}
