using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership;

/// <summary>What "--from" asks of the replica's program, which knows the drive's format.</summary>
/// <param name="Cluster">The new cluster's directory.</param>
/// <param name="Directories">
/// The earlier cluster's replica directories. An entry may also be just a chunk store or a members directory.
/// </param>
/// <param name="Own">The new replicas that get the state here. The others fetch it.</param>
/// <param name="Places">The number of places for clients.</param>
/// <param name="Data">Null keeps the earlier layout, as a null <paramref name="SizeBytes"/> keeps the size.</param>
/// <param name="AcceptsLoss">
/// Found the cluster even if chunks with too few fragments, or changes after the chosen state, are lost.
/// </param>
internal sealed record SuccessionOrder(string Cluster, IReadOnlyList<string> Directories, string Scratch, int Replicas,
    FaultModel Tolerates, IReadOnlyList<int> Own, int Places, DataLayout? Data, long? SizeBytes, bool AcceptsLoss)
{
    /// <summary>The first argument of the replica's program, which selects the succession.</summary>
    public const string Verb = "succeed";

    public static SuccessionOrder Parse(string text) =>
        JsonSerializer.Deserialize(text, SuccessionJson.Default.SuccessionOrder)!;

    public string Serialize() => JsonSerializer.Serialize(this, SuccessionJson.Default.SuccessionOrder);
}

/// <summary>What the new cluster's file must say, and what its founder must know.</summary>
/// <param name="Clients">
/// The earlier cluster's clients that may be kept; null if its cluster file was not found.
/// </param>
/// <param name="Remarks">Notes and warnings for the operator, one sentence each.</param>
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
