using System.Text.Json;
using System.Text.Json.Serialization;
using BfsCore.Hosting.Net;
using BfsCore.Net.Channels;

namespace BfsCore.Net.Calls;

/// <summary>The number of a question on the wire: never change or reuse one.</summary>
internal enum Topic
{
    Status = 1,
    Build = 2,
    Clock = 3,
    Links = 4,
    Health = 5,
    Figures = 6,
    Latencies = 7,
    Testimony = 8,
    Settings = 9,
    KeyCounter = 10,
    Cut = 11,
    Lie = 12,

    // The rest are the questions of the drive's SessionQuery.
    Sessions = 13,
    MemberSessions = 14,
    Snapshots = 15,
    Beacon = 16,
}

/// <summary>The links that a replica is to cut, as in <see cref="UdpTransport.CutLinks"/>.</summary>
internal readonly record struct LinkCut(ulong From, ulong To);

/// <summary>What a machine with cluster.json can ask a replica.</summary>
internal static class Questions
{
    public static Question<NoArguments, MonitorAnswer?> Status { get; } =
        new(Topic.Status, Json, (status, _) => status!.Value.Bounded());

    public static Question<NoArguments, BuildReport?> Build { get; } =
        new(Topic.Build, Json, (build, _) => build!.Value.Printable());

    public static Question<NoArguments, ClockReading?> Clock { get; } = new(Topic.Clock, Json, AsItIs);

    /// <summary>The statistics of its link to each replica.</summary>
    public static Question<NoArguments, LinkReport[]> Links { get; } =
        new(Topic.Links, Json, (links, config) => links.Length == config.N ? links : null);

    public static Question<HealthQuery, HealthReport> Health { get; } =
        new(Topic.Health, Json, (health, config) => health.Peers?.Count == config.N ? health : null);

    public static Question<NoArguments, ReplicaFigures> Figures { get; } =
        new(Topic.Figures, Json, (figures, _) => figures.Values is null ? null : figures);

    public static Question<NoArguments, LatencyReport> Latencies { get; } =
        new(Topic.Latencies, Json, (latencies, _) => latencies.Bounded());

    public static Question<NoArguments, PackedTestimony> Testimony { get; } =
        new(Topic.Testimony, Json, (testimony, config) => testimony.Fits(config.N) ? testimony : null);

    public static Question<NoArguments, SettingsReport> Settings { get; } =
        new(Topic.Settings, Json, (settings, _) => settings.IsPrintable() ? settings : null);

    public static Question<CounterQuery, SignedCounter> KeyCounter { get; } = new(Topic.KeyCounter, Json, AsItIs);

    /// <summary>Only a replica that was started for tests obeys and answers this, and the next.</summary>
    public static Question<LinkCut, bool> Cut { get; } = new(Topic.Cut, Json, AsItIs);

    public static Question<Lies, bool> Lie { get; } = new(Topic.Lie, Json, AsItIs);

    private static QuestionJson Json => QuestionJson.Default;

    private static T AsItIs<T>(T answer, ClusterConfig config) => answer;
}

[JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
    IgnoreReadOnlyProperties = true, Converters = [typeof(DigestJson)])]
[JsonSerializable(typeof(NoArguments))]
[JsonSerializable(typeof(MonitorAnswer?))]
[JsonSerializable(typeof(BuildReport?))]
[JsonSerializable(typeof(ClockReading?))]
[JsonSerializable(typeof(LinkReport[]))]
[JsonSerializable(typeof(HealthQuery))]
[JsonSerializable(typeof(HealthReport))]
[JsonSerializable(typeof(ReplicaFigures))]
[JsonSerializable(typeof(LatencyReport))]
[JsonSerializable(typeof(PackedTestimony))]
[JsonSerializable(typeof(SettingsReport))]
[JsonSerializable(typeof(CounterQuery))]
[JsonSerializable(typeof(SignedCounter))]
[JsonSerializable(typeof(LinkCut))]
[JsonSerializable(typeof(Lies))]
internal sealed partial class QuestionJson : JsonSerializerContext;

/// <summary>A digest in base64.</summary>
internal sealed class DigestJson : JsonConverter<Digest>
{
    public override Digest Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.GetBytesFromBase64() is { Length: Digest.SizeBytes } bytes
            ? Digest.Read(bytes) : throw new JsonException();

    public override void Write(Utf8JsonWriter writer, Digest value, JsonSerializerOptions options)
    {
        Span<byte> bytes = stackalloc byte[Digest.SizeBytes];
        value.Write(bytes);
        writer.WriteBase64StringValue(bytes);
    }
}
