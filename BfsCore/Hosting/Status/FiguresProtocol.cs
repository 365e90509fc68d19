using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Hosting;

/// <summary>The figures of one replica. A faulty replica may report anything.</summary>
internal sealed class ReplicaFigures
{
    private readonly SortedDictionary<Figure, long> _values = [];

    public IEnumerable<KeyValuePair<Figure, long>> All => _values;

    /// <summary>Null if the figure is absent.</summary>
    public long? this[Figure figure]
    {
        get => _values.TryGetValue(figure, out long value) ? value : null;
        set
        {
            if (value is { } known)
            {
                _values[figure] = known;
            }
            else
            {
                _values.Remove(figure);
            }
        }
    }
}

/// <summary>
/// The unauthenticated query for <see cref="ReplicaFigures"/>. Query and answer have the same size and the header of
/// <see cref="MonitorProtocol"/>, with kinds 88 and 89. Earlier builds do not answer. A reader skips the fields that it
/// does not know, so a new figure needs only a new tag.
///
///     answer   16 id u32   20 fields, up to a zero tag or the end
///     field    0 tag u16   2 length u16   4 value; a <see cref="Figure"/> is an i64
/// </summary>
internal static class FiguresProtocol
{
    public const int SizeBytes = 1024;

    private const ushort Query = 88;
    private const ushort Answer = 89;
    private const int FieldsAt = 20;
    private const int FieldHeaderBytes = 4;

    /// <returns>Null if the replica does not answer in time.</returns>
    public static Task<ReplicaFigures?> AskAsync(ReplicaInfo replica, TimeSpan timeout) =>
        MonitorClient.ExchangeAsync(replica, SizeBytes, timeout, WriteQuery,
            (message, nonce) => ReadAnswer(message, nonce, replica.Id));

    public static void WriteQuery(Span<byte> message, ulong nonce) =>
        MonitorProtocol.Begin(message, Query, SizeBytes, nonce);

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ulong nonce) =>
        MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out nonce);

    public static void WriteAnswer(Span<byte> message, ulong nonce, ReplicaId id, ReplicaFigures figures)
    {
        MonitorProtocol.Begin(message, Answer, SizeBytes, nonce, id);
        int at = FieldsAt;
        foreach ((Figure figure, long value) in figures.All)
        {
            U16(message, at, (int)figure);
            U16(message, at + 2, sizeof(long));
            I64(message, at + FieldHeaderBytes, value);
            at += FieldHeaderBytes + sizeof(long);
        }
    }

    /// <summary>Accepts any bytes; null unless they answer the query with that nonce.</summary>
    public static ReplicaFigures? ReadAnswer(ReadOnlySpan<byte> message, ulong expectedNonce, ReplicaId expectedId)
    {
        if (!MonitorProtocol.IsAnswer(message, Answer, SizeBytes, expectedNonce, expectedId))
        {
            return null;
        }
        var figures = new ReplicaFigures();
        ReadOnlySpan<byte> rest = message[FieldsAt..];
        while (rest.Length >= FieldHeaderBytes && (Figure)U16(rest, 0) is not Figure.None and var figure)
        {
            int length = U16(rest, 2);
            if (FieldHeaderBytes + length > rest.Length)
            {
                return null;
            }
            if (length == sizeof(long) && Enum.IsDefined(figure))
            {
                figures[figure] = I64(rest, FieldHeaderBytes);
            }
            rest = rest[(FieldHeaderBytes + length)..];
        }
        return figures;
    }
}
