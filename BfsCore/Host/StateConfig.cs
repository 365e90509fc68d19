using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Platform;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// Keeps a copy of the cluster file beside a replica's state, and finds the fields in which the file contradicts it.
/// Without a copy (a blank replica, a state of an earlier release) the file is compared with what f+1 other replicas
/// run with. They also outrank the copy, which may be of a wrong file that nobody was up to contradict.
/// </summary>
internal sealed class StateConfig(ClusterDirectory directory, ReplicaId id)
{
    private const int MaxFileBytes = 4 << 20;
    private const int MaxFieldsNamed = 3;

    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>The name makes it one of the <see cref="StateFiles"/>, which are set aside together.</summary>
    private readonly string _path = Path.Combine(directory.Replica(id), "state.cluster.json");

    /// <summary>Changes nothing.</summary>
    /// <exception cref="ReplicaStartException">The replica must not start with this configuration.</exception>
    public void Require(ClusterConfig config)
    {
        if (FirstProblemAsync(config).GetAwaiter().GetResult() is { } problem)
        {
            throw new ReplicaStartException(problem);
        }
    }

    /// <summary>Why the replica must not start with this configuration, or null.</summary>
    public async Task<string?> FirstProblemAsync(ClusterConfig config)
    {
        var files = new StateFiles(directory.Replica(id));
        if ((files.HasImage ? ReadCopy(config) : null) is not { } copy)
        {
            Task<int[]> refusing = FindRefusingAsync(config);
            return ContradictionOfOthers(config, await AskAsync(config).ConfigureAwait(false),
                await refusing.ConfigureAwait(false)) ?? files.FirstMismatch(config);
        }
        if (ContradictionOfCopy(config, copy) is { } problem
            // Even where nobody lies, one other replica may be a blank one with the same mistake.
            && Confirmations(config, await AskAsync(config).ConfigureAwait(false)) <= config.F)
        {
            return problem;
        }
        return files.FirstMismatch(config) ?? UnusableEdit(config, copy);
    }

