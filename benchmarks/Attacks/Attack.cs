using BfsCore;
using BfsSim.Attacks;

namespace BfsBench;

/// <summary>A faulty client or replica in the benchmark's own cluster.</summary>
/// <param name="Name">Its name in figures and arguments.</param>
/// <param name="What">A human-readable description.</param>
internal sealed record Attack(string Name, string What)
{
    /// <summary>The replica that attacks; null when clients do.</summary>
    public int? Replica { get; init; }

    /// <summary>The figure with the ratio.</summary>
    public string Figure => $"attack-{Name}";

    public static IReadOnlyList<Attack> All { get; } =
    [
        new("large-to-primary", "a client that sends large requests to the primary alone"),
        new("partial-macs", "a client whose requests only the primary can authenticate"),
        new("new-sessions", "one that also changes its keys after each such request"),
        new("late-holder", "a client that takes note of others' changes late"),
        new("forgeries", "a client that floods replicas with requests in others' names"),
        new(LyingReplica.Slow, "a primary that delays all it may") { Replica = 0 },
        new(LyingReplica.Mute, "a mute replica") { Replica = 3 },
        new(LyingReplica.Greedy, "a replica that asks for everything as often as it can") { Replica = 3 },
    ];

    /// <summary>The attack of a client by its name.</summary>
    public static ClientAttack OfClient(string name, ClientSession session, ClusterConfig config,
        Action<int, byte[]> send)
    {
        var operations = new AttackOperations(SharedService.Write(SharedService.Parts - 1),
            [.. Enumerable.Range(0, AttackBenchmark.Contended).Select(SharedService.Read)]);
        var site = new AttackSite(session, config, operations, send);
        return name switch
        {
            "large-to-primary" => new LargeToPrimary(site),
            "partial-macs" => new BadMacs(site),
            "new-sessions" => new BadMacs(site) { HopsSessions = true },
            "late-holder" => new LateHolder(site),
            "forgeries" => new Forgeries(site),
            _ => throw new BenchException($"there is no attack of clients called {name}") { ExitCode = 2 },
        };
    }
}
