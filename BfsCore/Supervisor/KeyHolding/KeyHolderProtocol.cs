using System.Buffers.Binary;
using BfsCore.Messages;

namespace BfsCore.Supervisor.KeyHolding;

/// <summary>The calls of <see cref="ISigner"/>, as a replica sends them to its key holder.</summary>
internal enum KeyHolderCall : byte
{
    /// <summary>No argument; the result is a u64.</summary>
    NextCounter = 1,

    /// <summary>The argument is what is to be signed; the result has 64 bytes.</summary>
    Sign = 2,

    /// <summary>The argument is a public key of 65 bytes; the result has 32 bytes.</summary>
    Agree = 3,
}

/// <summary>
/// The protocol between a replica and its key holder, on a Unix stream socket. The holder sends <see cref="Greeting"/>
/// and its public key (65 bytes). Then calls and results alternate. Call: call u8, zero u8, argument size u16,
/// argument. Result: status u8 (0 done, 1 refused), zero u8, result size u16, result.
/// </summary>
internal static class KeyHolderProtocol
{
    public const int HeaderBytes = 4;
    public const int SignatureBytes = 64;
    public const int SecretBytes = 32;
    public const int GreetingBytes = 8 + NewKey.PublicKeyBytes;

    /// <summary>Larger than anything that a replica signs.</summary>
    public const int MaxArgumentBytes = 16 * 1024;

    public const byte Done = 0;
    public const byte Refused = 1;

    public static ReadOnlySpan<byte> Greeting => "BFS-KEY1"u8;

    public static void WriteHeader(Span<byte> bytes, byte kind, int size)
    {
        bytes[0] = kind;
        bytes[1] = 0;
        BinaryPrimitives.WriteUInt16LittleEndian(bytes[2..], checked((ushort)size));
    }

    /// <summary>Parses a call's header; false if it is malformed, after which the connection is unusable.</summary>
    public static bool TryReadCall(ReadOnlySpan<byte> header, out KeyHolderCall call, out int size)
    {
        (call, size) = (default, 0);
        if (header.Length != HeaderBytes || header[1] != 0)
        {
            return false;
        }
        (call, size) = ((KeyHolderCall)header[0], BinaryPrimitives.ReadUInt16LittleEndian(header[2..]));
        return call switch
        {
            KeyHolderCall.NextCounter => size == 0,
            KeyHolderCall.Sign => size is > 0 and <= MaxArgumentBytes,
            KeyHolderCall.Agree => size == NewKey.PublicKeyBytes,
            _ => false,
        };
    }

    /// <summary>Parses a result's header; false if it is malformed or has another size.</summary>
    public static bool TryReadResult(ReadOnlySpan<byte> header, int expectedSize, out bool done)
    {
        done = header.Length == HeaderBytes && header[0] == Done;
        return header.Length == HeaderBytes && header[0] is Done or Refused && header[1] == 0
            && BinaryPrimitives.ReadUInt16LittleEndian(header[2..]) == (done ? expectedSize : 0);
    }
}
