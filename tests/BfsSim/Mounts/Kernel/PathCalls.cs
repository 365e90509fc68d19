using System.Text;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>System calls that take paths. After ESTALE each is repeated once, with all names looked up again.</summary>
internal sealed class PathCalls(Scheduler scheduler, FuseConnection connection, InodeCache inodes, DentryCache names)
{
    /// <summary>Stands for the kernel's own ENOENT in link(2): the cached inode has no links.</summary>
    public const Errno SourceRemoved = Errno.ENXIO;

    private const uint FileMode = 0x1a4, DirectoryMode = 0x1ed;

    private KernelLock RenameLock { get; } = new(scheduler);

    public Task<Outcome<KernelFile>> OpenAsync(KernelThread thread, string path, OpenFlags flags) =>
        InParentAsync(thread, path, (place, force) => OpenAsync(thread, place, flags, force));

    /// <returns>The size.</returns>
    public Task<Outcome<long>> StatAsync(KernelThread thread, string path) => RetryAsync<long>(thread, async force =>
    {
        Outcome<Inode> found = await names.WalkAsync(thread, path, force);
        return found.Failed ? found.Error : await inodes.RefreshAsync(thread, found.Value, Stale.All);
    });

    public Task<Outcome<ulong>> MkdirAsync(KernelThread thread, string path) =>
        InParentAsync(thread, path, (place, _) => MakeAsync(thread, place, FuseOpcode.Mkdir,
            [.. Bytes(new FuseMkdirIn { Mode = DirectoryMode }), .. Name(place.Name)]));

    public Task<Outcome<ulong>> SymlinkAsync(KernelThread thread, string target, string path) =>
        InParentAsync(thread, path, (place, _) => MakeAsync(thread, place, FuseOpcode.Symlink,
            [.. Name(place.Name), .. Name(target)]));

    /// <returns>The node that got the new name.</returns>
    public Task<Outcome<ulong>> LinkAsync(KernelThread thread, string from, string to) =>
        InParentAsync<ulong>(thread, to, async (place, force) =>
        {
            Outcome<Inode> source = await names.WalkAsync(thread, from, force);
            return source.Failed ? source.Error : await MakeAsync(thread, place, FuseOpcode.Link,
                [.. Bytes(new FuseLinkIn { OldNodeId = source.Value.Node }), .. Name(place.Name)], source.Value);
        });

    /// <summary>unlink(2) or rmdir(2), as the name demands.</summary>
    public Task<Outcome<ulong>> RemoveAsync(KernelThread thread, string path) =>
        InParentAsync<ulong>(thread, path, async (place, force) =>
        {
            using KernelLock locked = await place.Directory.Lock.LockAsync();
            Outcome<Dentry> found = await names.LookUpAsync(thread, place, force);
            Errno error = found.Failed ? found.Error : await inodes.CheckRightsAsync(thread, place.Directory);
            if (error != Errno.Ok)
            {
                return error;
            }
            Inode inode = found.Value.Inode;
            using KernelLock victim = await inode.Lock.LockAsync();
            FuseReply reply = await connection.CallAsync(thread,
                inode.IsDirectory ? FuseOpcode.Rmdir : FuseOpcode.Unlink, place.Directory.Node, Name(place.Name));
            if (!reply.Failed)
            {
                place.Directory.Stale = Stale.All;
                NoteUnlinked(inode);
            }
            if (reply.Error is Errno.Ok or Errno.ENOENT or Errno.EINTR)
            {
                inodes.Drop(found.Value);
            }
            return reply.Failed ? reply.Error : inode.Node;
        });

    /// <returns>False if the kernel took both names for the same file, and did nothing.</returns>
    public Task<Outcome<bool>> RenameAsync(KernelThread thread, string from, string to, bool exchanges) =>
        InParentAsync<bool>(thread, from, async (source, force) =>
        {
            Outcome<Place> target = await names.WalkToParentAsync(thread, to, force);
            if (target.Failed)
            {
                return target.Error;
            }
            using KernelLock? renaming =
                source.Directory == target.Value.Directory ? null : await RenameLock.LockAsync();
            return await WithLocksAsync(source.Directory, target.Value.Directory,
                () => RenameAsync(thread, source, target.Value, exchanges, force));
        });

    /// <summary>Opens a directory, reads it to the end and closes it. Its names and attributes are cached.</summary>
    public Task<Outcome<List<string>>> ListAsync(KernelThread thread, string path) =>
        RetryAsync<List<string>>(thread, async force =>
        {
            Outcome<Inode> found = path.Length == 0 ? inodes.Root : await names.WalkAsync(thread, path, force);
            Outcome<KernelFile> open = found.Failed
                ? found.Error : await OpenAsync(thread, found.Value, OpenFlags.ReadOnly);
            if (open.Failed)
            {
                return open.Error;
            }
            Outcome<List<string>> listed = await ReadDirectoryAsync(thread, open.Value);
            inodes.Put(open.Value);
            return listed;
        });

