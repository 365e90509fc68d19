namespace BfsDrive.Protocol;

/// <summary>
/// The flags of a Write, a WriteParts or an Attach. A least size may follow them: the operation gives ERANGE if the
/// file is shorter, so it cannot overtake the writes that extend the file to that size.
/// </summary>
internal static class WriteFlags
{
    private const byte HasMinSize = 16;

    public static int BytesWith(ulong minSizeBytes) => sizeof(byte) + (minSizeBytes == 0 ? 0 : sizeof(ulong));

    /// <param name="minSizeBytes">0: no condition.</param>
    public static void Write(ref WireWriter writer, byte flags, ulong minSizeBytes)
    {
        if (minSizeBytes == 0)
        {
            writer.U8(flags);
            return;
        }
        writer.U8((byte)(flags | HasMinSize));
        writer.U64(minSizeBytes);
    }

    /// <param name="takesMinSize">False for versions without the condition, whose flag is then returned too.</param>
    /// <returns>The other flags.</returns>
    public static byte Read(scoped ref WireReader reader, bool takesMinSize, out ulong minSizeBytes)
    {
        byte flags = reader.U8();
        if (!takesMinSize || (flags & HasMinSize) == 0)
        {
            minSizeBytes = 0;
            return flags;
        }
        minSizeBytes = reader.U64();
        return (byte)(flags & ~HasMinSize);
    }
}
