using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// The operation with which a replica says that it has made room for a size (docs/internals/membership.md, "Members"),
/// in a REQUEST like that of a <see cref="VersionStatement"/>. It goes to the other replicas and is not ordered by
/// itself.
///
///      0 "RESERVED" u64   8 size of the service's region i64   16 time i64 (nanoseconds since 1970)
/// </summary>
internal static class ReservationStatement
{
    public const int SizeBytes = 24;

    private const ulong Magic = 0x4445_5652_4553_4552; // "RESERVED"

    public static void Write(Span<byte> operation, long sizeBytes, long timeNanos)
    {
        U64(operation, 0, Magic);
        I64(operation, 8, sizeBytes);
        I64(operation, 16, timeNanos);
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, out long sizeBytes, out long timeNanos)
    {
        bool valid = operation.Length == SizeBytes && U64(operation, 0) == Magic;
        (sizeBytes, timeNanos) = valid ? (I64(operation, 8), I64(operation, 16)) : default;
        return valid;
    }
}

/// <summary>
/// The operation that executes a change of the size: "RESIZING" u64, the number of statements u64, that many REQUESTs
/// with a <see cref="ReservationStatement"/>, and the change.
/// </summary>
internal readonly ref struct ResizeRequest
{
    private const ulong Magic = 0x474E_495A_4953_4552; // "RESIZING"
    private const int HeaderBytes = 16;

    private readonly ReadOnlySpan<byte> _operation;
    private readonly MessageFormat _format;

    private ResizeRequest(ReadOnlySpan<byte> operation, MessageFormat format)
    {
        _operation = operation;
        _format = format;
    }

    public int StatementCount => (int)U64(_operation, 8);

    public ReadOnlySpan<byte> Change => _operation[OffsetOf(StatementCount, _format)..];

    public static byte[] Write(IReadOnlyCollection<byte[]> statements, ReadOnlySpan<byte> change)
    {
        byte[] operation = [.. new byte[HeaderBytes], .. statements.SelectMany(s => s), .. change];
        U64(operation, 0, Magic);
        U64(operation, 8, (ulong)statements.Count);
        return operation;
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, MessageFormat format, out ResizeRequest request)
    {
        bool valid = operation.Length > HeaderBytes && U64(operation, 0) == Magic
            && U64(operation, 8) <= (ulong)format.N && operation.Length > OffsetOf((int)U64(operation, 8), format);
        request = valid ? new ResizeRequest(operation, format) : default;
        return valid;
    }

    /// <summary>The bytes in a statement's place; they may be anything.</summary>
    public ReadOnlySpan<byte> StatementAt(int index) =>
        _operation[OffsetOf(index, _format)..OffsetOf(index + 1, _format)];

    private static int OffsetOf(int statement, MessageFormat format) =>
        HeaderBytes + (statement * (Request.SizeFor(ReservationStatement.SizeBytes, format) + Request.SignatureBytes));
}
