using System.Buffers.Binary;

namespace BfsCore.Hosting;

/// <summary>A replica's clocks, compared with the asking machine's. A faulty replica may report anything.</summary>
/// <param name="OffsetSeconds">
/// A lower bound, given the round trip, on how far its wall clock is ahead of this machine's; negative if behind.
/// </param>
/// <param name="AgreedAheadSeconds">
/// How far the agreed time of its last batch is ahead of its wall clock; zero if it is not.
/// </param>
internal readonly record struct ClockReport(double OffsetSeconds, double AgreedAheadSeconds);

/// <summary>
/// The unauthenticated query for a replica's clocks. Query and answer have the same size and the header of
/// <see cref="MonitorProtocol"/>, with kinds 16 and 17. The answer continues: id i32, zero u32, wall clock i64, agreed
/// time i64 (0: unknown), both in nanoseconds since 1970. Replicas of earlier builds do not answer.
/// </summary>
internal static class ClockProtocol
{
    public const int SizeBytes = 40;

    private const ushort Query = 16;
    private const ushort Answer = 17;

    /// <summary>Asks all replicas at once; null for one that does not answer in time.</summary>
    public static Task<ClockReport?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        Task.WhenAll(config.Replicas.Select(replica =>
        {
            long asked = WallNanos;
            return MonitorClient.ExchangeAsync(replica, SizeBytes, timeout, WriteQuery,
                (message, nonce) => ReadAnswer(message, nonce, replica.Id, asked, WallNanos));
        }));

    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        MonitorProtocol.Begin(message, Query, SizeBytes, nonce);

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out nonce);

    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, long wallNanos, long agreedNanos)
    {
        MonitorProtocol.Begin(message, Answer, SizeBytes, nonce, id);
        BinaryPrimitives.WriteInt64LittleEndian(message[24..], wallNanos);
        BinaryPrimitives.WriteInt64LittleEndian(message[32..], agreedNanos);
    }

    /// <summary>Accepts any bytes; null unless they answer the query with that nonce.</summary>
    /// <param name="askedNanos">This machine's clock before the query was sent.</param>
    /// <param name="answeredNanos">This machine's clock when the answer arrived.</param>
    public static ClockReport? ReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce, ReplicaId expectedId,
        long askedNanos, long answeredNanos)
    {
        if (!MonitorProtocol.IsAnswer(message, Answer, SizeBytes, expectedNonce, expectedId))
        {
            return null;
        }
        double wall = BinaryPrimitives.ReadInt64LittleEndian(message[24..]);
        double agreed = BinaryPrimitives.ReadInt64LittleEndian(message[32..]);
        double offset = wall < askedNanos ? wall - askedNanos : Math.Max(0, wall - answeredNanos);
        return new ClockReport(offset / 1e9, Math.Max(0, agreed - wall) / 1e9);
    }

    private static long WallNanos => (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;
}
