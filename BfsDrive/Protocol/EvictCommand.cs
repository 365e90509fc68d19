using BfsCore;

namespace BfsDrive.Protocol;

/// <summary>Ends a client's session. Like a <see cref="DriveCommand"/>, it travels in a signed change.</summary>
internal readonly record struct EvictCommand(ClientId Client)
{
    /// <summary>The first byte, with which no <see cref="DriveCommand"/> begins.</summary>
    private const byte Tag = 0xE0;

    public byte[] Encode()
    {
        byte[] bytes = new byte[sizeof(byte) + sizeof(int)];
        var writer = new WireWriter(bytes);
        writer.U8(Tag);
        writer.I32(Client.Value);
        return bytes;
    }

    /// <returns>Null if the bytes are no such command.</returns>
    public static EvictCommand? Read(ReadOnlySpan<byte> bytes)
    {
        var reader = new WireReader(bytes);
        (byte tag, int client) = (reader.U8(), reader.I32());
        return reader is { Ok: true, Remaining: 0 } && tag == Tag ? new EvictCommand(new ClientId(client)) : null;
    }
}