    /// <summary>Call when the state has been opened. A full disk must not prevent the start.</summary>
    public void Record(ClusterConfig config, ILogger logger)
    {
        try
        {
            byte[] file = ClusterFile.Serialize(config.Founding);
            if (!file.AsSpan().SequenceEqual(ReadBytes()))
            {
                DurableFile.Replace(_path, file);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("cannot write {Path}; the next start tries again: {Message}", _path, e.Message);
        }
    }

    /// <returns>Nothing if it cannot be read.</returns>
    private byte[] ReadBytes() => SmallFile.ReadOptional(_path, MaxFileBytes) ?? [];

    /// <returns>Null if it is missing or damaged.</returns>
    private ClusterConfig? ReadCopy(ClusterConfig config)
    {
        byte[] copy = ReadBytes();
        return copy.AsSpan().SequenceEqual(ClusterFile.Serialize(config.Founding))
            ? config.Founding : ClusterFile.TryParse(copy);
    }

    private string? ContradictionOfCopy(ClusterConfig config, ClusterConfig copy)
    {
        if (ReferenceEquals(copy, config.Founding))
        {
            return null;
        }
        (var now, var then) = (ClusterFields.Fixed(config), ClusterFields.Fixed(copy));
        // A cluster of an earlier release gets its first administrator by an edit.
        string[] fields = [.. Differing(now, then)
            .Where(path => copy.HasAdministrators || !ClusterFields.IsOfAdministrators(path))];
        return fields.Length == 0 ? null : $"{directory.ClusterFile} contradicts the state of replica {id.Value}: "
            + Describe(fields, path => $"{path} is {ValueOf(now, path)}, but the state was made with "
                + $"{ValueOf(then, path)} ({ClusterFields.WhyFixed(path)})")
            + $". Undo the edit; {_path} is the file that the replica last started with";
    }

    /// <summary>Edits of fields that are not fixed, but would have no effect or lose logged batches.</summary>
    public string? UnusableEdit(ClusterConfig config, ClusterConfig copy)
    {
        if (config.MaxBatchRequests < copy.MaxBatchRequests && config.Mode != ClusterMode.NoRep)
        {
            return $"{directory.ClusterFile}: maxBatchRequests is {config.MaxBatchRequests}, but the vote log of "
                + $"replica {id.Value} may have batches of {copy.MaxBatchRequests}; it can only be raised";
        }
        foreach (TunableSetting setting in TunableSettings.All)
        {
            (string edited, string agreed) = (setting.TextIn(config.Founding), setting.TextIn(config));
            if (edited != agreed && edited != setting.TextIn(copy))
            {
                return $"{directory.ClusterFile}: {setting.Name} was edited to {edited}, but the replicas have agreed "
                    + $"on {agreed}, which overrides the file. Put {setting.TextIn(copy)} back, start the replica, "
                    + $"and run: bfs cluster set {setting.Name} {edited}";
            }
        }
        return null;
    }

    /// <summary>The other replicas' fixed fields.</summary>
    private async Task<(int Id, IReadOnlyDictionary<string, string> Fields)[]> AskAsync(ClusterConfig config)
    {
        SettingsReport?[] reports = await Questions.Settings.AskAllAsync(config, AnswerTimeout).ConfigureAwait(false);
        return [.. reports.Index().Where(r => r.Index != id.Value && r.Item is not null)
            .Select(r => (r.Index, r.Item!.Fixed))];
    }

    /// <summary>The other replicas that do not tell their fields, because their files have other keys.</summary>
    private async Task<int[]> FindRefusingAsync(ClusterConfig config)
    {
        bool[] refuses = await Task.WhenAll(config.Replicas.Select(replica =>
            Call.IsRefusedAsync(config, replica, AnswerTimeout))).ConfigureAwait(false);
        // If this replica's own address refuses too, another cluster has these ports.
        return refuses[id.Value] ? [] : [.. Enumerable.Range(0, config.N).Where(i => refuses[i])];
    }

    private static int Confirmations(ClusterConfig config,
        (int Id, IReadOnlyDictionary<string, string> Fields)[] others) =>
        others.Count(other => !Differing(ClusterFields.Report(config).Fixed, other.Fields).Any());

    private string? ContradictionOfOthers(ClusterConfig config,
        (int Id, IReadOnlyDictionary<string, string> Fields)[] others, int[] refusing)
    {
        if (Confirmations(config, others) >= config.WeakQuorum)
        {
            return null;
        }
        if (refusing.Length >= config.WeakQuorum)
        {
            return $"{directory.ClusterFile} differs from that of replicas {string.Join(", ", refusing)}: it has other "
                + "keys of replicas or administrators. Copy cluster.json from one of their machines";
        }
        IReadOnlyDictionary<string, string> own = ClusterFields.Report(config).Fixed;
        foreach ((_, IReadOnlyDictionary<string, string> theirs) in others)
        {
            int[] agreeing = [.. others.Where(other => !Differing(theirs, other.Fields).Any()).Select(o => o.Id)];
            if (agreeing.Length >= config.WeakQuorum)
            {
                return $"{directory.ClusterFile} differs from that of replicas {string.Join(", ", agreeing)}: "
                    + Describe([.. Differing(own, theirs)],
                        name => $"{name} is {ValueOf(own, name)} here and {ValueOf(theirs, name)} there")
                    + ". Copy cluster.json from one of their machines";
            }
        }
        return null;
    }

    private static IEnumerable<string> Differing(IReadOnlyDictionary<string, string> first,
        IReadOnlyDictionary<string, string> second) =>
        first.Keys.Union(second.Keys).Where(name => ValueOf(first, name) != ValueOf(second, name));

    private static string ValueOf(IReadOnlyDictionary<string, string> fields, string name) =>
        fields.GetValueOrDefault(name, ClusterFields.Absent);

    private static string Describe(string[] fields, Func<string, string> describe) =>
        string.Join("; ", fields.Take(MaxFieldsNamed).Select(describe))
        + (fields.Length > MaxFieldsNamed ? $"; and {fields.Length - MaxFieldsNamed} more" : "");
}
