using System.Text;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>The last component of a path, and the directory that the others lead to.</summary>
internal readonly record struct Place(Inode Directory, string Name);

/// <summary>
/// Cached names and the walk along a path (fs/namei.c, fs/fuse/dir.c). Paths begin at the root; symbolic links are
/// relative and have one component. Wherever "force" is set, cached names are looked up again (LOOKUP_REVAL).
/// </summary>
internal sealed class DentryCache(FuseConnection connection, InodeCache inodes)
{
    public async Task<Outcome<Place>> WalkToParentAsync(KernelThread thread, string path, bool force)
    {
        string[] names = path.Split('/');
        Inode directory = inodes.Root;
        for (int i = 0; ; i++)
        {
            if (await inodes.CheckRightsAsync(thread, directory) is not Errno.Ok and var error)
            {
                return error;
            }
            if (i == names.Length - 1)
            {
                return new Place(directory, names[i]);
            }
            Outcome<Inode> next = await FollowAsync(thread, new Place(directory, names[i]), force);
            if (next.Failed || !next.Value.IsDirectory)
            {
                return next.Failed ? next.Error : Errno.ENOTDIR;
            }
            directory = next.Value;
        }
    }

    public async Task<Outcome<Inode>> WalkAsync(KernelThread thread, string path, bool force)
    {
        Outcome<Place> place = await WalkToParentAsync(thread, path, force);
        return place.Failed ? place.Error : await FollowAsync(thread, place.Value, force);
    }

    /// <summary>The dentry if it is cached and valid, or turns out to be; else ENOENT (lookup_fast).</summary>
    public async Task<Outcome<Dentry>> FindCachedAsync(KernelThread thread, Place place, bool force)
    {
        if (!place.Directory.Children.TryGetValue(place.Name, out Dentry? dentry))
        {
            return Errno.ENOENT;
        }
        InodeCache.Pin(thread, dentry.Inode);
        if (!force && !inodes.HasPassed(dentry.ValidUntilMicros))
        {
            connection.Tally.Add("names found in the kernel's cache");
            return dentry;
        }
        Errno status = await RevalidateAsync(thread, dentry);
        if (status == Errno.ENOENT)
        {
            inodes.Drop(dentry);
        }
        return status == Errno.Ok ? dentry : status;
    }

    /// <summary>
    /// With the directory locked. Of several threads that miss a name one asks, and the others use its result.
    /// </summary>
    public async Task<Outcome<Dentry>> LookUpAsync(KernelThread thread, Place place, bool force)
    {
        (Inode directory, string name) = place;
        while (directory.InLookup.Contains(name) || directory.Children.ContainsKey(name))
        {
            await directory.Changed.UntilAsync(() => !directory.InLookup.Contains(name));
            if (await FindCachedAsync(thread, place, force) is { Error: not Errno.ENOENT } cached)
            {
                return cached;
            }
        }
        directory.InLookup.Add(name);
        AttributeStamp asked = inodes.Stamp;
        FuseReply reply = await connection.CallAsync(thread, FuseOpcode.Lookup, directory.Node, Name(name));
        Outcome<Dentry> found = reply.Failed
            ? reply.Error : await AddAsync(thread, place, reply.As<FuseEntryOut>(), asked);
        directory.InLookup.Remove(name);
        directory.Changed.WakeAll();
        return found;
    }

    /// <summary>Caches a name that a reply has brought. A directory's dentry moves here (d_splice_alias).</summary>
    public async Task<Dentry> AddAsync(KernelThread thread, Place place, FuseEntryOut entry, AttributeStamp asked)
    {
        SimulationException.Require(entry.NodeId != 0, "the kernel's model has no negative dentries");
        Inode inode = await inodes.GetAsync(thread, entry, asked);
        Dentry dentry = inode.Alias ?? new Dentry(place.Directory, place.Name, inode);
        inode.Alias = inode.IsDirectory ? dentry : null;
        Move(dentry, place);
        dentry.ValidUntilMicros = inodes.Deadline(entry.EntryValid, entry.EntryValidNanos);
        return dentry;
    }

    /// <summary>Gives a dentry another name, in the place of what had that. Its timeout stays (d_move).</summary>
    public void Move(Dentry dentry, Place to)
    {
        Unhash(dentry);
        Hash(dentry, to);
    }

    public void Exchange(Dentry one, Dentry other)
    {
        (Place first, Place second) = (new(one.Parent, one.Name), new(other.Parent, other.Name));
        Unhash(one);
        Unhash(other);
        Hash(one, second);
        Hash(other, first);
    }

    /// <summary>Reads a symbolic link, which is never cached, and gives the name that it leads to.</summary>
    public async Task<Outcome<Place>> ReadLinkAsync(KernelThread thread, Inode directory, Inode link)
    {
        FuseReply reply = await connection.CallAsync(thread, FuseOpcode.Readlink, link.Node, []);
        Errno error = reply.Failed ? reply.Error : await inodes.CheckRightsAsync(thread, directory);
        return error != Errno.Ok ? error : new Place(directory, Encoding.UTF8.GetString(reply.Body));
    }

    private async Task<Outcome<Inode>> FollowAsync(KernelThread thread, Place place, bool force)
    {
        Outcome<Dentry> found = await FindCachedAsync(thread, place, force);
        if (found.Error == Errno.ENOENT)
        {
            using KernelLock locked = await place.Directory.Lock.LockAsync(shared: true);
            found = await LookUpAsync(thread, place, force);
        }
        if (found.Failed)
        {
            return found.Error;
        }
        if (found.Value.Inode is { IsDirectory: false, IsRegular: false } link)
        {
            Outcome<Place> target = await ReadLinkAsync(thread, place.Directory, link);
            return target.Failed ? target.Error : await FollowAsync(thread, target.Value, force);
        }
        return found.Value.Inode;
    }

    /// <returns>ENOENT if the dentry is invalid: any error but EINTR means that, and so does another node.</returns>
    private async Task<Errno> RevalidateAsync(KernelThread thread, Dentry dentry)
    {
        AttributeStamp asked = inodes.Stamp;
        FuseReply reply = await connection.CallAsync(thread, FuseOpcode.Lookup, dentry.Parent.Node, Name(dentry.Name));
        if (reply.Failed)
        {
            return reply.Error == Errno.EINTR ? Errno.EINTR : Errno.ENOENT;
        }
        FuseEntryOut entry = reply.As<FuseEntryOut>();
        if (entry.NodeId != dentry.Inode.Node)
        {
            connection.Post(FuseOpcode.Forget, entry.NodeId, Bytes(1UL));
            return Errno.ENOENT;
        }
        await inodes.GetAsync(thread, entry, asked);
        dentry.ValidUntilMicros = inodes.Deadline(entry.EntryValid, entry.EntryValidNanos);
        return Errno.Ok;
    }

    /// <summary>The inode stays: the system call has pinned it.</summary>
    private static void Unhash(Dentry dentry)
    {
        if (dentry.IsHashed)
        {
            dentry.Parent.Children.Remove(dentry.Name);
            dentry.Inode.References--;
        }
    }

    private void Hash(Dentry dentry, Place place)
    {
        if (place.Directory.Children.TryGetValue(place.Name, out Dentry? replaced))
        {
            inodes.Drop(replaced);
        }
        (dentry.Parent, dentry.Name) = place;
        place.Directory.Children.Add(place.Name, dentry);
        dentry.Inode.References++;
    }
}
