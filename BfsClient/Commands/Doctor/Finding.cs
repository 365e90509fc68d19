using System.Text.Json.Serialization;

namespace BfsClient.Commands.Doctor;

/// <summary>A check's result; the numbers are those of "bfs status --check".</summary>
[JsonConverter(typeof(JsonStringEnumConverter<Condition>))]
internal enum Condition
{
    [JsonStringEnumMemberName("well")]
    Well,

    /// <summary>It works, though not as it should.</summary>
    [JsonStringEnumMemberName("attention")]
    Attention,

    /// <summary>It does not work.</summary>
    [JsonStringEnumMemberName("broken")]
    Broken,
}

/// <summary>A check, its result, and advice unless it passed.</summary>
internal sealed record Finding(string Check, Condition Condition, string Found, string? ToDo = null)
{
    public static Finding Well(string check, string found) => new(check, Condition.Well, found);

    public static Finding Attention(string check, string found, string toDo) =>
        new(check, Condition.Attention, found, toDo);

    public static Finding Broken(string check, string found, string toDo) =>
        new(check, Condition.Broken, found, toDo);
}

/// <summary>All findings, and the worst of their conditions.</summary>
internal sealed record Report(int Health, IReadOnlyList<Finding> Checks)
{
    public static Report Of(IReadOnlyList<Finding> checks) =>
        new(checks.Count == 0 ? 0 : checks.Max(finding => (int)finding.Condition), checks);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(Report))]
internal sealed partial class ReportJson : JsonSerializerContext;
