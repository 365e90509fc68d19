using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// The operation with which a replica reports its disk's space limit, in a REQUEST like that of a
/// <see cref="RecoveryRequest"/>.
///
///      0 "HOSTDISK" u64   8 bytes of the service's state that may be in use i64
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class SpaceRequest
{
    public const int SizeBytes = 16;

    private const ulong Magic = 0x4B53_4944_5453_4F48; // "HOSTDISK"

    public static void Write(Span<byte> operation, long limitBytes)
    {
        U64(operation, 0, Magic);
        I64(operation, 8, limitBytes);
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, out long limitBytes)
    {
        bool valid = operation.Length == SizeBytes && U64(operation, 0) == Magic && I64(operation, 8) >= 0;
        limitBytes = valid ? I64(operation, 8) : 0;
        return valid;
    }
}
