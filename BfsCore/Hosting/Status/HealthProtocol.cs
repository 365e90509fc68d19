using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Hosting;

/// <summary>What a replica knows of one replica, itself included.</summary>
/// <param name="SilenceMicros">Since the last authentic message from it.</param>
/// <param name="KeyCounter">Of its last NEW-KEY: accepted, or for the replica itself, sent.</param>
/// <param name="IsRestarting">It has said that it exits for a recovery, and has been silent since.</param>
internal readonly record struct PeerReport(long SilenceMicros, ulong KeyCounter, bool IsRestarting = false);

/// <summary>A replica's input to the health checks. A faulty replica may report anything.</summary>
/// <param name="CanProbe">It can have a request of its own ordered.</param>
/// <param name="WaitedMicros">For how long that request has waited while nothing committed.</param>
/// <param name="Peers">By replica.</param>
/// <param name="CannotGrow">It has just failed to make room for a new size.</param>
internal sealed record HealthReport(bool CanProbe, long WaitedMicros, ServiceUsage? Usage,
    IReadOnlyList<PeerReport> Peers, bool CannotGrow = false);

/// <summary>
/// The unauthenticated query for a <see cref="HealthReport"/>. It may ask for a probe: a request that changes nothing,
/// which the replica has ordered unless it has committed another batch than the one named. Query and answer have one
/// size and the header of <see cref="MonitorProtocol"/>, with kinds 32 and 33. Earlier builds do not answer.
///
///     query    16 last committed batch i64, or -1 for no probe
///     answer   16 id u32   20 canProbe u8   21 hasUsage u8   22 cannotGrow u8   24 waited i64
///              32 the five figures of the usage, i64   72 restarting replicas, one bit each, u64
///              80 for each replica: silence i64, key counter u64
/// </summary>
internal static class HealthProtocol
{
    public const long NoProbe = -1;

    private const ushort Query = 32;
    private const ushort Answer = 33;
    private const int RestartingAt = 72;
    private const int PeersAt = 80;
    private const int PeerBytes = 16;

    public static int SizeFor(int n) => PeersAt + (n * PeerBytes);

    /// <returns>Null if the replica does not answer in time.</returns>
    public static Task<HealthReport?> AskAsync(ReplicaInfo replica, int n, long probeAt, TimeSpan timeout) =>
        MonitorClient.ExchangeAsync(replica, SizeFor(n), timeout,
            (message, nonce) => WriteQuery(message, nonce, probeAt),
            (message, nonce) => ReadAnswer(message, n, nonce, replica.Id));

    public static bool TryReadQuery(ReadOnlySpan<byte> message, int n, out ulong nonce, out long probeAt)
    {
        bool valid = MonitorProtocol.TryReadHeader(message, Query, SizeFor(n), out nonce);
        probeAt = valid ? I64(message, 16) : NoProbe;
        return valid;
    }

    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, HealthReport report)
    {
        MonitorProtocol.Begin(message, Answer, message.Length, nonce, id);
        message[20] = report.CanProbe ? (byte)1 : (byte)0;
        message[22] = report.CannotGrow ? (byte)1 : (byte)0;
        I64(message, 24, report.WaitedMicros);
        if (report.Usage is { } usage)
        {
            message[21] = 1;
            I64(message, 32, usage.SizeBytes);
            I64(message, 40, usage.FreeBytes);
            I64(message, 48, usage.AvailableBytes);
            I64(message, 56, usage.Inodes);
            I64(message, 64, usage.FreeInodes);
        }
        for (int i = 0; i < report.Peers.Count; i++)
        {
            I64(message, SizeFor(i), report.Peers[i].SilenceMicros);
            U64(message, SizeFor(i) + 8, report.Peers[i].KeyCounter);
            U64(message, RestartingAt, U64(message, RestartingAt) | (report.Peers[i].IsRestarting ? 1UL << i : 0));
        }
    }

    /// <summary>Accepts any bytes; null unless they answer the query with that nonce.</summary>
    public static HealthReport? ReadAnswer(ReadOnlySpan<byte> message, int n, ulong expectedNonce, ReplicaId expectedId)
    {
        if (!MonitorProtocol.IsAnswer(message, Answer, SizeFor(n), expectedNonce, expectedId))
        {
            return null;
        }
        var peers = new PeerReport[n];
        for (int i = 0; i < n; i++)
        {
            peers[i] = new PeerReport(I64(message, SizeFor(i)), U64(message, SizeFor(i) + 8),
                IsRestarting: (U64(message, RestartingAt) >> i & 1) != 0);
        }
        ServiceUsage? usage = message[21] == 0 ? null : new ServiceUsage
        {
            SizeBytes = I64(message, 32),
            FreeBytes = I64(message, 40),
            AvailableBytes = I64(message, 48),
            Inodes = I64(message, 56),
            FreeInodes = I64(message, 64),
        };
        return new HealthReport(message[20] != 0, I64(message, 24), usage, peers, CannotGrow: message[22] != 0);
    }

    private static void WriteQuery(Span<byte> message, ulong nonce, long probeAt)
    {
        MonitorProtocol.Begin(message, Query, message.Length, nonce);
        I64(message, 16, probeAt);
    }
}
