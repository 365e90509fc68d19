using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using static BfsClient.Mount.Rpc.FileTypes;

namespace BfsClient.Mount.Cache;

/// <summary>A mutation between <see cref="CacheUpdater.Begin"/> and <see cref="CacheUpdater.End"/>.</summary>
/// <param name="First">The file or directory that it names first.</param>
/// <param name="Second">The directory that it names second, if that is another.</param>
internal readonly record struct PendingMutation(CachedInode First, CachedInode? Second, CacheStamp Stamp);

/// <summary>Applies this mount's writes and mutations to the cache, or invalidates what they leave unknown.</summary>
internal sealed class CacheUpdater(ClientCache cache)
{
    private readonly InodeTable _inodes = cache.Inodes;
    private readonly DataCache _data = cache.Data;

    // Files without a name that are open here.
    private readonly HashSet<FileHandle> _orphans = [];

    /// <summary>Posted for each write and each completed mutation, before its caller gets the result.</summary>
    public EventQueue<Unit> Updates { get; } = new();

    public bool IsOrphan(FileHandle file) => _orphans.Contains(file);

    /// <summary>Mutations did not take effect as recorded, so the data and the set of orphans are wrong.</summary>
    public void InvalidateLocalEffects()
    {
        _data.InvalidateAll();
        _orphans.Clear();
    }

    /// <summary>Applies a write that has entered the write buffer to the cached data.</summary>
    /// <param name="appends">It goes to the end of the file as it is then.</param>
    /// <param name="maxFileBytes">A file that grows beyond this is evicted.</param>
    public void Write(CachedInode inode, ulong offset, ReadOnlySpan<byte> bytes, bool appends, int maxFileBytes)
    {
        NoteWrite(inode, bytes.Length);
        StoreWritten(inode, offset, bytes, appends, maxFileBytes);
    }

    /// <summary>The first half of <see cref="Write"/>.</summary>
    public void NoteWrite(CachedInode inode, int bytes)
    {
        inode.NoteWrite(_inodes.NextMutation(), bytes);
        Updates.Post(default);
    }

    /// <summary>
    /// The second half of <see cref="Write"/>. For an encrypted file it runs only when the data is sent.
    /// </summary>
    public void StoreWritten(CachedInode inode, ulong offset, ReadOnlySpan<byte> bytes, bool appends, int maxFileBytes)
    {
        if (inode.Data is not { } data)
        {
            return;
        }
        if (inode.ReshapesInFlight > 0 || !inode.IsValid(data.Stamp))
        {
            _data.Invalidate(inode);
            return;
        }
        data.HasAppended |= appends;
        _data.Write(data, appends ? (ulong)data.Length : offset, bytes, maxFileBytes);
    }

    /// <summary>All writes to the file have their results, predicted or real.</summary>
    public void EndWriting(CachedInode inode)
    {
        inode.NoteWritesEnded();
        if (inode is { Data: { } data, MutationsInFlight: 0 })
        {
            data.HasAppended = false;
            if ((ulong)data.Length != inode.Last.SizeBytes)
            {
                // Another mount has written to it too.
                _data.Invalidate(inode);
            }
        }
    }

    /// <summary>Until <see cref="End"/>, the inodes that the mutation names are neither served nor evicted.</summary>
    public PendingMutation Begin(Mutation mutation)
    {
        CacheStamp stamp = cache.Validity.Stamp(_inodes.LastMutation + 1);
        // The first is marked before the second is added, which could evict it.
        CachedInode first = _inodes.GetOrAdd(mutation.File);
        first.BeginMutation(_inodes.NextMutation(), stamp);
        if (mutation.Reshapes)
        {
            first.BeginReshape();
        }
        CachedInode? second = mutation.SecondDirectory == default || mutation.SecondDirectory == mutation.File
            ? null : _inodes.GetOrAdd(mutation.SecondDirectory);
        second?.BeginMutation(_inodes.NextMutation(), stamp);
        return new PendingMutation(first, second, stamp with { Mutation = _inodes.LastMutation });
    }

