using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsSim.Services;

/// <summary>Root's operations in encrypted directories. Names and data are as the replicas store them.</summary>
internal static class EncryptedRequests
{
    private const uint FileMode = ModeBits.Regular | 0x1b6, DirectoryMode = ModeBits.Directory | 0x1ff;

    public static byte[] GetAttr(FileHandle file) => On(FileOp.GetAttr, file, []);

    /// <param name="salt">Plain directories ignore it.</param>
    public static byte[] Mkdir(FileHandle parent, byte[] name, ulong salt) =>
        On(FileOp.Mkdir, parent, [.. Name(name), .. BitConverter.GetBytes(DirectoryMode), .. U64(salt)]);

    /// <summary>The file may exist.</summary>
    public static byte[] Create(FileHandle parent, byte[] name, ulong salt) =>
        On(FileOp.Create, parent, [.. Name(name), .. BitConverter.GetBytes(FileMode), 0, .. U64(salt)]);

    public static byte[] Unlink(FileHandle parent, byte[] name) => On(FileOp.Unlink, parent, [.. Name(name), 0, 0]);

    public static byte[] Link(FileHandle file, FileHandle parent, byte[] name) =>
        On(FileOp.Link, file, [.. U64(parent.Packed), .. Name(name)]);

    /// <summary>Without flags, and without held files.</summary>
    public static byte[] Rename(FileHandle parent, byte[] name, FileHandle newParent, byte[] newName) =>
        On(FileOp.Rename, parent, [.. Name(name), .. U64(newParent.Packed), .. Name(newName), 0, 0, 0, 0, 0, 0]);

    public static byte[] SetKeyring(FileHandle root, byte[] arguments) => On(FileOp.SetKeyring, root, arguments);

    public static byte[] GetGrants(FileHandle root) => On(FileOp.GetGrants, root, []);

    /// <summary>Leaves the directory's first key unchanged.</summary>
    public static byte[] Rekey(FileHandle directory, int key) => On(FileOp.Rekey, directory, [(byte)key, 0, .. U64(0)]);

    public static byte[] Write(FileHandle file, ulong index, byte[] blocks) =>
        On(FileOp.Write, file, [.. U64(index * StoredBytes), WriteFlag, .. blocks]);

    /// <summary>Replaces one block if it has this version.</summary>
    /// <param name="truncates">Whether the file is to end with the block.</param>
    public static byte[] WriteBlock(FileHandle file, ulong index, UInt128 version, byte[] block, byte flags,
        bool truncates)
    {
        ulong offset = index * StoredBytes;
        SetAttrMask mask = truncates ? SetAttrMask.Size : SetAttrMask.None;
        // Mode, owner and group come before the size, and two times after it.
        byte[] attributes =
        [
            .. BitConverter.GetBytes((uint)mask), .. new byte[3 * sizeof(uint)], .. U64(offset + (ulong)block.Length),
            .. new byte[2 * sizeof(long)],
        ];
        byte[] conditions = [1, .. U64(index), .. BitConverter.GetBytes(version)];
        byte[] parts = [1, .. U64(offset), .. BitConverter.GetBytes((ushort)block.Length), .. block];
        return On(FileOp.WriteBlocks, file,
            [flags, .. U64(AnySize), .. U64(0), .. attributes, .. conditions, .. parts]);
    }

    private static byte[] On(FileOp op, FileHandle file, byte[] arguments) =>
        [.. new Credentials(0, 0, []).Encode(op), .. U64(file.Packed), .. arguments];

    private static byte[] Name(byte[] name) => [.. BitConverter.GetBytes((ushort)name.Length), .. name];

    private static byte[] U64(ulong value) => BitConverter.GetBytes(value);
}
