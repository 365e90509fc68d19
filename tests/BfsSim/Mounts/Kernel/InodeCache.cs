using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>The connection's counters when a request was made: they decide whether its attributes are taken.</summary>
internal readonly record struct AttributeStamp(long Version, long Evictions)
{
    /// <summary>For replies whose attributes are taken whatever happened meanwhile.</summary>
    public static AttributeStamp Always => default;
}

/// <summary>Inodes, their attributes and their lifetime (fs/fuse/inode.c).</summary>
internal sealed class InodeCache
{
    private readonly Scheduler _scheduler;
    private readonly FuseConnection _connection;
    private readonly SortedDictionary<ulong, Inode> _inodes = [];
    private long _version = 1;
    private long _evictions = 1;

    public InodeCache(Scheduler scheduler, FuseConnection connection, SimRandom random)
    {
        (_scheduler, _connection) = (scheduler, connection);
        Pages = new PageCache(scheduler, connection, this, random);
        Root = _inodes[FuseConstants.RootId] = new Inode(FuseConstants.RootId, scheduler)
        {
            Attributes = new FuseAttr { Mode = ModeBits.Directory },
            References = 1,
        };
    }

    public Inode Root { get; }

    public PageCache Pages { get; }

    public IEnumerable<Inode> All => _inodes.Values;

    public AttributeStamp Stamp => new(_version, _evictions);

    public Inode? Find(ulong node) => _inodes.GetValueOrDefault(node);

    /// <summary>When a timeout in a reply ends. It counts from when the thread gets to it.</summary>
    public long Deadline(ulong seconds, uint nanos) =>
        seconds + nanos == 0 ? 0 : _scheduler.NowMicros + ((long)seconds * 1_000_000) + (nanos / 1000);

    public bool HasPassed(long deadlineMicros) => deadlineMicros <= _scheduler.NowMicros;

    /// <summary>Replies that are in flight are outdated, and so are these attributes.</summary>
    public void Invalidate(Inode inode, Stale stale)
    {
        inode.Version = ++_version;
        inode.Stale |= stale;
    }

    /// <summary>The inode that a reply names (fuse_iget), pinned for the system call.</summary>
    public async Task<Inode> GetAsync(KernelThread thread, FuseEntryOut entry, AttributeStamp asked)
    {
        if (!_inodes.TryGetValue(entry.NodeId, out Inode? inode))
        {
            inode = new Inode(entry.NodeId, _scheduler) { Attributes = entry.Attr, Size = (long)entry.Attr.Size };
            _inodes.Add(inode.Node, inode);
        }
        // An earlier inode of this node may have been changed and evicted since the request.
        bool mayBeOutdated = inode.Version == 0 && asked != AttributeStamp.Always && asked.Evictions != _evictions;
        Pin(thread, inode);
        inode.Lookups++;
        await ChangeAsync(inode, entry.Attr, Deadline(entry.AttrValid, entry.AttrValidNanos), asked);
        if (mayBeOutdated)
        {
            inode.Stale |= Stale.All;
        }
        return inode;
    }

    /// <summary>Asks for the attributes if the needed ones are invalid or have timed out.</summary>
    /// <param name="file">Named in the request, as read(2) does.</param>
    /// <returns>The size as stat(2) reports it: that of the reply, also if the kernel has discarded it.</returns>
    public async Task<Outcome<long>> RefreshAsync(KernelThread thread, Inode inode, Stale needed,
        KernelFile? file = null)
    {
        if ((inode.Stale & needed) == 0 && !HasPassed(inode.ValidUntilMicros))
        {
            return inode.Size;
        }
        AttributeStamp asked = Stamp;
        FuseReply reply = await _connection.CallAsync(thread, FuseOpcode.GetAttr, inode.Node, Bytes(file is null
            ? default : new FuseGetAttrIn { Flags = FuseConstants.GetAttrHasHandle, FileHandle = file.Handle }));
        if (reply.Failed)
        {
            return reply.Error;
        }
        FuseAttrOut got = reply.As<FuseAttrOut>();
        await ChangeAsync(inode, got.Attr, Deadline(got.AttrValid, got.AttrValidNanos), asked);
        return (long)got.Attr.Size;
    }

