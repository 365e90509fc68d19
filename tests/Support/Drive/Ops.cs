using System.Text;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsTests;

/// <summary>Encodes operations of the file protocol, as root unless <see cref="By"/> says otherwise.</summary>
internal static class Ops
{
    /// <summary>The code, the number of groups, the user and the group.</summary>
    public const int HeadBytes = 12;

    public static Errno StatusOf(byte[] result) => (Errno)BitConverter.ToInt32(result);

    public static byte[] Of(FileOp op, byte[] arguments) => [.. new Credentials(0, 0, []).Encode(op), .. arguments];

    public static byte[] On(FileOp op, FileHandle file, params byte[] rest) => Of(op, [.. U64(file.Packed), .. rest]);

    public static byte[] By(this byte[] operation, uint uid, uint gid = 0) =>
        [.. operation[..sizeof(uint)], .. U32(uid), .. U32(gid), .. operation[HeadBytes..]];

    public static byte[] Name(string name) =>
        [.. BitConverter.GetBytes((ushort)name.Length), .. Encoding.Latin1.GetBytes(name)];

    public static byte[] GetAttr(FileHandle file) => On(FileOp.GetAttr, file);

    public static byte[] Lookup(FileHandle directory, string name) => On(FileOp.Lookup, directory, Name(name));

    public static byte[] Open(FileHandle file) => On(FileOp.Open, file, U32(FileLimits.MaxTransferBytes));

    public static byte[] Read(FileHandle file, ulong offset, uint count) =>
        On(FileOp.Read, file, [.. U64(offset), .. U32(count)]);

    public static byte[] Readdir(FileHandle directory) =>
        On(FileOp.Readdir, directory, [.. U64(0), .. U32(FileLimits.MaxTransferBytes)]);

    public static byte[] Create(FileHandle directory, string name, uint mode = 0x1a4) =>
        On(FileOp.Create, directory, [.. Name(name), .. U32(mode), 0]);

    public static byte[] Mkdir(FileHandle directory, string name, uint mode = 0x1ed) =>
        On(FileOp.Mkdir, directory, [.. Name(name), .. U32(mode)]);

    public static byte[] Link(FileHandle file, FileHandle directory, string name) =>
        On(FileOp.Link, file, [.. U64(directory.Packed), .. Name(name)]);

    /// <summary>It names no file as being in use.</summary>
    public static byte[] Unlink(FileHandle directory, string name) =>
        On(FileOp.Unlink, directory, [.. Name(name), 0, 0]);

    public static byte[] Write(FileHandle file, ulong offset, byte[] data) =>
        On(FileOp.Write, file, [.. U64(offset), 0, .. data]);

    /// <summary>The other fields are zero.</summary>
    public static byte[] SetAttr(FileHandle file, SetAttrMask mask, uint mode = 0, uint uid = 0) =>
        On(FileOp.SetAttr, file, [.. U32((uint)mask), .. U32(mode), .. U32(uid), .. new byte[28]]);

    public static byte[] SetQuota(FileHandle directory, QuotaKind kind, uint uid, ulong bytes, ulong files) =>
        On(FileOp.SetQuota, directory, [(byte)kind, .. U32(uid), .. U64(bytes), .. U64(files)]);

    private static byte[] U32(uint value) => BitConverter.GetBytes(value);

    private static byte[] U64(ulong value) => BitConverter.GetBytes(value);
}
