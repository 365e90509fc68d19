using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

internal readonly record struct FoundFile(string Name, FileDetails Details);

// Searching, renaming, deleting.
internal sealed partial class WindowsFileSystem
{
    public async ValueTask<Answer<List<FoundFile>>> FindAsync(OpenedFile directory, string pattern)
    {
        if (!directory.IsDirectory)
        {
            return NtStatus.InvalidParameter;
        }
        Route route = directory.Place.Way;
        var found = new List<FoundFile>();
        if (!WindowsPattern.HasWildcard(pattern))
        {
            // Windows programs often look up single files this way.
            Outcome<Place> one = await _walk.FindAsync(route, pattern);
            if (!one.Failed)
            {
                found.Add(new FoundFile(one.Value.Name, DetailsOf(one.Value.Target, one.Value.IsLink)));
            }
            return one.Error is Errno.Ok or Errno.ENOENT or Errno.EINVAL ? found : NtStatuses.Of(one.Error);
        }
        var unclear = new List<(int At, string Name, FileAttributes Entry)>();
        Errno error = await DirectoryListing.ReadAsync(_files, _caller, route.Here.Handle, Visit);
        if (error != Errno.Ok)
        {
            return NtStatuses.Of(error);
        }
        foreach ((int at, string name, FileAttributes entry) in unclear)
        {
            Place place = await _walk.FollowAsync(route, name, entry);
            Outcome<FileAttributes> now = await _files.GetAttrAsync(_caller, place.Target.Handle);
            found[at] = new FoundFile(name, DetailsOf(now.Failed ? place.Target : now.Value, place.IsLink));
        }
        return found;

        void Visit(string name, in FileAttributes entry, bool settled)
        {
            if (!WindowsPattern.Matches(pattern, name))
            {
                return;
            }
            if (!settled || (entry.Mode & ModeBits.TypeMask) == ModeBits.Symlink)
            {
                unclear.Add((found.Count, name, entry));
            }
            found.Add(new FoundFile(name, DetailsOf(entry, isLink: false)));
        }
    }

    /// <summary>
    /// Whether a file may be marked for deletion ([MS-FSA] section 2.1.5.15.3). It is deleted when the last handle is
    /// closed, which cannot report an error.
    /// </summary>
    public async ValueTask<NtStatus> MayDeleteAsync(OpenedFile file)
    {
        if (file.IsRoot || file.IsThroughLink)
        {
            return NtStatus.CannotDelete;
        }
        Outcome<FileAttributes> parent = await _files.GetAttrAsync(_caller, file.Parent.Here.Handle);
        Outcome<FileAttributes> now = await LookupAgainAsync(file);
        if (parent.Failed || now.Failed)
        {
            return NtStatuses.Of(parent.Failed ? parent.Error : now.Error);
        }
        NtStatus refusal = await _permissions.RefusalToDeleteAsync(parent.Value, now.Value);
        bool hasEntries = (now.Value.Mode & ModeBits.TypeMask) == ModeBits.Directory && now.Value.Names > 0;
        return refusal == NtStatus.Success && hasEntries ? NtStatus.DirectoryNotEmpty : refusal;
    }