    private async Task<Outcome<T>> RetryAsync<T>(KernelThread thread, Func<bool, Task<Outcome<T>>> attempt)
    {
        Outcome<T> outcome = await attempt(false);
        if (outcome.Error == Errno.ESTALE)
        {
            connection.Tally.Add("calls repeated after ESTALE");
            Unpin(thread);
            outcome = await attempt(true);
        }
        Unpin(thread);
        return outcome;
    }

    private void Unpin(KernelThread thread)
    {
        thread.Pinned.ForEach(inodes.Put);
        thread.Pinned.Clear();
    }

    private Task<Outcome<T>> InParentAsync<T>(KernelThread thread, string path,
        Func<Place, bool, Task<Outcome<T>>> attempt) => RetryAsync<T>(thread, async force =>
        {
            Outcome<Place> place = await names.WalkToParentAsync(thread, path, force);
            return place.Failed ? place.Error : await attempt(place.Value, force);
        });

    private static async Task<T> WithLocksAsync<T>(Inode one, Inode other, Func<Task<T>> action)
    {
        using KernelLock first = await (one.Node < other.Node ? one : other).Lock.LockAsync();
        using KernelLock? second = one == other ? null : await (one.Node < other.Node ? other : one).Lock.LockAsync();
        return await action();
    }

    private async Task<Outcome<KernelFile>> OpenAsync(KernelThread thread, Place place, OpenFlags flags, bool force)
    {
        bool creates = flags.HasFlag(OpenFlags.Create), isExclusive = flags.HasFlag(OpenFlags.Exclusive);
        Outcome<Dentry> found = isExclusive ? Errno.ENOENT : await names.FindCachedAsync(thread, place, force);
        if (found.Error == Errno.ENOENT)
        {
            using KernelLock locked = await place.Directory.Lock.LockAsync(shared: !creates);
            found = await names.LookUpAsync(thread, place, force || isExclusive);
            if (found.Error == Errno.ENOENT && creates)
            {
                return await CreateAsync(thread, place, flags);
            }
        }
        if (found.Failed || isExclusive)
        {
            return found.Failed ? found.Error : Errno.EEXIST;
        }
        if (found.Value.Inode is { IsDirectory: false, IsRegular: false } link)
        {
            Outcome<Place> target = await names.ReadLinkAsync(thread, place.Directory, link);
            return target.Failed ? target.Error : await OpenAsync(thread, target.Value, flags, force);
        }
        return await OpenAsync(thread, found.Value.Inode, flags);
    }

    private async Task<Outcome<KernelFile>> OpenAsync(KernelThread thread, Inode inode, OpenFlags flags)
    {
        if (await inodes.CheckRightsAsync(thread, inode) is not Errno.Ok and var error)
        {
            return error;
        }
        flags &= ~OpenFlags.Create;
        FuseReply reply = await connection.CallAsync(thread, inode.IsDirectory ? FuseOpcode.OpenDir : FuseOpcode.Open,
            inode.Node, Bytes(new FuseOpenIn { Flags = (uint)flags }));
        if (reply.Failed)
        {
            return reply.Error;
        }
        KernelFile file = await FinishOpenAsync(inode, flags, reply.As<FuseOpenOut>());
        if (flags.HasFlag(OpenFlags.Truncate))
        {
            // The VFS truncates once more, which FUSE does in its cache only.
            using KernelLock locked = await inode.Lock.LockAsync();
            inode.Size = 0;
            await PageCache.TruncateAsync(inode, 0);
        }
        return file;
    }

    private async Task<Outcome<KernelFile>> CreateAsync(KernelThread thread, Place place, OpenFlags flags)
    {
        if (await inodes.CheckRightsAsync(thread, place.Directory) is not Errno.Ok and var error)
        {
            return error;
        }
        FuseCreateIn create = new() { Flags = (uint)flags, Mode = ModeBits.Regular | FileMode };
        FuseReply reply = await connection.CallAsync(thread, FuseOpcode.Create, place.Directory.Node,
            [.. Bytes(create), .. Name(place.Name)]);
        if (reply.Failed)
        {
            return reply.Error;
        }
        Dentry dentry = await names.AddAsync(thread, place, reply.As<FuseEntryOut>(), AttributeStamp.Always);
        place.Directory.Stale = Stale.All;
        return await FinishOpenAsync(dentry.Inode, flags, reply.As<FuseOpenOut>(Unsafe.SizeOf<FuseEntryOut>()));
    }

    private async Task<KernelFile> FinishOpenAsync(Inode inode, OpenFlags flags, FuseOpenOut opened)
    {
        KernelFile file = new(inode, flags & (OpenFlags.ReadWrite | OpenFlags.Append), opened);
        inode.References++;
        if (flags.HasFlag(OpenFlags.Truncate))
        {
            inodes.Invalidate(inode, Stale.Size | Stale.Times);
            inode.Size = 0;
            await PageCache.TruncateAsync(inode, 0);
        }
        else if (!file.KeepsPages)
        {
            await inodes.Pages.InvalidateAsync(inode, isByCall: true);
        }
        return file;
    }

