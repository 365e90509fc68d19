using System.Buffers.Binary;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Membership.Joining;

/// <summary>
/// A founder's last card, which its running replica keeps handing out: the founder cannot know that all others have
/// received it. The file holds the end of that duty i64 (Unix seconds), the invitation's secret, and the card.
/// </summary>
internal sealed class FounderRecord
{
    private const int CardAt = sizeof(long) + Invitation.SecretBytes;
    private const int SizeBytes = CardAt + FounderCard.SizeBytes;

    private readonly byte[] _bytes;
    private readonly FoundingProtocol _protocol;

    private FounderRecord(byte[] bytes) =>
        (_bytes, _protocol) = (bytes, new FoundingProtocol(bytes[sizeof(long)..CardAt]));

    /// <exception cref="IOException">The file cannot be written.</exception>
    public static void Write(ClusterDirectory directory, FoundingInvitation invitation, FounderCard card)
    {
        byte[] bytes = [.. new byte[sizeof(long)], .. invitation.Secret, .. card.Bytes];
        BinaryPrimitives.WriteInt64LittleEndian(bytes,
            (invitation.Expires + FoundingInvitation.Grace).ToUnixTimeSeconds());
        DurableFile.Replace(PathOf(directory, card.Replica), bytes, secret: true);
    }

    /// <returns>Null if there is none, or it cannot be read: the replica works without it.</returns>
    public static FounderRecord? Read(ClusterDirectory directory, ReplicaId id) =>
        SmallFile.ReadOptional(PathOf(directory, id), SizeBytes) is { Length: SizeBytes } bytes
            ? new FounderRecord(bytes) : null;

    /// <summary>As <see cref="FoundingProtocol.TryAnswer"/>.</summary>
    public byte[]? TryAnswer(ReadOnlySpan<byte> message, DateTimeOffset now) =>
        now.ToUnixTimeSeconds() <= BinaryPrimitives.ReadInt64LittleEndian(_bytes)
            ? _protocol.TryAnswer(message, _bytes.AsSpan(CardAt)) : null;

    private static string PathOf(ClusterDirectory directory, ReplicaId id) =>
        Path.Combine(directory.Replica(id), "founder");
}
