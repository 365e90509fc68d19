using System.Buffers.Binary;
using System.Security.Cryptography;

namespace BfsCore.Net.Streams;

/// <summary>
/// How a stream begins. The replica that listens sends a greeting, and the party that connected a hello:
///
///     greeting   0 "BFS" and version 1   4 the replica's index u32      8 random (16)
///     hello     24 the sender u32        28 random (16)                 44 a <see cref="RecordHeader"/>
///
/// The first 44 bytes salt all keys of the stream. So the header in the hello proves that its sender has the session
/// key now, and nothing that was recorded on one stream is valid on another.
/// </summary>
internal static class StreamHandshake
{
    public const int GreetingBytes = 24;
    public const int SaltBytes = 44;
    public const int SizeBytes = SaltBytes + RecordHeader.SizeBytes;

    private static ReadOnlySpan<byte> Magic => "BFS\u0001"u8;

    public static void WriteGreeting(Span<byte> handshake, int replica)
    {
        Magic.CopyTo(handshake);
        BinaryPrimitives.WriteInt32LittleEndian(handshake[4..], replica);
        RandomNumberGenerator.Fill(handshake[8..GreetingBytes]);
    }

    public static bool IsGreeting(ReadOnlySpan<byte> handshake, int replica) =>
        handshake.StartsWith(Magic) && BinaryPrimitives.ReadInt32LittleEndian(handshake[4..]) == replica;

    /// <summary>Completes the salt.</summary>
    public static void WriteSender(Span<byte> handshake, int sender)
    {
        BinaryPrimitives.WriteInt32LittleEndian(handshake[GreetingBytes..], sender);
        RandomNumberGenerator.Fill(handshake[(GreetingBytes + 4)..SaltBytes]);
    }

    public static int Sender(ReadOnlySpan<byte> handshake) =>
        BinaryPrimitives.ReadInt32LittleEndian(handshake[GreetingBytes..]);
}