    /// <summary>Gives a file another name, perhaps in another directory ([MS-FSA] section 2.1.5.15.11).</summary>
    /// <param name="replace">An existing file of that name is replaced atomically.</param>
    public async ValueTask<NtStatus> MoveAsync(OpenedFile file, string newPath, bool replace)
    {
        Outcome<(Route Route, string Name)> parent = await _walk.FindParentAsync(newPath);
        if (parent.Failed || file.IsRoot || parent.Value.Name.Length == 0)
        {
            return parent.Failed ? StatusOfPath(parent.Error) : NtStatus.AccessDenied;
        }
        if (await LookupAgainAsync(file) is { Failed: true } gone)
        {
            return NtStatuses.Of(gone.Error);
        }
        (Route route, string name) = parent.Value;
        Outcome<Place> there = await _walk.FindAsync(route, name);
        if (there.Failed && there.Error != Errno.ENOENT)
        {
            return StatusOfName(there.Error);
        }
        (FileHandle from, string oldName, FileHandle to) =
            (file.Parent.Here.Handle, file.Place.Name, route.Here.Handle);
        bool isSame = !there.Failed && from == to && there.Value.Name == oldName;
        NtStatus refusal =
            there.Failed || isSame ? NtStatus.Success : await RefusalToReplaceAsync(file, there.Value, replace);
        if (refusal != NtStatus.Success || (isSame && name == oldName))
        {
            return refusal;
        }
        Errno error;
        if (there.Failed || isSame)
        {
            error = await RenameAsync(from, oldName, to, name, RenameFlags.NoReplace);
        }
        else
        {
            // The replacement is atomic even if the target is spelled in a different case.
            error = await RenameAsync(from, oldName, to, there.Value.Name, RenameFlags.None);
            if (error == Errno.Ok && there.Value.Name != name)
            {
                error = await RenameAsync(to, there.Value.Name, to, name, RenameFlags.NoReplace);
            }
        }
        if (error == Errno.Ok)
        {
            foreach (OpenedFile other in _open.Where(o => o.Parent.Here.Handle == from && o.Place.Name == oldName
                && o.Place.Entry.Handle == file.Place.Entry.Handle))
            {
                (other.Parent, other.Place) = (route, other.Place with { Name = name });
            }
            if (file.WritesThrough)
            {
                // MOVEFILE_WRITE_THROUGH
                error = await SyncDirectoryAsync(to);
            }
        }
        return StatusOfName(error);
    }

    private async ValueTask<NtStatus> RefusalToReplaceAsync(OpenedFile file, Place there, bool replace)
    {
        if (!replace)
        {
            return NtStatus.ObjectNameCollision;
        }
        FileHandle replaced = there.Entry.Handle;
        bool isDenied = file.IsDirectory || (there.Target.Mode & ModeBits.TypeMask) == ModeBits.Directory
            || FileDetails.IsReadOnly(there.Entry)
            || _open.Any(o => !o.IsCleanedUp && o.Place.Entry.Handle == replaced)
            || await _locks.IsOpenElsewhereAsync(replaced);
        return isDenied ? NtStatus.AccessDenied : NtStatus.Success;
    }

    private async ValueTask<Errno> RenameAsync(FileHandle from, string oldName, FileHandle to, string name,
        RenameFlags flags)
    {
        Errno error =
            await _files.RenameAsync(_caller, from, WindowsName.ToBytes(oldName), to, WindowsName.ToBytes(name), flags);
        if (error == Errno.Ok)
        {
            _folded.Removed(from, oldName);
            _folded.Added(to, name);
        }
        return error;
    }

    /// <summary>Looks an open file's name up again; ENOENT if it now names another file.</summary>
    private async ValueTask<Outcome<FileAttributes>> LookupAgainAsync(OpenedFile file)
    {
        Outcome<FileAttributes> now =
            await _files.LookupAsync(_caller, file.Parent.Here.Handle, WindowsName.ToBytes(file.Place.Name));
        return now.Failed || now.Value.Handle == file.Place.Entry.Handle ? now : Errno.ENOENT;
    }

    /// <summary>Removes the name, unless somebody else has given it to another file since.</summary>
    private async ValueTask<Errno> RemoveAsync(OpenedFile file)
    {
        FileHandle parent = file.Parent.Here.Handle;
        byte[]? name = WindowsName.ToBytes(file.Place.Name);
        Outcome<FileAttributes> now = await LookupAgainAsync(file);
        if (now.Failed)
        {
            return now.Error is Errno.ENOENT or Errno.ESTALE ? Errno.Ok : now.Error;
        }
        Errno error = (now.Value.Mode & ModeBits.TypeMask) == ModeBits.Directory
            ? await _files.RmdirAsync(_caller, parent, name)
            : await _files.UnlinkAsync(_caller, parent, name);
        if (error == Errno.Ok)
        {
            _folded.Removed(parent, file.Place.Name);
        }
        // A directory that was opened for delete-on-close stays if it is not empty.
        return error == Errno.ENOTEMPTY ? Errno.Ok : error;
    }
}
