using System.CommandLine;
using System.Text.RegularExpressions;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsDrive.Chunks.Fragments;

namespace BfsClient.Commands.Joining;

/// <summary>--from and its companions, with which a command founds a cluster on an earlier one's drive.</summary>
[SupportedOSPlatform("linux")]
internal sealed partial class FromOptions(PlanOptions planOptions) : IOptionGroup
{
    /// <summary>Any of these makes a replica's directory worth reading.</summary>
    private static readonly string[] s_replicaFiles =
        ["state.image", "state.meta", "votes.0", "votes.1", FragmentLayout.DirectoryName];

    private readonly Option<string[]> _from = new("--from")
    {
        Description = "Continue the drive in these directories of stopped replicas, or of their clusters, with its "
            + "snapshots and quotas. Name all that are left: coded data needs 2 of 4, or 3 of 7. Nothing there "
            + "changes, and no key is needed. --size and --data default to the drive's",
        HelpName = "DIR",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<bool> _keepsClients = new("--keep-clients")
    {
        Description = "With --from: its clients stay members, and each follows with \"bfs join cluster.json\"",
    };

    private readonly Option<bool> _force = new("--force")
    {
        Description = "With --from: go ahead although data of large files is missing, or a directory shows that there "
            + "were later changes",
    };

    private readonly Option<string> _scratch = OfflineProgram.ScratchOption();

    /// <summary>Held until the process ends: nobody may replace the state that the cluster file will name.</summary>
    private ProcessLock? _lock;

    public Option[] Options => [_from, _keepsClients, _force, _scratch];

    /// <exception cref="CommandException">A companion is given without it.</exception>
    public bool IsGiven(ParseResult parsed)
    {
        if (parsed.GetValue(_from) is [_, ..])
        {
            return true;
        }
        return Array.Find(Options, option => parsed.GetResult(option) is { Implicit: false }) is { } companion
            ? throw UsageError.Of($"{companion.Name} needs --from with the directories of an earlier cluster") : false;
    }

    /// <summary>Writes the first state of this machine's replicas.</summary>
    /// <returns>The plan of a cluster that begins with that state.</returns>
    public ClusterPlan Continue(ParseResult parsed, ClusterDirectory directory, ClusterPlan plan, ReplicaId[] own)
    {
        string[] sources = OfflineProgram.RequireDistinct([.. parsed.GetValue(_from)!.SelectMany(ReplicasIn)]);
        ClusterFounder.RequireFree(directory);
        string existing = directory.Path;
        while (!Directory.Exists(existing))
        {
            existing = Path.GetDirectoryName(existing)!;
        }
        OfflineProgram.RequireOutside(existing, sources);
        TakeOver(directory);
        var order = new SuccessionOrder(directory.Path, sources,
            OfflineProgram.Scratch(parsed.GetValue(_scratch), sources), plan.Replicas, plan.Tolerates,
            [.. own.Select(id => id.Value)], Math.Min(plan.Clients + plan.SpareClients, ClusterFile.MaxClients),
            planOptions.NamesData(parsed) ? plan.Data : null,
            planOptions.NamesSize(parsed) ? plan.ServiceStateBytes : null, parsed.GetValue(_force));
        try
        {
            return PlanOf(Convert(order), plan, order.Places - plan.Clients, parsed.GetValue(_keepsClients));
        }
        catch (CommandException)
        {
            Array.ForEach(own, id => StagedState.Remove(directory, id));
            throw;
        }
    }

    /// <summary>What is left to do after the founding.</summary>
    public static void SayNext(ClusterDirectory directory, ClusterPlan plan, ReplicaId[] own)
    {
        if (own.Length < plan.Replicas)
        {
            string seeds = Path.Combine(directory.Replica(own[0]), FragmentLayout.SeedsName);
            Output.Say("the other replicas fetch the drive from this machine. Keep the old directories until \"bfs "
                + "status --wait 600\" succeeds" + (plan.Data == DataLayout.Coded ? $"; then remove {seeds}" : ""));
        }
        if (plan.KeptClients.Count > 0)
        {
            Output.Say($"these clients are kept: {UserText.Of(string.Join(", ", plan.KeptClients.Select(c => c.Name)))}"
                + $". Take {directory.ClusterFile} to each, and run there: bfs join cluster.json");
        }
    }

    private static string[] ReplicasIn(string named)
    {
        var cluster = new ClusterDirectory(named.Length > 0 ? HomePath.Expand(named)
            : throw UsageError.Of("--from needs a directory, not an empty name"));
        if (!Directory.Exists(cluster.Path))
        {
            throw UsageError.Of($"there is no directory {cluster.Path}; --from names replicas' directories");
        }
        string[] inside = [.. Enumerable.Range(0, Limits.MaxReplicas).Select(id => cluster.Replica(new ReplicaId(id)))
            .Where(path => Array.Exists(s_replicaFiles, name => Path.Exists(Path.Combine(path, name))))];
        return inside.Length > 0 ? inside : [cluster.Path];
    }

    /// <summary>Excludes other such commands, and removes what a killed one has left.</summary>
    private void TakeOver(ClusterDirectory directory)
    {
        ClusterFounder.MakePrivate(directory.Path);
        string path = Path.Combine(directory.Path, "origin.lock");
        _lock ??= ProcessLock.TryTake(path) ?? throw new CommandException(
            $"process {ProcessLock.HolderOf(path)} is founding a cluster in {directory.Path}: wait for it, or end it");
        // Another one may have finished meanwhile.
        ClusterFounder.RequireFree(directory);
        for (int id = 0; id < Limits.MaxReplicas; id++)
        {
            StagedState.Remove(directory, new ReplicaId(id));
        }
    }

    private static SuccessionResult Convert(SuccessionOrder order)
    {
        (int status, string output) = OfflineProgram.Run([SuccessionOrder.Verb, order.Serialize()], captures: true);
        return status == 0 ? SuccessionResult.Parse(output) : throw new CommandException(
            (status == 1 ? output : $"reading ended with status {status}; if a disk is failing, copy it first")
            + "\nNo cluster was founded, and the old directories are unchanged.");
    }

    private static ClusterPlan PlanOf(SuccessionResult result, ClusterPlan plan, int places, bool keepsClients)
    {
        IReadOnlyList<ClientInfo> kept = !keepsClients ? [] : result.Clients ?? throw new CommandException(
            "--keep-clients needs the old cluster.json and members/ beside a replica's directory: copy them there from "
            + "any client, or leave the option out");
        if (kept.Count > places)
        {
            throw new CommandException($"{kept.Count} clients are to be kept, and {places} places are left for them: "
                + "change --clients, or leave out --keep-clients");
        }
        foreach (string remark in result.Remarks)
        {
            (remark.StartsWith("warning", StringComparison.Ordinal) ? Output.Warn : (Action<string>)Output.Say)(remark);
        }
        return plan with
        {
            Origin = result.Origin,
            ServiceStateBytes = result.SizeBytes,
            Data = result.Data,
            // A default name is made of the client's number, which changes.
            KeptClients = [.. kept.Select((client, i) => DefaultName().IsMatch(client.Name)
                ? client with { Name = $"client-{Limits.FirstClientId + plan.Clients + i}" } : client)],
        };
    }

    [GeneratedRegex(@"^client-[0-9]+\z")]
    private static partial Regex DefaultName();
}
