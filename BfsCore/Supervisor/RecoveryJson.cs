using System.Text.Json;
using System.Text.Json.Serialization;
using BfsCore.Host;

namespace BfsCore.Supervisor;

/// <summary>Single-line JSON for recovery records and the monitor's messages.</summary>
internal static partial class RecoveryJson
{
    public static JsonSerializerOptions Options => Known.Default.Options;

    public static string Write<T>(T value) where T : class => JsonSerializer.Serialize(value, Options.GetTypeInfo<T>());

    /// <summary>Accepts any text; null if it is not such a value.</summary>
    public static T? TryParse<T>(string text) where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(text, Options.GetTypeInfo<T>());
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
