using System.Diagnostics;
using System.Security.Cryptography;

namespace BfsCore.Hosting.Sessions;

/// <summary>
/// Asks the replicas who uses the drive. Their hosts answer, not the file service: the query is not ordered, needs no
/// quorum, and recalls no delegation.
/// </summary>
internal static class SessionQuery
{
    private const int ChunksInFlight = 16;

    /// <summary>A long report gets so many timeouts in all, which bounds what a slow liar can cost.</summary>
    private const int MaxTimeouts = 3;

    /// <param name="timeout">How long to wait for a replica that does not answer.</param>
    /// <param name="ticket">Without one, the answer has no locks, hosts or addresses.</param>
    /// <returns>Null if no correct replica is sure to have answered.</returns>
    public static async Task<DriveSessions?> AskAsync(ClusterConfig config, TimeSpan timeout,
        SessionTicket? ticket = null)
    {
        int maxBytes = SessionCipher.OverheadBytes + SessionReport.MaxBytes(config.Clients.Count, ticket is not null);
        byte[]?[] answers = await Task.WhenAll(config.Replicas.Select(replica =>
            AskAsync(replica, ReportKind.Sessions, timeout, ticket, maxBytes))).ConfigureAwait(false);
        return DriveSessions.Merge(
            [.. answers.OfType<byte[]>().Select(bytes => SessionReport.Decode(bytes)).OfType<SessionReport>()],
            config.Quorums);
    }

    /// <returns>Null unless a quorum lists the same snapshots.</returns>
    public static async Task<SnapshotReport?> AskForSnapshotsAsync(ClusterConfig config, TimeSpan timeout,
        SessionTicket ticket)
    {
        byte[]?[] answers = await Task.WhenAll(config.Replicas.Select(replica => AskAsync(replica, ReportKind.Snapshots,
            timeout, ticket, SessionCipher.OverheadBytes + SnapshotReport.MaxBytes))).ConfigureAwait(false);
        return SnapshotReport.Merge(
            [.. answers.OfType<byte[]>().Select(bytes => SnapshotReport.Decode(bytes)).OfType<SnapshotReport>()],
            config.Quorums);
    }

    private static async Task<byte[]?> AskAsync(ReplicaInfo replica, ReportKind kind, TimeSpan timeout,
        SessionTicket? ticket, int maxBytes)
    {
        long start = Stopwatch.GetTimestamp();
        ulong id = ticket is null ? 0 : BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong)));
        if ((ticket is null ? SessionCipher.Public : ticket.CipherFor(replica)) is not { } cipher
            || await FetchAsync(0).ConfigureAwait(false) is not (int size, byte[] first) || size > maxBytes)
        {
            return null;
        }
        List<byte> report = [.. first];
        foreach (int[] numbers in Enumerable.Range(1, (size - 1) / SessionProtocol.ChunkBytes).Chunk(ChunksInFlight))
        {
            foreach ((int, byte[] Chunk)? answer in
                await Task.WhenAll(numbers.Select(FetchAsync)).ConfigureAwait(false))
            {
                if (answer is null || Stopwatch.GetElapsedTime(start) > MaxTimeouts * timeout)
                {
                    return null;
                }
                report.AddRange(answer.Value.Chunk);
            }
        }
        return cipher.Open([.. report[..size]], SessionProtocol.ContextOf(id));

        Task<(int, byte[])?> FetchAsync(int chunk) => MonitorClient.ExchangeAsync(replica, SessionProtocol.SizeBytes,
            timeout, (message, nonce) => SessionProtocol.WriteQuery(message, nonce, chunk * SessionProtocol.ChunkBytes,
                id, ticket is null ? default : ticket.Bytes, kind),
            SessionProtocol.ReadAnswer);
    }
}
