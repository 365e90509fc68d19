using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Writes patches: parts of encrypted blocks, which need a read-modify-write of the whole block.</summary>
internal interface IPatchWriter
{
    /// <param name="write">A mutation whose bundle has patches. It is not sent itself, but its IsDurable is set to
    /// whether they are durable.</param>
    ValueTask<Errno> SendAsync(OpenInode inode, WriteMutation write);
}
