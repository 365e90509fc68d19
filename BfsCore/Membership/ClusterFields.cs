using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;

namespace BfsCore.Membership;

/// <summary>How a field of the cluster file may change once replicas have a state.</summary>
internal enum FieldKind
{
    /// <summary>Execution or the cluster's identity depends on it.</summary>
    Fixed,

    /// <summary>By an edit of every machine's file while all replicas are stopped.</summary>
    Offline,

    /// <summary>By an agreed change (<see cref="TunableSettings"/>), or offline until one has set it.</summary>
    Tunable,
}

/// <summary>The fields of a cluster file as text, for comparison. A field that is not listed here is fixed.</summary>
internal static class ClusterFields
{
    /// <summary>The value of a field that a file does not have.</summary>
    public const string Absent = "none";

    /// <summary>It is tunable, but the file's value is fixed too: the log is replayed with it.</summary>
    public const string Data = "data";

    private static readonly string[] s_offline =
    [
        "inlineThresholdBytes", "maxBatchRequests", "maxBatchInlineBytes", "readOnlyOptimization", "preferredQuorums",
        "tentativeExecution", "piggybackCommits", "durability", "syncVotes", "datagramBytes", "multicastGroup",
        "encryption",
    ];

    private static readonly string[] s_ofAdministrators = ["administrator", "administrators", "signatures"];

    public static FieldKind KindOf(string name)
    {
        if (TunableSettings.Find(name) is not null)
        {
            return FieldKind.Tunable;
        }
        return s_offline.Contains(name) ? FieldKind.Offline : FieldKind.Fixed;
    }

    /// <summary>Whether the file's value must not change. Pages count as no field, as in earlier releases.</summary>
    public static bool IsFixed(string name, ClusterConfig config) =>
        name == Data ? config.Founding.Data != DataLayout.Pages : KindOf(name) == FieldKind.Fixed;

    public static bool IsOfAdministrators(string path) => s_ofAdministrators.Contains(NameOf(path));

    /// <summary>Why a fixed field is fixed, and what to do instead.</summary>
    /// <param name="path">A field's name, or a path as in <see cref="Fixed"/>.</param>
    public static string WhyFixed(string path) => NameOf(path) switch
    {
        "mode" => "a state cannot be used in another mode",
        "tolerates" => "the votes so far were counted by its rules; found a new cluster on this drive, with --from",
        "firstVersion" => "the first batches were executed in it; the replicas raise the version by themselves",
        "serviceStateBytes" => "the size of a state cannot change by an edit; a drive grows with bfs cluster resize",
        "slotsPerClient" or "spareClients" => "it determines the layout of the state",
        "ownerUid" or "ownerGid" or "sharedRoot" => "it is part of the initial state; use chown and chmod on the drive",
        "checkpointPeriod" or "logSize" => "the vote log and the recovery points in the state depend on it",
        Data => "the logged writes were executed with it; use bfs cluster set data",
        "replicas" => "the replicas' keys identify the cluster; use bfs replica replace, or bfs replica move",
        "clients" => "operations execute with their client's rights; use bfs client revoke and bfs client add",
        _ when IsOfAdministrators(path) => "the changes in the state are verified with it; use bfs administrator",
        _ => "the state depends on it",
    };

    /// <summary>Each top-level field of the file, in its order. Keys and lists are abbreviated to a digest.</summary>
    public static OrderedDictionary<string, string> Summary(ClusterConfig config) =>
        new(Read(config).Select(field => KeyValuePair.Create(field.Key, field.Value switch
        {
            JsonArray list => $"{list.Count} with digest {Abbreviate(list)}",
            { } key when field.Key == "administrator" => $"a key with digest {Abbreviate(key)}",
            var value => Text(value),
        })));

    /// <summary>What a replica with this configuration reports.</summary>
    public static SettingsReport Report(ClusterConfig config) => new(
        new OrderedDictionary<string, string>(Summary(config).Where(entry => IsFixed(entry.Key, config))),
        TunableSettings.All.ToDictionary(setting => setting.Name, setting => setting.TextIn(config)));

    /// <summary>The fixed fields, down to paths such as "clients[1024].rootSquash".</summary>
    public static OrderedDictionary<string, string> Fixed(ClusterConfig config)
    {
        var fields = new OrderedDictionary<string, string>();
        foreach ((string name, JsonNode? value) in Read(config).Where(field => IsFixed(field.Key, config)))
        {
            if (value is not JsonArray list)
            {
                fields.Add(name, Text(value));
                continue;
            }
            fields.Add(name, $"a list of {list.Count}");
            foreach ((int index, JsonObject entry) in list.OfType<JsonObject>().Index())
            {
                foreach ((string part, JsonNode? text) in entry.Where(part => part.Key != "id"))
                {
                    fields.Add($"{name}[{entry["id"] ?? index}].{part}", Text(text));
                }
            }
        }
        return fields;
    }

    /// <summary>The founding file without addresses, names and clients' keys: no state depends on them.</summary>
    private static JsonObject Read(ClusterConfig config)
    {
        JsonObject file = JsonNode.Parse(ClusterFile.Serialize(config.Founding))!.AsObject();
        // A file without an administrator omits it.
        file["spareClients"] = config.Founding.Clients.Count - file["clients"]!.AsArray().Count;
        // The file omits some settings at their defaults.
        foreach (TunableSetting setting in TunableSettings.All)
        {
            file[setting.Name] = setting.TextIn(config.Founding);
        }
        foreach (JsonNode? member in file["replicas"]!.AsArray().Concat(file["clients"]!.AsArray()))
        {
            Array.ForEach(["host", "port", "name"], part => member!.AsObject().Remove(part));
        }
        foreach (JsonNode? client in file["clients"]!.AsArray())
        {
            client!.AsObject().Remove("publicKey");
        }
        return file;
    }

    private static string NameOf(string path) => path.Split('[')[0];

    private static string Text(JsonNode? value) =>
        value is JsonArray list ? list.ToJsonString() : value?.ToString() ?? Absent;

    private static string Abbreviate(JsonNode value) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(value.ToJsonString())).AsSpan(0, 6));
}
