using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace BfsCore.Hosting.Recovery;

/// <summary>Single-line JSON for recovery records and the monitor's messages.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static partial class RecoveryJson
{
    /// <summary>Callers may pass their own types, which need reflection.</summary>
    private static readonly JsonSerializerOptions s_options = new(Known.Default.Options)
    {
        TypeInfoResolver = JsonTypeInfoResolver.Combine(Known.Default, new DefaultJsonTypeInfoResolver()),
    };

    public static string Write<T>(T value) where T : class => JsonSerializer.Serialize(value, s_options);

    /// <summary>Accepts any text; null if it is not such a value.</summary>
    public static T? TryParse<T>(string text) where T : class
    {
        try
        {
            return JsonSerializer.Deserialize<T>(text, s_options);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or NotSupportedException)
        {
            return null;
        }
    }

    [JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
    [JsonSerializable(typeof(MonitorCommand))]
    [JsonSerializable(typeof(MonitorLine))]
    [JsonSerializable(typeof(ControlLine))]
    [JsonSerializable(typeof(RecoveryRecord))]
    private sealed partial class Known : JsonSerializerContext;
}