    /// <param name="linked">The file that gets another name, if this is link(2).</param>
    private async Task<Outcome<ulong>> MakeAsync(KernelThread thread, Place place, FuseOpcode opcode, byte[] body,
        Inode? linked = null)
    {
        using KernelLock locked = await place.Directory.Lock.LockAsync();
        Errno error = (await names.LookUpAsync(thread, place, force: true)).Error switch
        {
            Errno.Ok => Errno.EEXIST,
            Errno.ENOENT => await inodes.CheckRightsAsync(thread, place.Directory),
            var other => other,
        };
        using KernelLock? source = linked is null ? null : await linked.Lock.LockAsync();
        if (error != Errno.Ok || linked?.Attributes.Nlink == 0)
        {
            return error != Errno.Ok ? error : SourceRemoved;
        }
        FuseReply reply = await connection.CallAsync(thread, opcode, place.Directory.Node, body);
        if (reply.Failed)
        {
            return reply.Error;
        }
        Dentry made = await names.AddAsync(thread, place, reply.As<FuseEntryOut>(), AttributeStamp.Always);
        place.Directory.Stale = Stale.All;
        return made.Inode.Node;
    }

    private async Task<Outcome<bool>> RenameAsync(KernelThread thread, Place from, Place to, bool exchanges, bool force)
    {
        Outcome<Dentry> source = await names.LookUpAsync(thread, from, force);
        Outcome<Dentry> target = source.Failed ? source : await names.LookUpAsync(thread, to, force || !exchanges);
        if (source.Failed || (target.Failed && (exchanges || target.Error != Errno.ENOENT)))
        {
            return target.Error;
        }
        (Dentry moved, Dentry? replaced) = (source.Value, target.Failed ? null : target.Value);
        if (moved.Inode == replaced?.Inode)
        {
            return false;
        }
        Errno error = await inodes.CheckRightsAsync(thread, from.Directory);
        if (error == Errno.Ok)
        {
            error = await inodes.CheckRightsAsync(thread, to.Directory);
        }
        if (error != Errno.Ok)
        {
            return error;
        }
        byte[] head = exchanges
            ? Bytes(new FuseRename2In { NewDirectory = to.Directory.Node, Flags = (uint)RenameFlags.Exchange })
            : Bytes(new FuseRenameIn { NewDirectory = to.Directory.Node });
        return await WithLocksAsync<Outcome<bool>>(moved.Inode, (replaced ?? moved).Inode, async () =>
        {
            FuseReply reply = await connection.CallAsync(thread, exchanges ? FuseOpcode.Rename2 : FuseOpcode.Rename,
                from.Directory.Node, [.. head, .. Name(from.Name), .. Name(to.Name)]);
            NoteRenamed(reply.Error, moved, replaced, to, exchanges);
            return reply.Failed ? reply.Error : true;
        });
    }

    private void NoteRenamed(Errno status, Dentry moved, Dentry? replaced, Place to, bool exchanges)
    {
        if (status is Errno.ENOENT or Errno.EINTR)
        {
            inodes.Drop(moved);
            inodes.Drop(replaced ?? moved);
        }
        if (status != Errno.Ok)
        {
            return;
        }
        moved.Parent.Stale = to.Directory.Stale = Stale.All;
        moved.Inode.Stale |= Stale.Times;
        if (exchanges)
        {
            names.Exchange(moved, replaced!);
            return;
        }
        if (replaced is not null)
        {
            NoteUnlinked(replaced.Inode);
        }
        names.Move(moved, to);
    }

    private void NoteUnlinked(Inode inode)
    {
        inodes.Invalidate(inode, Stale.Times);
        inode.Attributes = inode.Attributes with { Nlink = Math.Max(inode.Attributes.Nlink, 1) - 1 };
    }

    private async Task<Outcome<List<string>>> ReadDirectoryAsync(KernelThread thread, KernelFile directory)
    {
        List<string> listed = [];
        FuseReadIn read = new() { FileHandle = directory.Handle, Size = Page.Bytes };
        while (true)
        {
            using KernelLock locked = await directory.Inode.Lock.LockAsync(shared: true);
            AttributeStamp asked = inodes.Stamp;
            FuseReply reply =
                await connection.CallAsync(thread, FuseOpcode.ReadDirPlus, directory.Inode.Node, Bytes(read));
            if (reply.Failed || reply.Body.Length == 0)
            {
                return reply.Failed ? reply.Error : listed;
            }
            for (int at = 0; at < reply.Body.Length;)
            {
                FuseEntryOut entry = reply.As<FuseEntryOut>(at);
                FuseDirent dirent = reply.As<FuseDirent>(at += Unsafe.SizeOf<FuseEntryOut>());
                at += Unsafe.SizeOf<FuseDirent>();
                string name = Encoding.UTF8.GetString(reply.Body, at, (int)dirent.NameLength);
                (at, read.Offset) = (FuseConstants.Align8(at + name.Length), dirent.Offset);
                listed.Add(name);
                if (entry.NodeId != 0)
                {
                    await directory.Inode.Changed.UntilAsync(() => !directory.Inode.InLookup.Contains(name));
                    await names.AddAsync(thread, new Place(directory.Inode, name), entry, asked);
                }
            }
        }
    }
}
