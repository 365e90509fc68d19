using System.Buffers.Binary;
using BfsCore.Hosting.Net;

namespace BfsCore.Hosting;

/// <summary>
/// The unauthenticated query for the statistics of a replica's links. Query and answer have the same size and the
/// header of <see cref="MonitorProtocol"/>, with kinds 4 and 5. The answer continues: id i32, zero u32, then for each
/// replica packets sent i64, retransmissions i64, round-trip time i64 (microseconds).
/// </summary>
internal static class LinksProtocol
{
    private const int HeaderBytes = 24;
    private const int LinkBytes = 24;
    private const ushort Query = 4;
    private const ushort Answer = 5;

    /// <summary>The size of a query and of its answer.</summary>
    public static int SizeFor(int n) => HeaderBytes + (n * LinkBytes);

    /// <param name="message">Of <see cref="SizeFor"/> bytes.</param>
    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        MonitorProtocol.Begin(message, Query, message.Length, nonce);

    public static bool TryReadQuery(ReadOnlySpan<byte> message, int n, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeFor(n), out nonce);

    /// <param name="message">Of <see cref="SizeFor"/> bytes.</param>
    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, IReadOnlyList<LinkReport> links)
    {
        MonitorProtocol.Begin(message, Answer, message.Length, nonce, id);
        for (int i = 0; i < links.Count; i++)
        {
            Span<byte> link = message.Slice(HeaderBytes + (i * LinkBytes), LinkBytes);
            BinaryPrimitives.WriteInt64LittleEndian(link, links[i].Sent);
            BinaryPrimitives.WriteInt64LittleEndian(link[8..], links[i].SentAgain);
            BinaryPrimitives.WriteInt64LittleEndian(link[16..], links[i].RoundTripMicros);
        }
    }

    /// <summary>Parses a replica's answer to the query with that nonce. Accepts any bytes.</summary>
    public static bool TryReadAnswer(ReadOnlySpan<byte> message, int n, ulong expectedNonce, ReplicaId expectedId,
        out LinkReport[] links)
    {
        links = [];
        if (!MonitorProtocol.IsAnswer(message, Answer, SizeFor(n), expectedNonce, expectedId))
        {
            return false;
        }
        links = new LinkReport[n];
        for (int i = 0; i < n; i++)
        {
            ReadOnlySpan<byte> link = message.Slice(HeaderBytes + (i * LinkBytes), LinkBytes);
            links[i] = new LinkReport(BinaryPrimitives.ReadInt64LittleEndian(link),
                BinaryPrimitives.ReadInt64LittleEndian(link[8..]), BinaryPrimitives.ReadInt64LittleEndian(link[16..]));
        }
        return true;
    }
}
