using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Net.Calls;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Supervisor.KeyHolding;

/// <summary>
/// What a key holder signs: NEW-KEY messages and requests of its own replica, with a counter value that it has issued
/// (§4.2). So an intruder cannot obtain signatures now that would count as fresh after the replica's recovery. It also
/// signs the replica's statements of the last membership change, of the registry and of a client's counter, which do
/// not claim freshness.
/// </summary>
internal static class SigningRule
{
    private const int RequestClientAt = 48;
    private const int RequestTimestampAt = 64;

    /// <param name="message">What is to be signed: a NEW-KEY without its signature, or a header.</param>
    /// <param name="lastCounter">The last counter value that this holder issued; 0 if none.</param>
    public static bool Allows(ReadOnlySpan<byte> message, ReplicaId self, int n, ulong lastCounter)
    {
        if (message.Length == NewKey.SizeFor(n) - NewKey.SignatureBytes && HasTag(message, MessageTag.NewKey))
        {
            return U32(message, 8) == (uint)self.Value && IsGiven(U64(message, 16), lastCounter)
                && IsGiven(U64(message, 24), lastCounter);
        }
        if (SignedCounter.IsStatementOf(message, self) || RegistryPage.IsStatement(message))
        {
            return true;
        }
        if (message.Length == MemberMessage.HeaderBytes && HasTag(message, MessageTag.Member))
        {
            return U16(message, 8) == self.Value;
        }
        return message.Length == Request.HeaderBytes && HasTag(message, MessageTag.Request)
            && U32(message, RequestClientAt) == (uint)self.Value
            && IsGiven(U64(message, RequestTimestampAt), lastCounter);
    }

    private static bool IsGiven(ulong counter, ulong last) => counter > 0 && counter <= last;

    private static bool HasTag(ReadOnlySpan<byte> message, MessageTag tag) => U16(message, 0) == (ushort)tag;
}
