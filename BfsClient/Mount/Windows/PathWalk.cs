using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>A resolved path.</summary>
/// <param name="Name">As it is spelled in its directory; empty for the root.</param>
/// <param name="Entry">The directory entry: for a link, the link itself.</param>
/// <param name="Way">Ends at a link's target; at the entry itself for other files and for dangling links.</param>
internal readonly record struct Place(string Name, FileAttributes Entry, Route Way)
{
    public FileAttributes Target => Way.Here;

    public bool IsLink => (Entry.Mode & ModeBits.TypeMask) == ModeBits.Symlink;
}

/// <summary>The directories from the root to the current point of a path walk; the last entry may be a file.</summary>
internal sealed class Route
{
    private readonly List<FileAttributes> _steps;

    public Route(in FileAttributes root) => _steps = [root];

    public Route(Route other) => (_steps, Links) = ([.. other._steps], other.Links);

    public FileAttributes Here => _steps[^1];

    /// <summary>Symbolic links that were followed.</summary>
    public int Links { get; set; }

    public bool IsInDirectory => (Here.Mode & ModeBits.TypeMask) == ModeBits.Directory;

    public void Enter(in FileAttributes next) => _steps.Add(next);

    /// <summary>One step back; false at the root.</summary>
    public bool Leave()
    {
        bool leaves = _steps.Count > 1;
        _steps.RemoveRange(_steps.Count - 1, leaves ? 1 : 0);
        return leaves;
    }
}

/// <summary>
/// Resolves Windows paths case-insensitively. Symbolic links are followed while they stay on the drive; absolute ones
/// dangle, since the mount points on other machines are unknown.
/// </summary>
internal sealed class PathWalk(FileOperations files, Caller caller, FoldedNames folded, MountRoot mounted)
{
    /// <summary>As many as Linux follows (path_resolution(7)).</summary>
    private const int MaxLinks = 40;

    private static readonly string s_snapshots = WindowsName.FromBytes(SnapshotWire.DirectoryName);

    /// <summary>Finds the directory that has, or would have, the last name of a path; the root has none.</summary>
    /// <returns>ENOENT or ENOTDIR if there is no such directory, EINVAL for an invalid name.</returns>
    public async ValueTask<Outcome<(Route Parent, string Name)>> FindParentAsync(string path)
    {
        string[] names = path.Split('\\', StringSplitOptions.RemoveEmptyEntries);
        await mounted.RefreshAsync();
        Outcome<FileAttributes> root = await files.GetAttrAsync(caller, mounted.Handle);
        if (root.Failed)
        {
            return root.Error;
        }
        var route = new Route(root.Value);
        foreach (string name in names.SkipLast(1))
        {
            Errno error = await StepAsync(route, name);
            if (error != Errno.Ok)
            {
                return error;
            }
        }
        return route.IsInDirectory ? (route, names.LastOrDefault("")) : Errno.ENOTDIR;
    }

    /// <summary>Finds a name in the directory where the route ends.</summary>
    public async ValueTask<Outcome<Place>> FindAsync(Route parent, string name)
    {
        if (name.Length == 0)
        {
            return new Place("", parent.Here, parent);
        }
        Outcome<(string Name, FileAttributes Entry)> found = await LookupAsync(parent.Here.Handle, name);
        return found.Failed ? found.Error : await FollowAsync(parent, found.Value.Name, found.Value.Entry);
    }

    /// <summary>Resolves a name whose attributes are known.</summary>
    public async ValueTask<Place> FollowAsync(Route parent, string name, FileAttributes entry)
    {
        var way = new Route(parent);
        if ((entry.Mode & ModeBits.TypeMask) == ModeBits.Symlink && await FollowAsync(way, entry.Handle) == Errno.Ok)
        {
            return new Place(name, entry, way);
        }
        way = new Route(parent);
        way.Enter(entry);
        return new Place(name, entry, way);
    }

    private async ValueTask<Errno> StepAsync(Route route, string name)
    {
        if (!route.IsInDirectory)
        {
            return Errno.ENOTDIR;
        }
        Outcome<(string Name, FileAttributes Entry)> found = await LookupAsync(route.Here.Handle, name);
        if (found.Failed)
        {
            return found.Error;
        }
        if ((found.Value.Entry.Mode & ModeBits.TypeMask) == ModeBits.Symlink)
        {
            return await FollowAsync(route, found.Value.Entry.Handle);
        }
        route.Enter(found.Value.Entry);
        return Errno.Ok;
    }

    private async ValueTask<Errno> FollowAsync(Route route, FileHandle link)
    {
        byte[] target = new byte[FileLimits.MaxSymlinkBytes];
        Outcome<int> read = await files.ReadlinkAsync(caller, link, target);
        if (read.Failed)
        {
            return read.Error;
        }
        if (++route.Links > MaxLinks || read.Value == 0 || target[0] == '/')
        {
            return route.Links > MaxLinks ? Errno.ELOOP : Errno.ENOENT;
        }
        // Latin-1 maps each byte to one character, whatever the encoding.
        foreach (string name in Encoding.Latin1.GetString(target, 0, read.Value).Split('/',
            StringSplitOptions.RemoveEmptyEntries))
        {
            Errno error = name switch
            {
                "." => Errno.Ok,
                ".." => route.Leave() ? Errno.Ok : Errno.ENOENT,
                _ => await StepAsync(route, WindowsName.FromBytes(Encoding.Latin1.GetBytes(name))),
            };
            if (error != Errno.Ok)
            {
                return error;
            }
        }
        return Errno.Ok;
    }

    private async ValueTask<Outcome<(string Name, FileAttributes Entry)>> LookupAsync(FileHandle parent, string name)
    {
        if (WindowsName.ToBytes(name) is not { } bytes)
        {
            return Errno.EINVAL;
        }
        Outcome<FileAttributes> exact = await files.LookupAsync(caller, parent, bytes);
        if (exact.Error != Errno.ENOENT)
        {
            return exact.Failed ? exact.Error : (name, exact.Value);
        }
        Outcome<string?> other = await folded.FindAsync(parent, name);
        if (other is { Failed: false, Value: null } && parent == FileHandle.Root
            && WindowsName.Fold(name) == WindowsName.Fold(s_snapshots))
        {
            // No listing shows it.
            other = s_snapshots;
        }
        if (other.Failed || other.Value is not { } spelled || spelled == name)
        {
            return other.Failed ? other.Error : Errno.ENOENT;
        }
        Outcome<FileAttributes> found = await files.LookupAsync(caller, parent, WindowsName.ToBytes(spelled));
        return found.Failed ? found.Error : (spelled, found.Value);
    }
}
