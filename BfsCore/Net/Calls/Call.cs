using System.Diagnostics;
using BfsCore.Messages;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Net.Calls;

/// <summary>
/// Carries a <see cref="Question{TQuery, TAnswer}"/> to a replica's <see cref="CallServer"/>, and its answer back.
/// Each datagram is sealed with a <see cref="CallKey"/>, and an answer repeats its query's random nonce. A query is
/// padded so that its answer is never larger. A long answer is fetched in parts, with one query for each.
///
///     query    0 topic u32   4 offset i32   8 handle u64, zero for the first part   16 JSON, padded with spaces
///     answer   0 zero u32   4 length of the whole i32   8 handle u64   16 part of the JSON, padded with zeros
///
/// A query that was sealed with another key gets a refusal: a bare header, which proves nothing.
/// </summary>
internal static class Call
{
    public const int BodyAt = 16;

    private const int PartsInFlight = 16;

    /// <summary>What fits the smallest datagramBytes. Shorter parts would let a liar multiply the queries.</summary>
    private const int MinPartBytes = 512 - CallKey.OverheadBytes - BodyAt;

    private sealed record Part(int TotalBytes, ulong Handle, byte[] Bytes);

    /// <param name="timeout">For the first part.</param>
    /// <param name="restTimeout">For all further parts together.</param>
    /// <returns>Null if the answer is late, or longer than <paramref name="maxBytes"/>.</returns>
    public static async Task<byte[]?> FetchAsync(ClusterConfig config, ReplicaInfo replica, Topic topic, byte[] json,
        int maxBytes, TimeSpan timeout, TimeSpan restTimeout)
    {
        var key = new CallKey(config, replica.Id);
        if (await AskAsync(Query(topic, offset: 0, handle: 0, json), timeout).ConfigureAwait(false) is not { } first
            || first.TotalBytes < 0 || first.TotalBytes > maxBytes)
        {
            return null;
        }
        long start = Stopwatch.GetTimestamp();
        int step = first.Bytes.Length;
        List<byte> whole = [.. first.Bytes];
        foreach (int[] window in Enumerable.Range(1, (first.TotalBytes - 1) / step).Chunk(PartsInFlight))
        {
            TimeSpan left = restTimeout - Stopwatch.GetElapsedTime(start);
            foreach (Part? part in await Task.WhenAll(window.Select(number =>
                AskAsync(Query(topic, number * step, first.Handle, []), left))).ConfigureAwait(false))
            {
                if (part?.Bytes.Length != step)
                {
                    return null;
                }
                whole.AddRange(part.Bytes);
            }
        }
        return [.. whole[..first.TotalBytes]];

        Task<Part?> AskAsync(byte[] query, TimeSpan wait) => ExchangeAsync(key, replica, query, wait,
            (datagram, nonce) => Open(key, datagram, nonce) is { Length: >= BodyAt + MinPartBytes } answer
                ? new Part((int)U32(answer, 4), U64(answer, 8), answer[BodyAt..]) : null);
    }

    /// <summary>
    /// Whether a replica with another cluster.json seems to have this address. Whoever sees the query can fake that.
    /// </summary>
    public static async Task<bool> IsRefusedAsync(ClusterConfig config, ReplicaInfo replica, TimeSpan timeout)
    {
        var key = new CallKey(config, replica.Id);
        return await ExchangeAsync(key, replica, Query(Topic.Build, offset: 0, handle: 0, "{}"u8), timeout,
            IsRefusal).ConfigureAwait(false) ?? false;

        bool? IsRefusal(ReadOnlySpan<byte> datagram, ulong nonce)
        {
            if (MonitorProtocol.IsAnswer(datagram, MonitorProtocol.Refusal, MonitorProtocol.HeaderBytes, nonce))
            {
                return true;
            }
            return Open(key, datagram, nonce) is null ? null : false;
        }
    }

    /// <summary>The contents of a query, before they are sealed.</summary>
    public static byte[] Query(Topic topic, int offset, ulong handle, ReadOnlySpan<byte> json)
    {
        byte[] query = new byte[Math.Max(MonitorProtocol.QueryBytes - CallKey.OverheadBytes, BodyAt + json.Length)];
        U32(query, 0, (uint)topic);
        U32(query, 4, (uint)offset);
        U64(query, 8, handle);
        query.AsSpan(BodyAt).Fill((byte)' ');
        json.CopyTo(query.AsSpan(BodyAt));
        return query;
    }

    private static Task<T?> ExchangeAsync<T>(CallKey key, ReplicaInfo replica, byte[] query, TimeSpan timeout,
        Func<ReadOnlySpan<byte>, ulong, T?> read) =>
        MonitorClient.ExchangeAsync(replica, CallKey.OverheadBytes + query.Length, timeout,
            (datagram, nonce) => key.Seal(MonitorProtocol.Query, nonce, query).CopyTo(datagram), read);

    private static byte[]? Open(CallKey key, ReadOnlySpan<byte> datagram, ulong nonce) =>
        MonitorProtocol.IsAnswer(datagram, MonitorProtocol.Answer, datagram.Length, nonce) ? key.Open(datagram) : null;
}
