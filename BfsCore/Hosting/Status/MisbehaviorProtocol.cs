using BfsCore.Messages.Misbehavior;

namespace BfsCore.Hosting;

/// <summary>
/// The unauthenticated query for a replica's <see cref="ReplicaTestimony"/>. Query and answer have the same size and
/// the header of <see cref="MonitorProtocol"/>, with kinds 40 and 41. The answer continues: id i32, for each replica
/// the age of its last recovery, then as many claims as fit (<see cref="ClaimCodec"/>), then zeros. Replicas of earlier
/// builds do not answer.
/// </summary>
internal static class MisbehaviorProtocol
{
    /// <summary>Fits an MTU of 1 280. With four replicas it has room for 49 claims.</summary>
    public const int SizeBytes = 1216;

    private const ushort Query = 40;
    private const ushort Answer = 41;
    private const int RecoveriesAt = 20;

    public static long WallNanos => (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;

    /// <summary>Asks all replicas at once; null for one that does not answer in time.</summary>
    public static Task<ReplicaTestimony?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        Task.WhenAll(config.Replicas.Select(replica => MonitorClient.ExchangeAsync(replica, SizeBytes, timeout,
            WriteQuery, (message, nonce) => ReadAnswer(message, nonce, replica.Id, config.N, WallNanos))));

    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        MonitorProtocol.Begin(message, Query, SizeBytes, nonce);

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out nonce);

    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, ReplicaTestimony testimony,
        long nowNanos)
    {
        MonitorProtocol.Begin(message, Answer, SizeBytes, nonce, id);
        Span<byte> rest = message[RecoveriesAt..SizeBytes];
        foreach (long recovered in testimony.RecoveredNanos)
        {
            ClaimCodec.WriteAge(rest, recovered, nowNanos);
            rest = rest[ClaimCodec.AgeBytes..];
        }
        foreach (Claim claim in testimony.Claims.Take(rest.Length / ClaimCodec.ClaimBytes))
        {
            ClaimCodec.Write(rest, claim, nowNanos);
            rest = rest[ClaimCodec.ClaimBytes..];
        }
    }

    /// <summary>Accepts any bytes; null unless they answer the query with that nonce.</summary>
    public static ReplicaTestimony? ReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce, ReplicaId expectedId,
        int n, long nowNanos)
    {
        if (!MonitorProtocol.IsAnswer(message, Answer, SizeBytes, expectedNonce, expectedId))
        {
            return null;
        }
        ReadOnlySpan<byte> rest = message[RecoveriesAt..];
        long[] recovered = new long[n];
        for (int i = 0; i < n; i++, rest = rest[ClaimCodec.AgeBytes..])
        {
            recovered[i] = ClaimCodec.ReadAge(rest, nowNanos);
        }
        return new ReplicaTestimony(ClaimCodec.ReadAll(rest, n, nowNanos), recovered);
    }
}
