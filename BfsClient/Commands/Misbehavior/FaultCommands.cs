using System.CommandLine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Misbehavior;

/// <summary>bfs fault cut, lie and heal: partitions without a firewall, and lying replicas, for tests.</summary>
internal static class FaultCommands
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    public static Command Create() => new("fault",
        "For tests: cut links between replicas, or make one lie. Works only with replicas that were started with "
        + "BFS_TEST_FAULTS=1 in their environment.")
    {
        Cut(), Lie(), Heal(),
    };

    private static Command Cut()
    {
        Argument<string> id = new("ID") { Description = "The replica to cut off" };
        Argument<string[]> others = new("OTHER")
        {
            Description = "The replicas to cut it off from; its links to all others are restored",
            Arity = ArgumentArity.OneOrMore
        };
        Option<bool> incoming = new("--incoming") { Description = "Only what it receives from them" };
        Option<bool> outgoing = new("--outgoing") { Description = "Only what it sends to them" };
        var command = new Command("cut",
            "Cut a replica off from others until it is healed or restarted. Clients still reach it.")
        {
            id, others, incoming, outgoing, Cli.ClusterOption(),
        }.WithExamples("""
            bfs fault cut 0 2 3
            bfs fault cut 0 1 2 3 --outgoing
            """);
        command.SetAction(parsed =>
        {
            (_, ClusterConfig config, ReplicaId replica) = Cli.Replica(parsed);
            ulong mask = 0;
            foreach (string other in parsed.GetValue(others)!)
            {
                mask |= 1UL << Cli.Replica(config, other).Value;
            }
            if ((mask >> replica.Value & 1) != 0)
            {
                throw UsageError.Of($"replica {replica.Value} cannot be cut off from itself");
            }
            bool both = parsed.GetValue(incoming) == parsed.GetValue(outgoing);
            return Report(Send(config, replica, both || parsed.GetValue(incoming) ? mask : 0, both
                || parsed.GetValue(outgoing) ? mask : 0));
        });
        return command;
    }

    private static Command Lie()
    {
        Argument<string> id = new("ID") { Description = "The replica that is to lie" };
        Argument<string[]> kinds = new("KIND")
        {
            Description = $"How it lies: {string.Join(", ", LieNames)} (default: replies, votes and fragments)",
            Arity = ArgumentArity.ZeroOrMore
        };
        var command = new Command("lie",
            "Make a replica lie until it is healed or restarted. bfs status then names it.")
        {
            id, kinds, Cli.ClusterOption(),
        }.WithExamples("""
            bfs fault lie 2
            bfs fault lie 2 pages checkpoints forgeries
            """);
        command.SetAction(parsed =>
        {
            Lies lies = ParseLies(parsed.GetValue(kinds)!);
            ClusterConfig config = ClusterFile.Read(Cli.Directory(parsed).ClusterFile);
            ReplicaInfo replica = config.Replicas[Cli.Replica(config, parsed.GetValue(id)!).Value];
            return Report(Questions.Lie.AskAsync(config, replica, Timeout, lies).GetAwaiter().GetResult()
                ? null : ExplainSilence(config, replica));
        });
        return command;
    }

    private static IEnumerable<string> LieNames =>
        Enum.GetValues<Lies>().Where(lie => lie != Lies.None).Select(lie => lie.ToString().ToLowerInvariant());

    private static Lies ParseLies(string[] words)
    {
        Lies lies = Lies.None;
        foreach (string word in words.SelectMany(w => w.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries)))
        {
            lies |= LieNames.Contains(word, StringComparer.OrdinalIgnoreCase) ? Enum.Parse<Lies>(word, ignoreCase: true)
                : throw UsageError.Of($"'{word}' is no kind of lie: use {string.Join(", ", LieNames)}");
        }
        return lies == Lies.None ? Lies.Replies | Lies.Votes | Lies.Fragments : lies;
    }

    private static Command Heal()
    {
        Argument<string[]> ids = new("ID")
        {
            Description = "The replicas to heal (default: all)",
            Arity = ArgumentArity.ZeroOrMore
        };
        var command = new Command("heal", "Restore the links between replicas, and end their lies.")
        {
            ids, Cli.ClusterOption(),
        }.WithExamples("""
            bfs fault heal
            """);
        command.SetAction(parsed =>
        {
            ClusterConfig config = ClusterFile.Read(Cli.Directory(parsed).ClusterFile);
            string[] named = parsed.GetValue(ids)!;
            ReplicaId[] replicas = named.Length == 0
                ? [.. config.Replicas.Select(r => r.Id)] : [.. named.Select(n => Cli.Replica(config, n))];
            // An unreplicated server cannot lie, and does not answer this.
            Task honest = Task.WhenAll(replicas.Select(r =>
                Questions.Lie.AskAsync(config, config.Replicas[r.Value], Timeout, Lies.None)));
            string?[] problems = [.. replicas.Select(r => Send(config, r, 0, 0))];
            honest.GetAwaiter().GetResult();
            return Report(problems);
        });
        return command;
    }

    private static int Report(params string?[] problems) => problems.All(p => p is null)
        ? 0
        : throw new CommandException(string.Join('\n', problems.Where(p => p is not null)));

    /// <summary>An error message, or null.</summary>
    private static string? Send(ClusterConfig config, ReplicaId id, ulong from, ulong to)
    {
        ReplicaInfo replica = config.Replicas[id.Value];
        return Questions.Cut.AskAsync(config, replica, Timeout, new LinkCut(from, to)).GetAwaiter().GetResult()
            ? null : ExplainSilence(config, replica);
    }

    private static string ExplainSilence(ClusterConfig config, ReplicaInfo replica) =>
        MonitorClient.AskAsync(config, replica, Timeout).GetAwaiter().GetResult() is null
            ? $"{replica.Id} cannot be reached"
            : $"{replica.Id} takes no faults: it was not started with BFS_TEST_FAULTS=1 in its environment";
}
