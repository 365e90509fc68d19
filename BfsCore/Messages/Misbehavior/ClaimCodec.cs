using System.Buffers.Binary;

namespace BfsCore.Messages.Misbehavior;

/// <summary>
/// Claims in messages and files. Times travel as ages, so that the clocks of sender and receiver need not agree.
///
///    0 witness u32   4 accused u8, offense u8, restored u8, zero u8   8 key tag u32   12 count u32
///   16 age of the first offense u32   20 age of the last u32, both in milliseconds
/// </summary>
internal static class ClaimCodec
{
    public const int ClaimBytes = 24;
    public const int AgeBytes = sizeof(uint);

    private const long NanosPerMilli = 1_000_000;

    public static void Write(Span<byte> bytes, in Claim claim, long nowNanos)
    {
        Accusation accusation = claim.Accusation;
        BinaryPrimitives.WriteInt32LittleEndian(bytes, claim.Witness);
        (bytes[4], bytes[5]) = ((byte)accusation.Accused, (byte)accusation.Offense);
        (bytes[6], bytes[7]) = (accusation.IsRestored ? (byte)1 : (byte)0, 0);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[8..], accusation.KeyTag);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[12..], uint.CreateSaturating(accusation.Count));
        WriteAge(bytes[16..], accusation.FirstNanos, nowNanos);
        WriteAge(bytes[20..], accusation.LastNanos, nowNanos);
    }

    /// <summary>Accepts any bytes. Skips what is no claim, such as padding or an offense of a later build.</summary>
    public static List<Claim> ReadAll(ReadOnlySpan<byte> bytes, int n, long nowNanos)
    {
        var claims = new List<Claim>();
        for (; bytes.Length >= ClaimBytes; bytes = bytes[ClaimBytes..])
        {
            int witness = BinaryPrimitives.ReadInt32LittleEndian(bytes);
            uint count = BinaryPrimitives.ReadUInt32LittleEndian(bytes[12..]);
            if (witness >= 0 && bytes[4] < n && bytes[5] < Offenses.Count && count > 0)
            {
                claims.Add(new Claim(witness, new Accusation(bytes[4],
                    BinaryPrimitives.ReadUInt32LittleEndian(bytes[8..]), (Offense)bytes[5], count,
                    ReadAge(bytes[16..], nowNanos), ReadAge(bytes[20..], nowNanos), IsRestored: bytes[6] != 0)));
            }
        }
        return claims;
    }

    /// <summary>What is older than 49 days counts as that old.</summary>
    public static void WriteAge(Span<byte> bytes, long thenNanos, long nowNanos) =>
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, uint.CreateSaturating((nowNanos - thenNanos) / NanosPerMilli));

    public static long ReadAge(ReadOnlySpan<byte> bytes, long nowNanos) =>
        nowNanos - (BinaryPrimitives.ReadUInt32LittleEndian(bytes) * NanosPerMilli);
}
