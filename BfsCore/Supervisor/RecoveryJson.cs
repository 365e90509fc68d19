using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace BfsCore.Hosting.Recovery;

/// <summary>JSON of what recoveries leave and monitors say, without line breaks.</summary>
public static partial class RecoveryJson
{
    /// <summary>Programs may give it types of their own, which only reflection knows.</summary>
    private static readonly JsonSerializerOptions s_options = new(Known.Default.Options)
    {
        TypeInfoResolver = JsonTypeInfoResolver.Combine(Known.Default, new DefaultJsonTypeInfoResolver()),
    };

    public static string Write<T>(T value) where T : class => JsonSerializer.Serialize(value, s_options);

    /// <summary>Any text is allowed; null when it is no such value.</summary>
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