    /// <param name="isLeased">The lease covers the mutation's result.</param>
    public void End(in PendingMutation pending, Mutation mutation, Errno status, bool isLeased)
    {
        long number = _inodes.NextMutation();
        Updates.Post(default);
        (CachedInode first, CachedInode? second) = (pending.First, pending.Second);
        if (mutation.Reshapes)
        {
            first.EndReshape();
        }
        if (status != Errno.Ok && mutation.Op is FileOp.Write or FileOp.WriteParts or FileOp.Attach
            or FileOp.WriteBlocks)
        {
            _data.Invalidate(first);
        }
        if (status == Errno.EDQUOT && mutation.Op is not (FileOp.WriteParts or FileOp.WriteBlocks or FileOp.Rename))
        {
            // Nothing changed. A program that keeps retrying must not keep the directory uncached for others.
            first.EndUnchanged(number);
            second?.EndUnchanged(number);
            return;
        }
        if (status == Errno.Ok && mutation.Reshapes)
        {
            Reshape(first, mutation);
        }
        DentryCache? firstDentries = first.DentriesAfterMutation();
        DentryCache? secondDentries = second is null ? firstDentries : second.DentriesAfterMutation();
        first.EndMutation(number, mutation.Result.Of(first.Handle), isLeased);
        second?.EndMutation(number, mutation.Result.Of(second.Handle), isLeased);
        if (status != Errno.Ok)
        {
            _data.Invalidate(first);
            return;
        }
        cache.Access.NoteAccepted(mutation.Credentials.Uid);
        if (mutation.Credentials.Uid == 0 && RequiresUnsquashedRoot(mutation))
        {
            cache.Access.NoteRootUnsquashed();
        }
        Apply(mutation, pending, isLeased, firstDentries, secondDentries);
    }

    /// <summary>Whether a successful mutation by root would have failed, or differed, for a squashed root.</summary>
    private static bool RequiresUnsquashedRoot(Mutation mutation) => mutation switch
    {
        CreateMutation => !mutation.Result.Existed && mutation.Result.Created.Uid == 0,
        // The attributes are those of the file, or of the directory that lost a name.
        { Op: FileOp.Write or FileOp.WriteParts or FileOp.WriteBlocks } or SetAttrMutation or RemoveMutation
            or RenameMutation =>
            AccessCache.DeniesSquashedWrite(mutation.Result.First),
        _ => false,
    };

    /// <summary>Only a truncation with no other mutation in flight can be applied to the cached data.</summary>
    private void Reshape(CachedInode inode, Mutation mutation)
    {
        if (inode.Data is not { } data)
        {
            return;
        }
        if (mutation is SetAttrMutation && inode.MutationsInFlight == 1 && inode.IsValid(data.Stamp))
        {
            _data.Resize(data, mutation.Result.First.SizeBytes);
        }
        else
        {
            _data.Invalidate(inode);
        }
    }

    /// <summary>Updates dentries, and the inodes behind them, after a successful mutation.</summary>
    /// <param name="first">The dentries of the directory that it names first, if cached; likewise the second.</param>
    private void Apply(Mutation mutation, in PendingMutation pending, bool isLeased, DentryCache? first,
        DentryCache? second)
    {
        MutationResult result = mutation.Result;
        ChangeTime time = isLeased ? ChangeTime.Of(result.First) : default;
        if (result.Unlinked != default)
        {
            if (result.IsOrphaned)
            {
                _orphans.Add(result.Unlinked);
            }
            UpdateLinks(result.Unlinked, links: -1, time);
        }
        switch (mutation)
        {
            case CreateMutation create:
                _inodes.SetDentry(first, create.Name, result.Created.Handle);
                StoreCreated(create, pending, isLeased);
                break;
            case RemoveMutation remove:
                _inodes.SetDentry(first, remove.Name, default);
                break;
            case RenameMutation rename:
                ApplyRename(rename, pending, first, second, time);
                break;
            case LinkMutation link:
                _orphans.Remove(link.File);
                _inodes.SetDentry(second, link.Name, link.File);
                break;
            case OpaqueMutation { Op: FileOp.CreateUnnamed }:
                _orphans.Add(result.Created.Handle);
                StoreCreated(mutation, pending, isLeased);
                break;
            case SetAttrMutation { Reshapes: true } when result.First.SizeBytes == 0
                && pending.First is { MutationsInFlight: 0, Data: null }:
                cache.StoreData(pending.First, result.First, pending.Stamp.ForReply(isLeased), []);
                break;
            case OpaqueMutation { Op: FileOp.ReleaseOrphan }:
                _orphans.Remove(mutation.File);
                Invalidate(pending.First);
                break;
        }
    }

