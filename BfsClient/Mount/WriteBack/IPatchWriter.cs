using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Writes parts of encrypted blocks, for which it must read the rest.</summary>
internal interface IPatchWriter
{
    /// <param name="write">Its bundle has patches. It is not sent itself, but learns whether they are durable.</param>
    ValueTask<Errno> SendAsync(OpenInode inode, WriteMutation write);
}
