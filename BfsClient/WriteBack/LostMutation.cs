using BfsClient.Cache;
using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>A mutation that was acknowledged to a program and then refused by the replicas.</summary>
/// <param name="File">The file that it was to change or create, or the directory of the name.</param>
/// <param name="Path">For the log.</param>
/// <param name="Status">The replicas' error.</param>
internal readonly record struct LostMutation(FileHandle File, string Path, Errno Status)
{
    /// <param name="created">The reserved inode that the mutation was to use.</param>
    /// <returns>Null if nothing is lost, as when a name to be removed is gone already.</returns>
    public static LostMutation? Of(Mutation mutation, FileHandle created, Errno status,
        PathSnapshot paths) => mutation switch
        {
            RemoveMutation when status == Errno.ENOENT => null,
            RemoveMutation remove => new LostMutation(mutation.File, paths.PathOf(mutation.File, remove.Name), status),
            CreateMutation file => new LostMutation(created, paths.PathOf(mutation.File, file.Name), status),
            RenameMutation rename => new LostMutation(rename.SecondDirectory,
                paths.PathOf(rename.SecondDirectory, rename.NewName), status),
            LinkMutation link => new LostMutation(link.SecondDirectory,
                paths.PathOf(link.SecondDirectory, link.Name), status),
            WriteMutation or SetAttrMutation => new LostMutation(mutation.File, paths.PathOf(mutation.File), status),
            _ => null,
        };

    /// <summary>For the log.</summary>
    public override string ToString() => $"{Path}: an acknowledged change is lost: "
        + (Status is Errno.EOUTDATED or Errno.EEXIST or Errno.ESTALE or Errno.ENOENT
            ? "another mount changed the same file after the delegation had ended"
            : Status == Errno.ELOCKLOST ? "another mount has taken its lock"
            : $"the replicas refused it: {Status}");
}
