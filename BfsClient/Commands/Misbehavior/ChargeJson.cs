using System.Text.Json.Serialization;

namespace BfsClient.Commands.Misbehavior;

/// <summary>A charge in the output of "bfs status --json".</summary>
internal sealed record ChargeJson(int Replica, string Kind, bool Confirmed, string State, long Count,
    DateTimeOffset First, DateTimeOffset Last, DateTimeOffset Ends, WitnessJson[] Witnesses, string Text,
    string? Remedy);

internal sealed record WitnessJson(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] int? Replica,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] int? Client,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? MountPoint);
