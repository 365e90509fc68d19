namespace BfsDrive.Protocol;

/// <summary>
/// Makes the drive read-only, before a new cluster is founded on it; or writable again. Like a
/// <see cref="DriveCommand"/>, it travels in a signed change.
/// </summary>
internal readonly record struct SealCommand(bool IsSealed)
{
    /// <summary>The first byte, with which no other command begins.</summary>
    private const byte Tag = 0xE1;

    public byte[] Encode() => [Tag, IsSealed ? (byte)1 : (byte)0];

    /// <returns>Null if the bytes are no such command.</returns>
    public static SealCommand? Read(ReadOnlySpan<byte> bytes) =>
        bytes is [Tag, <= 1 and var isSealed] ? new SealCommand(isSealed == 1) : null;
}
