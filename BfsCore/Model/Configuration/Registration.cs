using System.Buffers.Binary;
using BfsCore.Crypto;

namespace BfsCore.Model.Configuration;

/// <summary>
/// A record of the <see cref="ClientRegistry"/>: the last client that has taken or lost a place without an
/// administrator, or how often a standing invitation was used.
///
///      0 principal i32   4 generation i32   8 invitation i32   12 uses i32   16 owner i32   20 its generation i32
///     24 seconds u32   28 lapsed u8   29 public key (65, or zeros)
/// </summary>
/// <param name="Principal">A place, or the id of a standing invitation.</param>
/// <param name="Generation">Of the place's holder; 0 for an invitation.</param>
internal sealed record Registration(int Principal, int Generation)
{
    public const int SizeBytes = KeyAt + PublicKeys.PointBytes;

    private const int KeyAt = 29;

    /// <summary>The number of the change that is the standing invitation; 0 if there is none.</summary>
    public int Invitation { get; init; }

    public int Uses { get; init; }

    /// <summary>Of a sibling: the client whose key and terms it has. Otherwise 0.</summary>
    public int Owner { get; init; }

    public int OwnerGeneration { get; init; }

    /// <summary>The agreed time at which the record was executed, in seconds since 1970; 0 in a request.</summary>
    public uint Seconds { get; init; }

    public bool HasLapsed { get; init; }

    public ReadOnlyMemory<byte> PublicKey { get; init; }

    /// <summary>Increases with each record of one principal.</summary>
    public (int, bool, int, int) Order => (Generation, HasLapsed, Invitation, Uses);

    public static Registration Guest(ClientInfo place, MemberChange invitation, ReadOnlyMemory<byte> publicKey) =>
        NextHolderOf(place) with { Invitation = (int)invitation.Number, PublicKey = publicKey };

    public static Registration Sibling(ClientInfo place, ClientInfo owner) => NextHolderOf(place) with
    {
        Owner = owner.Id.Value,
        OwnerGeneration = owner.Generation,
        PublicKey = owner.PublicKey,
    };

    public static Registration Lapse(ClientInfo client) => new(client.Id.Value, client.Generation) { HasLapsed = true };

    /// <summary>Accepts any <see cref="SizeBytes"/> bytes.</summary>
    public static Registration Read(ReadOnlySpan<byte> bytes) => new(Int32(bytes, 0), Int32(bytes, 4))
    {
        Invitation = Int32(bytes, 8),
        Uses = Int32(bytes, 12),
        Owner = Int32(bytes, 16),
        OwnerGeneration = Int32(bytes, 20),
        Seconds = (uint)Int32(bytes, 24),
        HasLapsed = bytes[28] != 0,
        PublicKey = bytes[KeyAt] == 0 ? default : bytes[KeyAt..SizeBytes].ToArray(),
    };

    public byte[] Encode()
    {
        byte[] bytes = new byte[SizeBytes];
        int[] numbers = [Principal, Generation, Invitation, Uses, Owner, OwnerGeneration, (int)Seconds];
        for (int i = 0; i < numbers.Length; i++)
        {
            BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(i * sizeof(int)), numbers[i]);
        }
        bytes[28] = (byte)(HasLapsed ? 1 : 0);
        PublicKey.Span.CopyTo(bytes.AsSpan(KeyAt));
        return bytes;
    }

    public bool IsLaterThan(Registration? other) => other is null || Order.CompareTo(other.Order) > 0;

    public bool Equals(Registration? other) => other is not null && Encode().AsSpan().SequenceEqual(other.Encode());

    public override int GetHashCode() => Principal ^ (Generation << 10);

    /// <summary>
    /// A registered client's generation is never 0, because a revocation names the client by its generation.
    /// </summary>
    private static Registration NextHolderOf(ClientInfo place) =>
        new(place.Id.Value, Math.Max(1, place.NextGeneration));

    private static int Int32(ReadOnlySpan<byte> bytes, int at) => BinaryPrimitives.ReadInt32LittleEndian(bytes[at..]);
}
