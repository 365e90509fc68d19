using System.Buffers.Binary;

namespace BfsCore.Hosting;

/// <summary>A copy of a <see cref="LatencyHistogram"/>. No number is negative.</summary>
/// <param name="Counts">By bucket; not cumulative.</param>
internal sealed record LatencyCounts(IReadOnlyList<long> Counts, long SumMicros);

/// <summary>A replica's latencies since its start. A faulty replica may report anything.</summary>
/// <param name="Requests">From the arrival of an ordered request to its execution.</param>
/// <param name="Syncs">Of the write-ahead log to its disk.</param>
internal sealed record LatencyReport(LatencyCounts Requests, LatencyCounts Syncs);

/// <summary>
/// The unauthenticated query for a replica's latencies. Query and answer have the same size and the header of
/// <see cref="MonitorProtocol"/>, with kinds 72 and 73. The answer continues: id i32, zero u32, then for requests and
/// for syncs the sum in microseconds and each bucket's count, i64 each. Replicas of earlier builds do not answer.
/// </summary>
internal static class LatencyProtocol
{
    public const int SizeBytes = SyncsAt + HistogramBytes;

    private const int HistogramBytes = (1 + LatencyHistogram.Buckets) * sizeof(long);
    private const int RequestsAt = 24;
    private const int SyncsAt = RequestsAt + HistogramBytes;
    private const ushort Query = 72;
    private const ushort Answer = 73;

    /// <summary>Asks all replicas at once; null for one that does not answer in time.</summary>
    public static Task<LatencyReport?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        Task.WhenAll(config.Replicas.Select(replica => MonitorClient.ExchangeAsync(replica, SizeBytes, timeout,
            WriteQuery, (message, nonce) => ReadAnswer(message, nonce, replica.Id))));

    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        MonitorProtocol.Begin(message, Query, SizeBytes, nonce);

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out nonce);

    /// <param name="syncs">Null without a log.</param>
    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, LatencyHistogram requests,
        LatencyHistogram? syncs)
    {
        MonitorProtocol.Begin(message, Answer, SizeBytes, nonce, id);
        Write(message[RequestsAt..], requests);
        if (syncs is not null)
        {
            Write(message[SyncsAt..], syncs);
        }
    }

    /// <summary>Accepts any bytes; null unless they answer the query with that nonce.</summary>
    public static LatencyReport? ReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce, ReplicaId expectedId) =>
        MonitorProtocol.IsAnswer(message, Answer, SizeBytes, expectedNonce, expectedId)
            ? new LatencyReport(Read(message[RequestsAt..]), Read(message[SyncsAt..])) : null;

    private static void Write(Span<byte> fields, LatencyHistogram histogram)
    {
        BinaryPrimitives.WriteInt64LittleEndian(fields, histogram.SumMicros);
        for (int i = 0; i < LatencyHistogram.Buckets; i++)
        {
            BinaryPrimitives.WriteInt64LittleEndian(fields[((1 + i) * sizeof(long))..], histogram.Counts[i]);
        }
    }

    private static LatencyCounts Read(ReadOnlySpan<byte> fields)
    {
        long[] counts = new long[LatencyHistogram.Buckets];
        for (int i = 0; i < counts.Length; i++)
        {
            counts[i] = Math.Max(0, BinaryPrimitives.ReadInt64LittleEndian(fields[((1 + i) * sizeof(long))..]));
        }
        return new LatencyCounts(counts, Math.Max(0, BinaryPrimitives.ReadInt64LittleEndian(fields)));
    }
}
