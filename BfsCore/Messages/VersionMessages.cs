using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// The operation with which a replica announces the latest version that it supports (docs/internals/membership.md,
/// "Versions"), in a REQUEST like that of a <see cref="RecoveryRequest"/>. It goes to the other replicas and is not
/// ordered by itself.
///
///      0 "SPEAKING" u64   8 version i64   16 time i64 (the sender's clock, nanoseconds since 1970)
/// </summary>
internal static class VersionStatement
{
    public const int SizeBytes = 24;

    private const ulong Magic = 0x474E_494B_4145_5053; // "SPEAKING"

    public static void Write(Span<byte> operation, int version, long timeNanos)
    {
        U64(operation, 0, Magic);
        I64(operation, 8, version);
        I64(operation, 16, timeNanos);
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, out int version, out long timeNanos)
    {
        bool valid = operation.Length == SizeBytes && U64(operation, 0) == Magic
            && I64(operation, 8) is >= 0 and <= int.MaxValue;
        (version, timeNanos) = valid ? ((int)I64(operation, 8), I64(operation, 16)) : default;
        return valid;
    }
}

/// <summary>
/// The operation with which the replicas switch to a later version: "VERSIONS" u64, then each replica's REQUEST with
/// its <see cref="VersionStatement"/>, in the order of their numbers.
/// </summary>
internal static class VersionRequest
{
    private const ulong Magic = 0x534E_4F49_5352_4556; // "VERSIONS"

    private static int StatementBytes(MessageFormat format) =>
        Request.SizeFor(VersionStatement.SizeBytes, format) + Request.SignatureBytes;

    /// <param name="statements">One of each replica.</param>
    public static byte[] Write(IEnumerable<byte[]> statements)
    {
        byte[] operation = [.. new byte[sizeof(ulong)], .. statements.SelectMany(s => s)];
        U64(operation, 0, Magic);
        return operation;
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, MessageFormat format)
        => operation.Length == sizeof(ulong) + (format.N * StatementBytes(format)) && U64(operation, 0) == Magic;

    /// <summary>A replica's statement, if that is what is in its place; it may be forged.</summary>
    public static bool TryReadStatement(ReadOnlySpan<byte> operation, MessageFormat format, ReplicaId replica,
        out Request statement) =>
        Request.TryParse(operation.Slice(sizeof(ulong) + (replica.Value * StatementBytes(format)),
            StatementBytes(format)), format, out statement)
        && statement.Client.Value == replica.Value && statement.Signed && statement.DigestIsRight();
}

/// <summary>
/// An operation that does nothing: "RAISEVER". Like any request, it raises the version to its sender's generation.
/// </summary>
internal static class RaiseRequest
{
    public static ReadOnlySpan<byte> Operation => "RAISEVER"u8;

    public static bool Is(ReadOnlySpan<byte> operation) => operation.SequenceEqual(Operation);
}
