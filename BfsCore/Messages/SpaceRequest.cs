using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Messages;

/// <summary>
/// The operation with which a replica reports its disk's space limit, in a REQUEST like that of a
/// <see cref="RecoveryRequest"/>.
///
///      0 "HOSTDISK" u64   8 bytes of the service's state that may be in use i64
///
/// From version 9 on it may begin with "HOSTWORK", which also asks for a large step of background work.
/// </summary>
internal static class SpaceRequest
{
    public const int SizeBytes = 16;

    private const ulong Magic = 0x4B53_4944_5453_4F48; // "HOSTDISK"
    private const ulong LargeStepMagic = 0x4B52_4F57_5453_4F48; // "HOSTWORK"

    public static void Write(Span<byte> operation, long limitBytes) =>
        Write(operation, limitBytes, asksForLargeStep: false);

    internal static void Write(Span<byte> operation, long limitBytes, bool asksForLargeStep)
    {
        U64(operation, 0, asksForLargeStep ? LargeStepMagic : Magic);
        I64(operation, 8, limitBytes);
    }

    public static bool TryParse(ReadOnlySpan<byte> operation, out long limitBytes)
    {
        bool valid = operation.Length == SizeBytes && U64(operation, 0) is Magic or LargeStepMagic
            && I64(operation, 8) >= 0;
        limitBytes = valid ? I64(operation, 8) : 0;
        return valid;
    }

    /// <param name="operation">A valid one.</param>
    internal static bool AsksForLargeStep(ReadOnlySpan<byte> operation) => U64(operation, 0) == LargeStepMagic;
}
