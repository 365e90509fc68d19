using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace BfsCore.Net.Calls;

/// <summary>The query of a question that has no arguments.</summary>
internal readonly record struct NoArguments;

/// <summary>
/// Something that a replica's host answers, outside the agreement. Query and answer travel as JSON in a
/// <see cref="Call"/>. Readers skip unknown properties and take missing ones as zero, so builds may add some.
/// </summary>
/// <typeparam name="TQuery">A value type.</typeparam>
/// <typeparam name="TAnswer">A class, a nullable value or bool: its default stands for no answer.</typeparam>
/// <param name="json">Knows both types.</param>
/// <param name="check">
/// Makes an answer safe to use, or rejects it with null. A faulty replica may send any JSON, so any list, text or
/// element may be null here, whatever its type says.
/// </param>
internal sealed class Question<TQuery, TAnswer>(Topic topic, JsonSerializerContext json,
    Func<TAnswer, ClusterConfig, TAnswer?> check)
{
    public Topic Topic => topic;

    /// <summary>The most JSON that a correct replica answers with.</summary>
    public Func<ClusterConfig, int> MaxBytes { get; init; } = config => 4096 + (128 * config.N);

    /// <summary>How many timeouts the further parts of a long answer may take together.</summary>
    public int RestTimeouts { get; init; } = 1;

    /// <returns>Null if the replica gives no usable answer in time, or its port is closed.</returns>
    public async Task<TAnswer?> AskAsync(ClusterConfig config, ReplicaInfo replica, TimeSpan timeout,
        TQuery query = default!)
    {
        byte[]? answer = await Call.FetchAsync(config, replica, topic, Write(query), MaxBytes(config), timeout,
            RestTimeouts * timeout).ConfigureAwait(false);
        return answer is null ? default : ReadAnswer(answer, config);
    }

    /// <summary>Asks all replicas at once.</summary>
    public Task<TAnswer?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        Task.WhenAll(config.Replicas.Select(replica => AskAsync(config, replica, timeout)));

    /// <summary>Writes a query or an answer.</summary>
    public byte[] Write<T>(T value) => CallJson.Write(json, value);

    /// <summary>Accepts any bytes.</summary>
    public bool TryReadQuery(ReadOnlySpan<byte> bytes, [NotNullWhen(true)] out TQuery? query) =>
        CallJson.TryRead(json, bytes, out query);

    /// <summary>Accepts any bytes; null unless they are a usable answer.</summary>
    public TAnswer? ReadAnswer(ReadOnlySpan<byte> bytes, ClusterConfig config) =>
        CallJson.TryRead(json, bytes, out TAnswer? answer) ? check(answer, config) : default;
}

/// <summary>The serialization of calls. It uses no reflection.</summary>
internal static class CallJson
{
    public static byte[] Write<T>(JsonSerializerContext json, T value) =>
        JsonSerializer.SerializeToUtf8Bytes(value, TypeOf<T>(json));

    /// <summary>Accepts any bytes.</summary>
    public static bool TryRead<T>(JsonSerializerContext json, ReadOnlySpan<byte> bytes,
        [NotNullWhen(true)] out T? value)
    {
        try
        {
            value = JsonSerializer.Deserialize(bytes, TypeOf<T>(json));
        }
        catch (JsonException)
        {
            value = default;
            return false;
        }
        return value is not null;
    }

    private static JsonTypeInfo<T> TypeOf<T>(JsonSerializerContext json) =>
        (JsonTypeInfo<T>)json.GetTypeInfo(typeof(T))!;
}
