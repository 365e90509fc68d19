using BfsDrive.Protocol;

namespace BfsTests.Encrypted;

/// <summary>Encodes a WriteBlocks as any client may, without conditions on versions.</summary>
internal static class BlockOps
{
    /// <param name="newSize">Null unless it truncates.</param>
    /// <param name="parts">Each is filled with ones.</param>
    public static byte[] Write(FileHandle file, byte flags, ulong expectedSize, ulong? newSize = null,
        params (ulong Offset, int Bytes)[] parts) => Ops.On(FileOp.WriteBlocks, file,
        [
            flags, .. BitConverter.GetBytes(expectedSize), .. new byte[8],
            .. BitConverter.GetBytes((uint)(newSize is null ? SetAttrMask.None : SetAttrMask.Size)), .. new byte[12],
            .. BitConverter.GetBytes(newSize ?? 0), .. new byte[16], 0, (byte)parts.Length,
            .. parts.SelectMany(part =>
                BitConverter.GetBytes(part.Offset).Concat(BitConverter.GetBytes((ushort)part.Bytes))),
            .. Enumerable.Repeat((byte)1, parts.Sum(part => part.Bytes)),
        ]);
}
