using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace BfsCore.Hosting;

/// <summary>What "--from" asks of the replica's program, which knows the drive's format.</summary>
/// <param name="Cluster">The new cluster's directory.</param>
/// <param name="Directories">Those of the earlier cluster's replicas, or only their chunk stores or members.</param>
/// <param name="Own">The new replicas that get the state here. The others fetch it.</param>
/// <param name="Places">For clients.</param>
/// <param name="Data">Null keeps the layout, like the size.</param>
/// <param name="AcceptsLoss">Chunks with too few fragments stay lost, and so do changes after the chosen state.</param>
internal sealed record SuccessionOrder(string Cluster, IReadOnlyList<string> Directories, string Scratch, int Replicas,
    FaultModel Tolerates, IReadOnlyList<int> Own, int Places, DataLayout? Data, long? SizeBytes, bool AcceptsLoss)
{
    /// <summary>The first argument of that program.</summary>
    public const string Verb = "succeed";

    public static SuccessionOrder Parse(string text) =>
        JsonSerializer.Deserialize(text, SuccessionJson.Default.SuccessionOrder)!;

    public string Serialize() => JsonSerializer.Serialize(this, SuccessionJson.Default.SuccessionOrder);
}

/// <summary>What the new cluster's file must say, and what its founder must know.</summary>
/// <param name="Clients">The earlier cluster's lasting members; null if its cluster file was not found.</param>
/// <param name="Remarks">A sentence each.</param>
internal sealed record SuccessionResult(Origin Origin, long SizeBytes, DataLayout Data,
    IReadOnlyList<ClientInfo>? Clients, IReadOnlyList<string> Remarks)
{
    public static SuccessionResult Parse(string text)
    {
        JsonNode json = JsonNode.Parse(text)!;
        Digest DigestIn(string name) => Digest.Read(Convert.FromHexString((string)json[name]!));
        return new SuccessionResult(new Origin(DigestIn("cluster"), DigestIn("root"), (long)json["layoutBytes"]!),
            (long)json["sizeBytes"]!, (DataLayout)(int)json["data"]!,
            json["clients"]?.AsArray().Select(client => ReadClient(client!)).ToArray(),
            [.. json["remarks"]!.AsArray().Select(remark => (string)remark!)]);
    }

    public string Serialize() => new JsonObject
    {
        ["cluster"] = Origin.Cluster.ToString(),
        ["root"] = Origin.Root.ToString(),
        ["layoutBytes"] = Origin.LayoutBytes,
        ["sizeBytes"] = SizeBytes,
        ["data"] = (int)Data,
        ["clients"] = Clients is null ? null : new JsonArray([.. Clients.Select(WriteClient)]),
        ["remarks"] = new JsonArray([.. Remarks.Select(remark => JsonValue.Create(remark))]),
    }.ToJsonString();

    private static JsonObject WriteClient(ClientInfo client) => new()
    {
        ["name"] = client.Name,
        ["key"] = Convert.ToBase64String(client.PublicKey.Span),
        ["rootSquash"] = client.RootSquash,
        ["uids"] = new JsonArray([.. client.AllowedUids.Select(id => JsonValue.Create(id))]),
        ["gids"] = new JsonArray([.. client.AllowedGids.Select(id => JsonValue.Create(id))]),
        ["subdir"] = client.Subdirectory,
    };

    private static ClientInfo ReadClient(JsonNode json) => new(default, (string)json["name"]!,
        Convert.FromBase64String((string)json["key"]!), (bool)json["rootSquash"]!, ReadIds(json["uids"]!))
    {
        AllowedGids = ReadIds(json["gids"]!),
        Subdirectory = (string)json["subdir"]!,
    };

    private static uint[] ReadIds(JsonNode list) => [.. list.AsArray().Select(id => (uint)id!)];
}

[JsonSerializable(typeof(SuccessionOrder))]
internal sealed partial class SuccessionJson : JsonSerializerContext;
