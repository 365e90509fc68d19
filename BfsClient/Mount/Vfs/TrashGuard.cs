using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Refuses the desktop's trash in the plain directories of a mount that also shows an encrypted one. By the
/// FreeDesktop.org Trash specification, a program first records the file's path in NAME.trashinfo, so the replicas
/// would have the name before the mount could refuse the move.
/// </summary>
/// <param name="subdirectory">What is mounted, below the client's top.</param>
internal sealed class TrashGuard(PinnedRoots pins, DirectoryReader directories, string subdirectory,
    Action<string> warn)
{
    private bool _hasWarned;

    /// <summary>Whether a name is that of a trash record, which may contain the name of an encrypted file.</summary>
    public static bool IsRecord(ReadOnlySpan<byte> name) => name.EndsWith(".trashinfo"u8);

    /// <summary>
    /// Checks the name of a new file or directory. A program that cannot create the trash directory gives up at once.
    /// </summary>
    /// <returns>EPERM if it belongs to a plain trash.</returns>
    public Errno CheckNew(in StoredPlace place)
    {
        ReadOnlySpan<byte> name = place.Name;
        bool isTrash = name.StartsWith(".Trash-"u8)
            && !name[".Trash-"u8.Length..].ContainsAnyExceptInRange((byte)'0', (byte)'9');
        if (!(isTrash || IsRecord(name)) || !Applies(place))
        {
            return Errno.Ok;
        }
        if (!_hasWarned)
        {
            _hasWarned = true;
            warn("this mount has no trash, because that would show encrypted files to the replicas. A mount of the "
                + "encrypted directory alone (-o subdir=) has one");
        }
        return Errno.EPERM;
    }

    /// <summary>
    /// Checks a trash record's name against the listing, because a lookup would send the name to the replicas.
    /// </summary>
    /// <returns>ENOENT for a record that the directory's listing lacks.</returns>
    public async ValueTask<Errno> CheckLookupAsync(Credentials cred, StoredPlace place, CallToken? call)
    {
        if (!IsRecord(place.Name) || !Applies(place))
        {
            return Errno.Ok;
        }
        DirectoryPage page = new();
        for (ulong cookie = 0; cookie != FileLimits.EndCookie;)
        {
            Errno status = directories.TryList(cred, place.Directory, cookie, FileLimits.MaxTransferBytes, page)
                ? Errno.Ok
                : await directories.ListAsync(cred, place.Directory, cookie, FileLimits.MaxTransferBytes, page, call);
            if (status != Errno.Ok || page.Entries.Any(entry => entry.Name.SequenceEqual(place.Name)))
            {
                return status;
            }
            cookie = page.Entries is [.., var last] ? last.Next : FileLimits.EndCookie;
        }
        return Errno.ENOENT;
    }

    private bool Applies(in StoredPlace place) =>
        !place.Mark.Exists && !place.Directory.IsOfSnapshot() && pins.HasRootWithin(subdirectory);
}
