using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

// Opening, closing.
internal sealed partial class WindowsFileSystem
{
    private const uint NewFile = 0x1A4;
    private const uint NewDirectory = 0x1ED;

    /// <summary>Retries of an open whose name is created or removed concurrently.</summary>
    private const int MaxRaces = 8;

    /// <summary>
    /// CreateFile, with the dispositions as learn.microsoft.com ("CreateFileW function", "NtCreateFile function") and
    /// [MS-FSA] section 2.1.5.1 have them.
    /// </summary>
    /// <param name="path">From the root, with backslashes.</param>
    public async ValueTask<Opening> OpenAsync(string path, AccessRights access, FileMode mode,
        System.IO.FileAttributes attributes = 0, CreateOptions options = 0, FileShare share = ShareMode.All)
    {
        bool wantsDirectory = options.HasFlag(CreateOptions.Directory);
        bool deleteOnClose = options.HasFlag(CreateOptions.DeleteOnClose);
        Outcome<(Route Route, string Name)> parent = await _walk.FindParentAsync(path);
        if (parent.Failed)
        {
            return new Opening(StatusOfPath(parent.Error));
        }
        if (wantsDirectory && (mode is FileMode.Create or FileMode.Truncate))
        {
            return new Opening(NtStatus.InvalidParameter);
        }
        (Route route, string name) = parent.Value;
        bool isReadOnly = (attributes & System.IO.FileAttributes.ReadOnly) != 0;
        ShareMode sharing = new(UsesOf(access, options), share);
        for (int races = 0; ; races++)
        {
            Outcome<Place> place = await _walk.FindAsync(route, name);
            if (place.Failed && place.Error != Errno.ENOENT)
            {
                return new Opening(StatusOfName(place.Error));
            }
            Opening opening = mode switch
            {
                _ when !place.Failed => await OpenAsync(route, place.Value, access, mode, isReadOnly, options, sharing),
                FileMode.Open or FileMode.Truncate => new Opening(NtStatus.ObjectNameNotFound),
                _ when deleteOnClose && isReadOnly => new Opening(NtStatus.CannotDelete),
                _ when deleteOnClose && Permissions.IsProtected(route.Here) => new Opening(NtStatus.AccessDenied),
                _ => await MakeAsync(route, name, isReadOnly, wantsDirectory, sharing),
            };
            // Another client has created or removed the name since the lookup.
            bool raced = place.Failed
                ? opening.Status == NtStatus.ObjectNameCollision && mode != FileMode.CreateNew
                : opening.Status is NtStatus.ObjectNameNotFound or NtStatus.FileInvalid;
            if (!raced || races == MaxRaces)
            {
                if (opening.File is not null)
                {
                    opening.File.WritesThrough = options.HasFlag(CreateOptions.WriteThrough);
                    _open.Add(opening.File);
                }
                return opening;
            }
        }
    }

    /// <summary>A program has closed its handle: flushes its writes, and executes a pending deletion.</summary>
    public async ValueTask CleanupAsync(OpenedFile file, bool delete)
    {
        file.IsCleanedUp = true;
        Errno error = file.Data is null ? Errno.Ok : await WriteBackAsync(file.Data);
        if (delete)
        {
            error = await RemoveAsync(file);
        }
        await _locks.ReleaseAsync(file);
        if (error != Errno.Ok)
        {
            Lost?.Invoke(file.Place.Name, error);
        }
    }

    /// <summary>Windows has dropped its last reference to the file.</summary>
    public void Close(OpenedFile file)
    {
        if (_open.Remove(file))
        {
            Discard(file);
        }
    }

    /// <summary>Windows has lost the drive, and will send no more closes.</summary>
    public void CloseAll()
    {
        foreach (OpenedFile file in _open.ToArray())
        {
            Close(file);
        }
        _times.Clear();
    }

    private static FileShare UsesOf(AccessRights access, CreateOptions options) =>
        ((access & AccessRights.AnyRead) != 0 ? FileShare.Read : 0)
        | ((access & AccessRights.AnyWrite) != 0 ? FileShare.Write : 0)
        | ((access & (AccessRights.Delete | AccessRights.GenericAll)) != 0
            || options.HasFlag(CreateOptions.DeleteOnClose) ? FileShare.Delete : 0);

    private void Discard(OpenedFile file)
    {
        _locks.Forget(file);
        if (file.Data is not null)
        {
            _files.Release(file.Data);
        }
    }

    /// <summary>Checks the share mode against other machines, and only then empties the file.</summary>
    private async ValueTask<Opening> AdmitAsync(OpenedFile file, ShareMode sharing, bool existed, bool empties = false)
    {
        NtStatus status = (file.Place.Target.Mode & ModeBits.TypeMask) == ModeBits.Regular
            ? await _locks.OpenAsync(file, sharing) : NtStatus.Success;
        if (status == NtStatus.Success && empties)
        {
            var change = new AttributeChange(SetAttrMask.Size, 0, 0, 0, 0, 0, 0);
            status = NtStatuses.Of((await _files.SetAttrAsync(_caller, file.File, change, file.Data)).Error);
        }
        if (status == NtStatus.Success)
        {
            return new Opening(status, file, existed);
        }
        Discard(file);
        return new Opening(status);
    }