    /// <summary>Caches the new inode, unless another call has already found and mutated it.</summary>
    private void StoreCreated(Mutation mutation, in PendingMutation pending, bool isLeased)
    {
        FileAttributes created = mutation.Result.Created;
        CacheStamp stamp = pending.Stamp.ForReply(isLeased);
        // Added even without a lease, as it is about to be used.
        CachedInode inode = _inodes.GetOrAdd(created.Handle);
        byte[]? name = (mutation as CreateMutation)?.Name;
        inode.NoteFoundIn(mutation.File, name);
        inode.NoteName(mutation.File, name);
        if (inode.MutationsInFlight > 0 || _inodes.LastMutationOf(created.Handle) > stamp.Mutation
            || !inode.Store(created, stamp))
        {
            return;
        }
        if (created.SizeBytes == 0 && IsRegular(created) && !mutation.Result.Existed)
        {
            cache.StoreData(inode, created, stamp, []);
        }
        if (mutation.Op == FileOp.Mkdir && isLeased)
        {
            DentryCache dentries = inode.DentriesToFill(stamp);
            (dentries.CompleteBelow, dentries.Parent) = (FileLimits.EndCookie, mutation.File);
            uint rights = created.Uid == mutation.Credentials.Uid
                ? created.Mode >> 6 & (AccessMask.Execute | AccessMask.Read) : 0;
            inode.Grant(mutation.Credentials, rights);
        }
    }

    /// <summary>A file was unlinked or renamed, which gives it the directory's change time.</summary>
    /// <param name="time">Zero if unknown.</param>
    private void UpdateLinks(FileHandle handle, int links, ChangeTime time)
    {
        CachedInode inode = _inodes.GetOrAdd(handle);
        if (time == default || !inode.TryUpdateLinks(_inodes.LastMutation, links, time))
        {
            Invalidate(inode);
        }
    }

    private void ApplyRename(RenameMutation rename, in PendingMutation pending, DentryCache? from,
        DentryCache? to, ChangeTime time)
    {
        if ((rename.Flags & RenameFlags.Whiteout) != 0 || from is null || to is null
            || !from.TryFind(rename.Name, out FileHandle moved) || moved == default
            || !to.TryFind(rename.NewName, out FileHandle replaced))
        {
            // Some inode has a new change time, and the result does not say which.
            InvalidateAllExcept(pending);
            return;
        }
        if (moved == replaced)
        {
            // Both names lead to the same file, so the rename changes nothing.
            return;
        }
        FileHandle exchanged = (rename.Flags & RenameFlags.Exchange) != 0 ? replaced : default;
        _inodes.SetDentry(from, rename.Name, exchanged);
        _inodes.SetDentry(to, rename.NewName, moved);
        UpdateLinks(moved, links: 0, time);
        if (exchanged != default)
        {
            UpdateLinks(exchanged, links: 0, time);
        }
    }

    private void Invalidate(CachedInode inode)
    {
        inode.Invalidate(_inodes.LastMutation);
        _data.Invalidate(inode);
    }

    private void InvalidateAllExcept(in PendingMutation pending)
    {
        bool hasFirst = pending.First.TryGetValid(out FileAttributes first);
        FileAttributes second = default;
        bool hasSecond = pending.Second?.TryGetValid(out second) ?? false;
        _inodes.InvalidateAll();
        // Each keeps its own stamp, which has no lease if the result had none.
        long number = _inodes.LastMutation;
        if (hasFirst)
        {
            pending.First.Store(first, pending.First.Stamp with { Mutation = number });
        }
        if (hasSecond)
        {
            pending.Second!.Store(second, pending.Second.Stamp with { Mutation = number });
        }
    }
}
