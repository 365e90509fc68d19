using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore.Hosting.Net;

namespace BfsCore.Hosting;

/// <summary>Queries the status of a cluster's replicas.</summary>
internal static class MonitorClient
{
    private const int ResendMillis = 100;

    /// <summary>Asks all replicas at once and waits for the answers.</summary>
    /// <param name="timeout">How long to wait for one that does not answer.</param>
    /// <returns>Per replica its answer, or null when it could not be reached.</returns>
    public static async Task<MonitorAnswer?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        await Task.WhenAll(config.Replicas.Select(replica => AskAsync(replica, timeout))).ConfigureAwait(false);

    /// <summary>Asks one replica; null after a timeout, or if its port is closed.</summary>
    public static Task<MonitorAnswer?> AskAsync(ReplicaInfo replica, TimeSpan timeout) =>
        SendAsync(replica, timeout, MonitorProtocol.WriteQuery);

    /// <summary>
    /// Tells a replica that was started for tests to cut links; null after a timeout, as with any other replica.
    /// </summary>
    /// <param name="from">One bit for each replica whose messages it drops.</param>
    /// <param name="to">One bit for each replica that it stops sending to.</param>
    public static Task<MonitorAnswer?> CutAsync(ReplicaInfo replica, ulong from, ulong to, TimeSpan timeout) =>
        SendAsync(replica, timeout, (message, nonce) => MonitorProtocol.WriteCut(message, nonce, from, to));

    /// <summary>
    /// Asks all replicas at once for their link statistics; null for one that does not answer in time, such as an
    /// earlier build.
    /// </summary>
    public static async Task<LinkReport[]?[]> AskLinksAsync(ClusterConfig config, TimeSpan timeout) =>
        await Task.WhenAll(config.Replicas.Select(replica => ExchangeAsync(replica, LinksProtocol.SizeFor(config.N),
            timeout, LinksProtocol.WriteQuery, (message, nonce) =>
                LinksProtocol.TryReadAnswer(message, config.N, nonce, replica.Id, out LinkReport[] links)
                    ? links : null))).ConfigureAwait(false);

    /// <summary>
    /// Asks all replicas at once for their builds; null for one that does not answer in time, such as an earlier build.
    /// </summary>
    public static async Task<BuildReport?[]> AskBuildsAsync(ClusterConfig config, TimeSpan timeout) =>
        await Task.WhenAll(config.Replicas.Select(replica => AskBuildAsync(replica, timeout))).ConfigureAwait(false);

    internal static Task<BuildReport?> AskBuildAsync(ReplicaInfo replica, TimeSpan timeout) =>
        ExchangeAsync<BuildReport?>(replica, BuildProtocol.SizeBytes, timeout, BuildProtocol.WriteQuery,
            (message, nonce) =>
                BuildProtocol.TryReadAnswer(message, nonce, replica.Id, out BuildReport report) ? report : null);

    private static Task<MonitorAnswer?> SendAsync(ReplicaInfo replica, TimeSpan timeout,
        Action<Span<byte>, ulong> write) =>
        ExchangeAsync<MonitorAnswer?>(replica, MonitorProtocol.QueryBytes, timeout, write, (message, nonce) =>
            MonitorProtocol.TryReadAnswer(message, nonce, out MonitorAnswer answer) && answer.Id == replica.Id.Value
                ? answer : null);

    /// <summary>Asks a replica at all its addresses at once, so that an unreachable address costs no time.</summary>
    /// <typeparam name="T">A class or a nullable value.</typeparam>
    /// <param name="write">Writes the query with a nonce.</param>
    /// <param name="read">Null for no answer. Called for one datagram at a time, and not after the exchange.</param>
    /// <returns>The first answer, or null if there is none in time.</returns>
    internal static async Task<T?> ExchangeAsync<T>(ReplicaInfo replica, int queryBytes, TimeSpan timeout,
        Action<Span<byte>, ulong> write, Func<ReadOnlySpan<byte>, ulong, T?> read)
    {
        IPEndPoint[] endPoints = await ReplicaAddresses.FindAsync(replica).ConfigureAwait(false);
        byte[] query = new byte[queryBytes];
        ulong nonce = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong)));
        write(query, nonce);
        using var answered = new CancellationTokenSource();
        var reading = new Lock();
        T? result = default;
        await Task.WhenAll(endPoints.Select(async endPoint =>
        {
            if (await RepeatAsync(endPoint, query, timeout, Accept, answered.Token).ConfigureAwait(false))
            {
                await answered.CancelAsync().ConfigureAwait(false);
            }
        })).ConfigureAwait(false);
        return result;

        bool Accept(ReadOnlySpan<byte> datagram)
        {
            lock (reading)
            {
                result ??= read(datagram, nonce);
                return result is not null;
            }
        }
    }

    /// <summary>Retransmits a query until the timeout; returns whether an answer was accepted.</summary>
    private static async Task<bool> RepeatAsync(IPEndPoint endPoint, byte[] query, TimeSpan timeout,
        Func<ReadOnlySpan<byte>, bool> accept, CancellationToken answered)
    {
        try
        {
            using var socket = new Socket(endPoint.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            await socket.ConnectAsync(endPoint, CancellationToken.None).ConfigureAwait(false);
            byte[] answer = new byte[query.Length];
            long start = Stopwatch.GetTimestamp();
            for (TimeSpan passed = default; passed < timeout && !answered.IsCancellationRequested;
                passed = Stopwatch.GetElapsedTime(start))
            {
                await socket.SendAsync(query, CancellationToken.None).ConfigureAwait(false);
                using var attempt = CancellationTokenSource.CreateLinkedTokenSource(answered);
                attempt.CancelAfter((int)Math.Clamp((timeout - passed).TotalMilliseconds, 1, ResendMillis));
                try
                {
                    while (true)
                    {
                        int length = await socket.ReceiveAsync(answer, attempt.Token).ConfigureAwait(false);
                        if (accept(answer.AsSpan(0, length)))
                        {
                            return true;
                        }
                    }
                }
                catch (OperationCanceledException)
                {
                    // No answer yet: retransmit.
                }
            }
        }
        catch (SocketException)
        {
            // The socket is connected, so ICMP port unreachable ends the wait at once.
        }
        return false;
    }
}
