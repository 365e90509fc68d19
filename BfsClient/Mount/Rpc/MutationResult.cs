using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>The inodes in the result of a successful mutation.</summary>
/// <param name="Created">The new inode, or the one that existed under its name.</param>
/// <param name="Unlinked">The inode that lost a name.</param>
/// <param name="IsOrphaned">That was its last name, and it stays until this mount releases it.</param>
/// <param name="First">The file or directory that the mutation names first.</param>
/// <param name="Second">The directory that it names second.</param>
internal readonly record struct MutationResult(FileAttributes Created, FileHandle Unlinked, bool IsOrphaned,
    FileAttributes First, FileAttributes Second)
{
    /// <summary>A Create found an existing file.</summary>
    public bool Existed { get; init; }

    public uint Copied { get; private init; }

    /// <summary>The inode that has become an orphan; zero if none.</summary>
    public FileHandle Orphan => IsOrphaned ? Unlinked : default;

    public static MutationResult Read(FileOp op, ref WireReader body)
    {
        bool existed = op == FileOp.Create && body.U8() != 0;
        switch (op)
        {
            case FileOp.Create or FileOp.CreateUnnamed or FileOp.Mkdir or FileOp.Mknod or FileOp.Symlink:
                return new MutationResult(body.Attributes(), default, false, body.Attributes(),
                    default)
                { Existed = existed };
            case FileOp.Unlink or FileOp.Rmdir or FileOp.Rename:
                bool isOrphaned = body.U8() != 0;
                return new MutationResult(default, body.Handle(), isOrphaned, body.Attributes(), body.Remaining > 0
                    ? body.Attributes() : default);
            case FileOp.Link:
                return new MutationResult(default, default, false, body.Attributes(), body.Attributes());
            case FileOp.Copy or FileOp.Clone:
                return new MutationResult(default, default, false, body.Attributes(), default) { Copied = body.U32() };
            case FileOp.SetAttr or FileOp.Write or FileOp.WriteParts or FileOp.SetExtended
                or FileOp.Allocate or FileOp.Protect or FileOp.SetQuota or FileOp.Attach or FileOp.WriteBlocks
                or FileOp.SetKeyring or FileOp.Rekey:
                return new MutationResult(default, default, false, body.Attributes(), default);
            default:
                return default;
        }
    }

    /// <summary>The attributes of a file or directory that the mutation named; null if the result lacks them.</summary>
    public FileAttributes? Of(FileHandle handle) => handle switch
    {
        _ when handle == default => null,
        _ when handle == First.Handle => First,
        _ when handle == Second.Handle => Second,
        _ => null,
    };

    /// <summary>Compares all fields.</summary>
    public bool IsSameAs(in MutationResult other) =>
        (Unlinked, IsOrphaned, Existed, Copied) == (other.Unlinked, other.IsOrphaned, other.Existed, other.Copied)
            && IsSame(Created, other.Created) && IsSame(First, other.First) && IsSame(Second, other.Second);

    private static bool IsSame(in FileAttributes one, in FileAttributes other) =>
        MemoryMarshal.AsBytes(new ReadOnlySpan<FileAttributes>(in one))
            .SequenceEqual(MemoryMarshal.AsBytes(new ReadOnlySpan<FileAttributes>(in other)));
}
