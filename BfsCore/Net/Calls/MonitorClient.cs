using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Calls;

/// <summary>Exchanges datagrams with replicas' hosts, each query on sockets of its own.</summary>
internal static class MonitorClient
{
    private const int ResendMillis = 100;

    /// <summary>Asks all replicas at once for their status; null for one that does not answer in time.</summary>
    public static Task<MonitorAnswer?[]> AskAllAsync(ClusterConfig config, TimeSpan timeout) =>
        Task.WhenAll(config.Replicas.Select(replica => AskAsync(config, replica, timeout)));

    /// <summary>Asks one replica for its status; null after a timeout, or if its port is closed.</summary>
    public static async Task<MonitorAnswer?> AskAsync(ClusterConfig config, ReplicaInfo replica, TimeSpan timeout) =>
        await Questions.Status.AskAsync(config, replica, timeout).ConfigureAwait(false) is { } answer
        && answer.Id == replica.Id.Value ? answer : null;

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