    /// <summary>With default_permissions each check of rights may ask. All programs are root's, and pass.</summary>
    public async Task<Errno> CheckRightsAsync(KernelThread thread, Inode inode) =>
        (await RefreshAsync(thread, inode, Stale.Rights)).Error;

    /// <summary>Takes attributes without looking at the pages (fuse_change_attributes_common).</summary>
    public void Take(Inode inode, in FuseAttr attributes, long validUntilMicros)
    {
        SimulationException.Require(((inode.Attributes.Mode ^ attributes.Mode) & ModeBits.TypeMask) == 0,
            $"node {inode.Node:x} has changed its type");
        (inode.Attributes, inode.Size, inode.Stale) = (attributes, (long)attributes.Size, Stale.None);
        (inode.Version, inode.ValidUntilMicros) = (++_version, validUntilMicros);
    }

    public static void Pin(KernelThread thread, Inode inode)
    {
        inode.References++;
        thread.Pinned.Add(inode);
    }

    /// <summary>With its last reference an inode is evicted, and the relay is told.</summary>
    public void Put(Inode inode)
    {
        if (--inode.References > 0)
        {
            return;
        }
        _inodes.Remove(inode.Node);
        if (inode.Attributes.Nlink > 0)
        {
            _evictions++;
        }
        PruneChildren(inode);
        _connection.Post(FuseOpcode.Forget, inode.Node, Bytes(inode.Lookups));
    }

    /// <summary>Takes a dentry out of the cache, with all below it (d_invalidate).</summary>
    public void Drop(Dentry dentry)
    {
        if (dentry.IsHashed)
        {
            dentry.Parent.Children.Remove(dentry.Name);
            PruneChildren(dentry.Inode);
            Put(dentry.Inode);
        }
    }

    /// <summary>A file is released in the background after its last reference.</summary>
    public void Put(KernelFile file)
    {
        const uint unlocksFlock = 2;
        if (--file.References == 0)
        {
            FuseReleaseIn release = new()
            {
                FileHandle = file.Handle,
                Flags = (uint)file.Flags,
                ReleaseFlags = file.HasUsedFlock ? unlocksFlock : 0,
                LockOwner = file.HasUsedFlock ? file.FlockOwner : 0,
            };
            _connection.Post(file.Inode.IsDirectory ? FuseOpcode.ReleaseDir : FuseOpcode.Release, file.Inode.Node,
                Bytes(release), ended: _ => Put(file.Inode));
        }
    }

    private void PruneChildren(Inode directory) => directory.Children.Values.ToList().ForEach(Drop);

    /// <summary>
    /// fuse_change_attributes. The new attributes count at once; the pages go afterwards, and meanwhile other threads
    /// may still find the old ones.
    /// </summary>
    private async Task ChangeAsync(Inode inode, FuseAttr attributes, long validUntilMicros, AttributeStamp asked)
    {
        if ((asked != AttributeStamp.Always && inode.Version > asked.Version) || inode.IsSizeUnstable)
        {
            _connection.Tally.Add("attribute replies that the kernel discarded");
            _connection.Trace?.Invoke($"discards attributes of {inode.Node:x}");
            return;
        }
        bool isResized = inode.Size != (long)attributes.Size;
        bool isModified = (inode.Attributes.Mtime, inode.Attributes.MtimeNanos)
            != (attributes.Mtime, attributes.MtimeNanos);
        Take(inode, attributes, validUntilMicros);
        if (inode.IsRegular && (isResized || isModified))
        {
            // Pages go from the front, so the last one of a large file stays for long.
            await (isResized ? _scheduler.YieldAsync() : _scheduler.PreemptAsync());
            if (isResized)
            {
                await PageCache.TruncateAsync(inode, (long)attributes.Size);
            }
            await Pages.InvalidateAsync(inode, isByCall: true);
        }
    }
}
