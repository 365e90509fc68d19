using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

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
            _ when !IsLoss(mutation, status) => null,
            RemoveMutation remove => new LostMutation(mutation.File, paths.PathOf(mutation.File, remove.Name), status),
            CreateMutation file => new LostMutation(created, paths.PathOf(mutation.File, file.Name), status),
            RenameMutation rename => new LostMutation(rename.SecondDirectory,
                paths.PathOf(rename.SecondDirectory, rename.NewName), status),
            LinkMutation link => new LostMutation(link.SecondDirectory,
                paths.PathOf(link.SecondDirectory, link.Name), status),
            _ => new LostMutation(mutation.File, paths.PathOf(mutation.File), status),
        };

    /// <summary>Whether an acknowledged mutation with this result has lost anything.</summary>
    public static bool IsLoss(Mutation mutation, Errno status) =>
        status != Errno.Ok && (mutation, status) is not ((OpaqueMutation, _) or (RemoveMutation, Errno.ENOENT));

    /// <summary>For the log.</summary>
    public override string ToString() => $"{Path}: an acknowledged change is lost: " + Status switch
    {
        Errno.EOUTDATED or Errno.EEXIST or Errno.ESTALE or Errno.ENOENT =>
            "another mount changed the same file after the delegation had ended",
        Errno.ELOCKLOST => "another mount has taken its lock",
        Errno.ECANCELED => "it was not sent, since it may rely on an earlier change that is lost",
        _ => $"the replicas refused it: {Status}",
    };
}
