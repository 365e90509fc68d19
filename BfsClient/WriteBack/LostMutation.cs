using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>A change that programs were told of and the replicas did not make.</summary>
/// <param name="File">
/// The file that it was to change or make, or the directory of which it was to change a name.
/// </param>
/// <param name="Path">What people call what was to change.</param>
/// <param name="Status">What the replicas said.</param>
internal readonly record struct LostMutation(FileHandle File, string Path, Errno Status)
{
    /// <param name="made">The inode that the change was to make something of.</param>
    /// <returns>Null if nothing is lost: what was to be removed is gone.</returns>
    public static LostMutation? Of(Mutation change, FileHandle made, Errno status, PathSnapshot paths) => change switch
    {
        RemoveMutation when status == Errno.ENOENT => null,
        RemoveMutation removal => new LostMutation(change.File, paths.PathOf(change.File, removal.Name), status),
        CreateMutation file => new LostMutation(made, paths.PathOf(change.File, file.Name), status),
        RenameMutation renaming => new LostMutation(renaming.SecondDirectory,
            paths.PathOf(renaming.SecondDirectory, renaming.NewName), status),
        LinkMutation linking => new LostMutation(linking.SecondDirectory,
            paths.PathOf(linking.SecondDirectory, linking.Name), status),
        WriteMutation or SetAttrMutation => new LostMutation(change.File, paths.PathOf(change.File), status),
        _ => null,
    };

    /// <summary>For the log.</summary>
    public override string ToString() => $"{Path}: what was changed here is lost, since "
        + (Status is Errno.EOUTDATED or Errno.EEXIST or Errno.ESTALE or Errno.ENOENT
            ? "another mount has changed the same meanwhile and did not wait for this one"
            : Status == Errno.ELOCKLOST ? "another mount has taken its lock"
            : $"the replicas refused it: {Status}");
}
