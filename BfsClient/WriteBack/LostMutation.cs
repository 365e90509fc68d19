using BfsClient.Cache;
using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>A change that programs were told of and the replicas did not make.</summary>
/// <param name="File">
/// The file that it was to change or make, or the directory of which it was to change a name.
/// </param>
/// <param name="Path">What people call what was to change.</param>
/// <param name="Status">What the replicas said.</param>
internal readonly record struct LostMutation(FileHandle File, string Path, Errno Status)
{
    /// <param name="created">The inode that the change was to make something of.</param>
    /// <returns>Null if nothing is lost: what was to be removed is gone.</returns>
    public static LostMutation? Of(Mutation mutation, FileHandle created, Errno status, PathSnapshot paths) => mutation switch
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
    public override string ToString() => $"{Path}: what was changed here is lost, since "
        + (Status is Errno.EOUTDATED or Errno.EEXIST or Errno.ESTALE or Errno.ENOENT
            ? "another mount has changed the same meanwhile and did not wait for this one"
            : Status == Errno.ELOCKLOST ? "another mount has taken its lock"
            : $"the replicas refused it: {Status}");
}
