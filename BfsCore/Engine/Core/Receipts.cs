using System.Buffers.Binary;
using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>
/// The layout of the receipts for one batch: as an authenticator, with eight bytes for each replica, zero if there is
/// none. A vote carries its receipt in the sender's own entry, which no MAC needs.
/// </summary>
internal static class Receipts
{
    public static int SizeFor(MessageFormat format) => format.Signed ? 0 : format.AuthenticatorBytes;

    public static ulong Of(ReplicaId replica, ReadOnlySpan<byte> receipts) => receipts.IsEmpty
        ? 0 : BinaryPrimitives.ReadUInt64LittleEndian(receipts[(replica.Value * MessageHeader.TagBytes)..]);

    public static void Set(Span<byte> receipts, ReplicaId replica, ulong receipt) =>
        BinaryPrimitives.WriteUInt64LittleEndian(receipts[(replica.Value * MessageHeader.TagBytes)..], receipt);

    /// <summary>
    /// Copies the voter's receipt from a vote's authenticator. Does nothing in BFT-PK, which has no receipts.
    /// </summary>
    public static void Collect(Span<byte> receipts, ReplicaId voter, ReadOnlySpan<byte> authenticator)
    {
        if (!receipts.IsEmpty)
        {
            Set(receipts, voter, Of(voter, authenticator));
        }
    }
}