    private async ValueTask<Opening> MakeAsync(Route parent, string name, bool isReadOnly, bool wantsDirectory,
        ShareMode sharing)
    {
        FileHandle directory = parent.Here.Handle;
        OpenFile? data = null;
        FileAttributes made;
        if (wantsDirectory)
        {
            Outcome<FileAttributes> outcome =
                await _files.MkdirAsync(_caller, directory, WindowsName.ToBytes(name), NewDirectory);
            if (outcome.Failed)
            {
                return new Opening(NtStatuses.Of(outcome.Error));
            }
            made = outcome.Value;
        }
        else
        {
            // The creator of a read-only file may still write it ([MS-FSA] section 2.1.5.1.1).
            Outcome<OpenFile> outcome = await _files.CreateAsync(_caller, directory, WindowsName.ToBytes(name),
                isReadOnly ? NewFile & ~FileDetails.AnyWrite : NewFile, OpenMode.ReadWrite | OpenMode.Exclusive);
            if (outcome.Failed)
            {
                return new Opening(NtStatuses.Of(outcome.Error));
            }
            (data, made) = (outcome.Value, outcome.Value.Attributes);
        }
        _folded.Added(directory, name);
        Place place = await _walk.FollowAsync(parent, name, made);
        return await AdmitAsync(new OpenedFile { Parent = parent, Place = place, Data = data }, sharing,
            existed: false);
    }

    private async ValueTask<Opening> OpenAsync(Route parent, Place place, AccessRights access, FileMode mode,
        bool isReadOnly, CreateOptions options, ShareMode sharing)
    {
        bool empties = mode is FileMode.Create or FileMode.Truncate;
        bool writes = empties || (access & AccessRights.AnyWrite) != 0;
        bool reads = (access & AccessRights.AnyRead) != 0;
        var file = new OpenedFile { Parent = parent, Place = place };
        NtStatus refusal = file.IsDirectory switch
        {
            true when options.HasFlag(CreateOptions.NonDirectory) => NtStatus.FileIsADirectory,
            _ when mode == FileMode.CreateNew => NtStatus.ObjectNameCollision,
            true => empties ? NtStatus.FileIsADirectory : NtStatus.Success,
            false when options.HasFlag(CreateOptions.Directory) => NtStatus.NotADirectory,
            false => await RefusalToUseAsync(place.Target, reads, writes),
        };
        if (refusal == NtStatus.Success && options.HasFlag(CreateOptions.DeleteOnClose))
        {
            refusal = file.IsRoot || file.IsThroughLink ? NtStatus.CannotDelete
                : await _permissions.RefusalToDeleteAsync(parent.Here, place.Entry);
        }
        if (refusal != NtStatus.Success)
        {
            return new Opening(refusal);
        }
        if (access.HasFlag(AccessRights.MaximumAllowed) && (place.Target.Mode & ModeBits.TypeMask) == ModeBits.Regular)
        {
            reads = reads || await _permissions.MayReadAsync(place.Target);
            writes = writes || await _permissions.MayWriteAsync(place.Target);
        }
        if (file.IsDirectory || !(reads || writes))
        {
            return await AdmitAsync(file, sharing, existed: true);
        }
        OpenMode writing = reads ? OpenMode.ReadWrite : OpenMode.Write;
        OpenMode how = writes ? writing : OpenMode.Read | OpenMode.WithContent;
        Outcome<OpenFile> data = await _files.OpenAsync(_caller, place.Target.Handle, how);
        if (data.Failed)
        {
            return new Opening(NtStatuses.Of(data.Error));
        }
        FileShare uses = sharing.Uses | (reads ? FileShare.Read : 0) | (writes ? FileShare.Write : 0);
        Opening opening = await AdmitAsync(new OpenedFile { Parent = parent, Place = place, Data = data.Value },
            sharing with { Uses = uses }, existed: true, empties);
        if (empties && opening.Status == NtStatus.Success)
        {
            _times.Discard(file.File);
            if (isReadOnly)
            {
                await SetModeAsync(place.Target.Handle, place.Target.Mode & ~FileDetails.AnyWrite);
            }
        }
        return opening;
    }

    private async ValueTask<NtStatus> RefusalToUseAsync(FileAttributes file, bool reads, bool writes) =>
        (file.Mode & ModeBits.TypeMask) switch
        {
            _ when !reads && !writes => NtStatus.Success,
            _ when writes && file.Handle.IsOfSnapshot() => NtStatus.MediaWriteProtected,
            ModeBits.Regular =>
                (reads && !await _permissions.MayReadAsync(file)) || (writes && !await _permissions.MayWriteAsync(file))
                    ? NtStatus.AccessDenied : NtStatus.Success,
            // A dangling link can be renamed and deleted, but not read.
            ModeBits.Symlink => NtStatus.ObjectPathNotFound,
            _ => NtStatus.AccessDenied,
        };
}
