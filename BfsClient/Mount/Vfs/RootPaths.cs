using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Finds the path of an encrypted directory's root, whose names are all plain.</summary>
/// <param name="self">Used where the caller may not search or list a directory.</param>
internal sealed class RootPaths(RpcClient rpc, InodeTable inodes, DirectoryReader directories, Credentials self)
{
    /// <param name="top">The drive's root, or the directory that the client is confined to.</param>
    /// <returns>The names from the top down; ESTALE if the directory was removed.</returns>
    public async ValueTask<Outcome<byte[][]>> FindAsync(Credentials cred, FileHandle top, FileHandle root)
    {
        if (root == top)
        {
            return Array.Empty<byte[]>();
        }
        // The cached names are a guess, which saves listing the directories.
        List<PathStep> known = [new(root, default, [])];
        while (inodes.Find(known[^1].Directory)?.LastName is var (directory, name)
            && !known.Exists(step => step.Directory == directory))
        {
            known.Add(new PathStep(directory, default, name));
        }
        PathStep[] steps = await new PathFinder(rpc, self).CompleteAsync(cred, [.. known]);
        if (steps[^1].Directory == top && await LeadsToFirstAsync(cred, steps))
        {
            return steps[1..].Reverse().Select(step => step.Name).ToArray();
        }
        Outcome<FileAttributes> itself = await directories.LookUpAsync(cred, root, "."u8, call: null);
        if (itself.Failed)
        {
            return itself.Error == Errno.ENOENT ? Errno.ESTALE : itself.Error;
        }
        return itself.Value.Nlink == 0 ? Errno.ESTALE : Errno.EACCES;
    }

    private async ValueTask<bool> LeadsToFirstAsync(Credentials cred, PathStep[] steps)
    {
        foreach ((PathStep step, PathStep below) in steps[1..].Zip(steps))
        {
            Outcome<FileAttributes> found = await directories.LookUpAsync(cred, step.Directory, step.Name, call: null);
            if (found.Error == Errno.EACCES)
            {
                found = await directories.LookUpAsync(self, step.Directory, step.Name, call: null);
            }
            if (found.Failed || found.Value.Handle != below.Directory)
            {
                return false;
            }
        }
        return true;
    }
}
