using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>The user and groups that an operation runs as.</summary>
/// <param name="Groups">Supplementary groups.</param>
internal readonly record struct Credentials(uint Uid, uint Gid, uint[] Groups)
{
    /// <summary>The header of an operation without supplementary groups.</summary>
    private const int HeadBytes = (2 * sizeof(ushort)) + (2 * sizeof(uint));

    /// <summary>The size of an operation's header.</summary>
    public int EncodedBytes => HeadBytes + (Groups.Length * sizeof(uint));

    /// <summary>Reads the header of an operation that this mount has encoded.</summary>
    public static Credentials Read(scoped ref WireReader reader, out FileOp op)
    {
        op = (FileOp)reader.U16();
        int groups = reader.U16();
        return new Credentials(reader.U32(), reader.U32(),
            MemoryMarshal.Cast<byte, uint>(reader.Bytes(groups * sizeof(uint))).ToArray());
    }

    public void Write(ref WireWriter writer, FileOp op)
    {
        writer.U16((ushort)op);
        writer.U16((ushort)Groups.Length);
        writer.U32(Uid);
        writer.U32(Gid);
        foreach (uint group in Groups)
        {
            writer.U32(group);
        }
    }

    /// <summary>Encodes an operation without arguments.</summary>
    public byte[] Encode(FileOp op)
    {
        byte[] operation = new byte[EncodedBytes];
        WireWriter writer = new(operation);
        Write(ref writer, op);
        return operation;
    }

    public bool IsInGroup(uint group) => group == Gid || Groups.AsSpan().Contains(group);

    /// <summary>
    /// Whether a file's mode grants the wanted bits of <see cref="AccessMask"/>. False if an ACL decides.
    /// </summary>
    public bool IsGranted(in FileAttributes file, uint wanted) =>
        (Uid == 0 || Uid == file.Uid || (file.Flags & AttributeFlags.HasAccessList) == 0)
            && ModeBits.Grant(file.Mode, file.Uid, Uid, IsInGroup(file.Gid), wanted);

    public bool Equals(Credentials other) =>
        (Uid, Gid) == (other.Uid, other.Gid) && Groups.AsSpan().SequenceEqual(other.Groups);

    public override int GetHashCode() => HashCode.Combine(Uid, Gid, Groups.Length);
}
