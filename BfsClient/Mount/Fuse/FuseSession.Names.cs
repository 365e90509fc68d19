using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Starting a session, names, attributes.
internal sealed partial class FuseSession
{
    private const long NanosPerSecond = 1_000_000_000;
    private const long MicrosPerSecond = 1_000_000;
    private const uint PermissionBits = 0xFFF;

    /// <summary>
    /// st_blksize, a power of two. The C library's streams buffer this much, so that a small file is written by one
    /// request.
    /// </summary>
    private const uint PreferredBytes = 64 * 1024;

    /// <summary>
    /// The kernel features that the relay uses. Not READDIRPLUS_AUTO: listings bring attributes anyway, and with it "ls
    /// -l" looked up most files one by one (100 000 files: 5.2 s instead of 1.5 s, while a plain "ls" gained 0.1 s).
    /// </summary>
    private const FuseInitFlags Wanted = FuseInitFlags.AsyncRead | FuseInitFlags.AtomicTruncate
        | FuseInitFlags.ExportSupport
        | FuseInitFlags.PosixLocks | FuseInitFlags.FlockLocks
        | FuseInitFlags.BigWrites |
        FuseInitFlags.AutoInvalidateData | FuseInitFlags.DoReadDirPlus |
        FuseInitFlags.AsyncDirectIo | FuseInitFlags.ParallelDirOps | FuseInitFlags.AbortError | FuseInitFlags.MaxPages |
        FuseInitFlags.HandleKillPrivV2 | FuseInitFlags.InitExt | FuseInitFlags.HasExpireOnly |
        FuseInitFlags.DirectIoAllowMmap | FuseInitFlags.HasSyncFs;

    /// <summary>With these the kernel reads the ACLs of files that the caller does not own.</summary>
    private const FuseInitFlags WantedForAcls = FuseInitFlags.PosixAcl | FuseInitFlags.DontMask;

    private ValueTask Init(FuseRequest request, ref FuseReader reader)
    {
        FuseInitIn init = reader.Take<FuseInitIn>();
        ulong offered = init.Flags;
        if ((offered & (ulong)FuseInitFlags.InitExt) != 0 && reader.Remaining >= sizeof(uint))
        {
            offered |= (ulong)reader.Take<uint>() << 32;
        }
        if (!reader.Ok)
        {
            return default;
        }
        if (init.Major < FuseConstants.Major)
        {
            return Refuse(request, Errno.EPROTO);
        }
        ulong agreed = offered & (ulong)(Wanted | (_options.ExtendedAttributes ? WantedForAcls : 0));
        _missesSignals = (offered & (ulong)FuseInitFlags.OverIoUring) != 0 && init.Major == FuseConstants.Major
            && AcceptsRings();
        agreed |= _missesSignals ? (ulong)FuseInitFlags.OverIoUring : 0;
        _appendsUsePages = (agreed & (ulong)FuseInitFlags.DirectIoAllowMmap) == 0;
        ReceivesSyncFs = (agreed & (ulong)FuseInitFlags.HasSyncFs) != 0;
        FuseInitOut reply = new()
        {
            Major = FuseConstants.Major,
            Minor = init.Major > FuseConstants.Major ? FuseConstants.Minor : Math.Min(init.Minor, FuseConstants.Minor),
            MaxReadahead = Math.Min(init.MaxReadahead, (uint)_options.ReadaheadBytes),
            Flags = (uint)agreed,
            Flags2 = (uint)(agreed >> 32),
            MaxBackground = 64,
            CongestionThreshold = 48,
            MaxWrite = FuseConstants.MaxTransferBytes,
            MaxPages = (ushort)(FuseConstants.MaxTransferBytes / _options.PageBytes),
            TimeGranularity = 1,
        };
        ReplyStruct(request, reply);
        if (init.Major == FuseConstants.Major)
        {
            Started?.Invoke();
        }
        return default;
    }

    private ValueTask Lookup(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            // Export support: a node that the kernel has evicted, and that need not be a directory.
            : name.SequenceEqual("."u8) ? ReplyEntryAsync(request, _files.GetAttrAsync(request.Caller, request.Node))
            : LookUpAsync(request, name.ToArray());
    }

    private ValueTask GetAttr(FuseRequest request, ref FuseReader reader)
    {
        // Old kernels send no body. The kernel passes an open file when it needs only the size, to read or to seek;
        // stat(2) comes without one.
        FuseGetAttrIn get = reader.Remaining >= Unsafe.SizeOf<FuseGetAttrIn>() ? reader.Take<FuseGetAttrIn>() : default;
        bool isForData = (get.Flags & FuseConstants.GetAttrHasHandle) != 0;
        if (isForData && _handles.Find(get.FileHandle) is { } file
            && _files.TryGetDirtySize(file, out FileAttributes attributes))
        {
            // With a TTL of zero, so that a later stat flushes and gets exact attributes.
            uint links = LinkCountToKeep(attributes);
            _kernel.SizeOffered(request.Node.Packed, attributes.SizeBytes);
            _kernel.Rights.NoteSent(attributes);
            ReplyStruct(request, new FuseAttrOut { Attr = AttrOf(attributes) with { Nlink = links } });
            return default;
        }
        return ReplyAttributesAsync(request, _files.GetAttrAsync(request.Caller, request.Node), isForData);
    }

    private ValueTask SetAttr(FuseRequest request, ref FuseReader reader)
    {
        FuseSetAttrIn set = reader.Take<FuseSetAttrIn>();
        if (!reader.Ok)
        {
            return default;
        }
        // Truncating through a descriptor needs no permission but what it was opened with.
        OpenFile? open = (set.Valid & FuseAttrValid.FileHandle) != 0 ? _handles.Find(set.FileHandle) : null;
        open = (set.Valid & FuseAttrValid.Size) != 0 ? open : null;
        SetAttrMask mask = request.Sets = MaskOf(set.Valid);
        if ((mask & SetAttrMask.Mode) != 0)
        {
            _copyUps.NoteMetadataSet(request.Node);
        }
        mask |= PrivilegesFor(request, mask, isOpen: open is not null);
        AttributeChange change = new(mask, set.Mode & PermissionBits, set.Uid, set.Gid, set.Size,
            Nanos(set.Atime, set.AtimeNanos), Nanos(set.Mtime, set.MtimeNanos));
        return WouldLosePrivileges(request, change) ? Refuse(request, Errno.EPERM)
            : ReplyAttributesAsync(request, _files.SetAttrAsync(request.Caller, request.Node, change, open));
    }

    private static SetAttrMask MaskOf(FuseAttrValid valid)
    {
        SetAttrMask mask =
            (SetAttrMask)(valid & (FuseAttrValid.Mode | FuseAttrValid.Uid | FuseAttrValid.Gid | FuseAttrValid.Size));
        if ((valid & FuseAttrValid.Atime) != 0)
        {
            mask |= (valid & FuseAttrValid.AtimeNow) != 0 ? SetAttrMask.AtimeNow : SetAttrMask.Atime;
        }
        if ((valid & FuseAttrValid.Mtime) != 0)
        {
            mask |= (valid & FuseAttrValid.MtimeNow) != 0 ? SetAttrMask.MtimeNow : SetAttrMask.Mtime;
        }
        return mask;
    }

    private ValueTask Symlink(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        ReadOnlySpan<byte> target = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            : ReplyCreatedAsync(request, name.ToArray(), _files.Cache.LeaseStampOf(request.Node),
                _files.SymlinkAsync(request.Caller, request.Node, name, target));
    }

    private ValueTask Mknod(FuseRequest request, ref FuseReader reader)
    {
        FuseMknodIn mknod = reader.Take<FuseMknodIn>();
        ReadOnlySpan<byte> name = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            : ReplyCreatedAsync(request, name.ToArray(), _files.Cache.LeaseStampOf(request.Node),
                _files.MknodAsync(request.Caller, request.Node, name, Masked(mknod.Mode, mknod.Umask), mknod.Rdev));
    }

    private ValueTask Mkdir(FuseRequest request, ref FuseReader reader)
    {
        FuseMkdirIn mkdir = reader.Take<FuseMkdirIn>();
        ReadOnlySpan<byte> name = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            : ReplyCreatedAsync(request, name.ToArray(), _files.Cache.LeaseStampOf(request.Node),
                _files.MkdirAsync(request.Caller, request.Node, name,
                    Masked(mkdir.Mode & PermissionBits, mkdir.Umask)));
    }

    /// <summary>
    /// Moves the bits that the umask clears to <see cref="ModeBits.Withheld"/>. There are none if the kernel has
    /// applied the umask.
    /// </summary>
    private static uint Masked(uint mode, uint umask) =>
        (mode & ~umask) | ((mode & umask) << ModeBits.WithheldShift & ModeBits.Withheld);

    private ValueTask Unlink(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        if (!reader.Ok || TooLong(name))
        {
            return reader.Ok ? Refuse(request, Errno.ENAMETOOLONG) : default;
        }
        FileHandle file = _dentries.NodeAt(request.Node, name);
        bool keepsName = _linkCounts.Removing(file.Packed);
        ValueTask<Errno> removal = _files.UnlinkAsync(request.Caller, request.Node, name, file);
        return ReplyStatusAsync(request, keepsName ? CountRemovalAsync(request, file, removal) : removal);
    }

    private async ValueTask<Errno> CountRemovalAsync(FuseRequest request, FileHandle file, ValueTask<Errno> removal)
    {
        Errno status = await removal;
        _linkCounts.Removed(file.Packed, request.Caller.Pid, status == Errno.Ok);
        KeepTicking();
        return status;
    }

    private ValueTask Rmdir(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            : ReplyStatusAsync(request, _files.RmdirAsync(request.Caller, request.Node, name));
    }

    private ValueTask Rename(FuseRequest request, ref FuseReader reader)
    {
        FuseRenameIn rename = reader.Take<FuseRenameIn>();
        return RenameTo(request, rename.NewDirectory, 0, ref reader);
    }

    private ValueTask Rename2(FuseRequest request, ref FuseReader reader)
    {
        FuseRename2In rename = reader.Take<FuseRename2In>();
        return RenameTo(request, rename.NewDirectory, rename.Flags, ref reader);
    }

    private ValueTask RenameTo(FuseRequest request, ulong newDirectory, uint flags, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        ReadOnlySpan<byte> newName = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) || TooLong(newName) ? Refuse(request, Errno.ENAMETOOLONG)
            : (flags & ~(uint)(RenameFlags.NoReplace | RenameFlags.Exchange | RenameFlags.Whiteout)) != 0
                ? Refuse(request, Errno.EINVAL)
            : ReplyStatusAsync(request, RenameAsync(request, name.ToArray(), FileHandle.Unpack(newDirectory),
                newName.ToArray(), (RenameFlags)flags));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> RenameAsync(FuseRequest request, byte[] name, FileHandle newParent, byte[] newName,
        RenameFlags flags)
    {
        KernelDentries.Place from = new(request.Node, name, _files.Cache.LeaseStampOf(request.Node));
        KernelDentries.Place to = new(newParent, newName, _files.Cache.LeaseStampOf(newParent));
        FileHandle replaced = _dentries.NodeAt(newParent, newName);
        bool exchanges = (flags & RenameFlags.Exchange) != 0;
        bool keepsName = !exchanges && _linkCounts.Removing(replaced.Packed);
        ValueTask<Errno> rename =
            _files.RenameAsync(request.Caller, request.Node, name, newParent, newName, flags, replaced);
        Errno status = await (keepsName ? CountRemovalAsync(request, replaced, rename) : rename);
        if (status == Errno.Ok)
        {
            _dentries.Renamed(from, to, exchanges);
        }
        return status;
    }

    private ValueTask Link(FuseRequest request, ref FuseReader reader)
    {
        FuseLinkIn link = reader.Take<FuseLinkIn>();
        ReadOnlySpan<byte> name = reader.Name();
        return !reader.Ok ? default
            : TooLong(name) ? Refuse(request, Errno.ENAMETOOLONG)
            : LinkAsync(request, FileHandle.Unpack(link.OldNodeId), name.ToArray());
    }

    /// <summary>The kernel does not look the source up again after ENOENT, which a replaced file gives.</summary>
    private async ValueTask LinkAsync(FuseRequest request, FileHandle file, byte[] name)
    {
        bool isFirst = !_retries.HasFailed(request.Caller.Pid);
        long stamp = _files.Cache.LeaseStampOf(request.Node);
        Errno path = isFirst ? await _dentries.CheckAsync(request.Caller, file) : Errno.Ok;
        Outcome<FileAttributes> linked =
            path != Errno.Ok ? path : await _files.LinkAsync(request.Caller, file, request.Node, name);
        ReplyNamed(request, name, stamp, isFirst && linked.Error == Errno.ENOENT ? Errno.ESTALE : linked);
    }

    private async ValueTask ReadlinkAsync(FuseRequest request)
    {
        int head = Unsafe.SizeOf<FuseOutHeader>();
        byte[] buffer = _readBuffers.Rent(FileLimits.MaxSymlinkBytes);
        Outcome<int> outcome = await ReadTargetAsync(request, buffer.AsMemory(head));
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
        }
        else
        {
            ReplyMessage(request, buffer.AsSpan(0, head + outcome.Value), Errno.Ok);
        }
        _readBuffers.Return(buffer);
    }

    private ValueTask Access(FuseRequest request, ref FuseReader reader)
    {
        FuseAccessIn access = reader.Take<FuseAccessIn>();
        return !reader.Ok
            ? default : ReplyStatusAsync(request, _files.AccessAsync(request.Caller, request.Node, access.Mask));
    }

    private async ValueTask StatfsAsync(FuseRequest request)
    {
        Outcome<DriveStatistics> outcome = await _files.StatfsAsync(request.Caller, request.Node);
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        DriveStatistics drive = outcome.Value;
        ReplyStruct(request, new FuseStatfsOut
        {
            Blocks = drive.Blocks,
            BlocksFree = drive.BlocksFree,
            BlocksAvailable = drive.BlocksAvailable,
            Files = drive.Inodes,
            FilesFree = drive.InodesFree,
            BlockSize = drive.BlockBytes,
            FragmentSize = drive.BlockBytes,
            NameLength = drive.NameMax,
        });
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyEntryAsync(FuseRequest request, ValueTask<Outcome<FileAttributes>> pending)
    {
        Outcome<FileAttributes> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        ReplyStruct(request, EntryOf(outcome.Value));
    }

    /// <param name="isForData">A read or seek must have the size and mtime applied, and shows no link count.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyAttributesAsync(FuseRequest request, ValueTask<Outcome<FileAttributes>> pending,
        bool isForData = false)
    {
        Outcome<FileAttributes> outcome = OrAsFound(request, await pending);
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        uint links = outcome.Value.Nlink;
        if (isForData)
        {
            links = LinkCountToKeep(outcome.Value);
            _kernel.NoteSent(outcome.Value);
        }
        else
        {
            NoteSent(outcome.Value);
        }
        if (request is { Opcode: FuseOpcode.SetAttr, Abandoned: false })
        {
            _kernel.Rights.Set(request.Node.Packed, request.Sets);
        }
        if (request.Opcode == FuseOpcode.SetAttr)
        {
            NoteExtended(request, request.Node.Packed, outcome.Value.SizeBytes);
        }
        long attributeMicros =
            links == outcome.Value.Nlink ? AttributeMicrosFor(request.Opcode, outcome.Value.Handle) : 0;
        ReplyStruct(request, new FuseAttrOut
        {
            AttrValid = (ulong)(attributeMicros / MicrosPerSecond),
            AttrValidNanos = (uint)(attributeMicros % MicrosPerSecond * 1000),
            Attr = AttrOf(outcome.Value) with { Nlink = links },
        });
    }

    /// <summary>
    /// The kernel applies the attributes in these replies whenever their thread runs, even after a later open or lock
    /// has invalidated them for another mount's change.
    /// </summary>
    private long AttributeMicrosFor(FuseOpcode opcode, FileHandle file) =>
        opcode is FuseOpcode.SetAttr or FuseOpcode.Link && !_files.IsDelegated(file) ? 0 : _options.AttributeMicros;

    /// <summary>Builds a dentry for the kernel, and counts the lookup.</summary>
    private FuseEntryOut EntryOf(in FileAttributes attributes, FuseOpcode opcode = FuseOpcode.Lookup)
    {
        NoteSent(attributes, lookups: 1);
        (long entryMicros, long attributeMicros) =
            (CachesDentries ? _options.EntryMicros : 0, AttributeMicrosFor(opcode, attributes.Handle));
        FileHandle node = _options.Root.NodeOf(attributes.Handle);
        return new FuseEntryOut
        {
            NodeId = node.Packed,
            Generation = node.Generation,
            EntryValid = (ulong)(entryMicros / MicrosPerSecond),
            EntryValidNanos = (uint)(entryMicros % MicrosPerSecond * 1000),
            AttrValid = (ulong)(attributeMicros / MicrosPerSecond),
            AttrValidNanos = (uint)(attributeMicros % MicrosPerSecond * 1000),
            Attr = AttrOf(attributes),
        };
    }

    /// <inheritdoc cref="KernelView.NoteSent"/>
    private void NoteSent(in FileAttributes attributes, ulong lookups = 0)
    {
        if (LinkCountToKeep(attributes) != attributes.Nlink)
        {
            // The kernel discards attributes that it requested before an invalidation; stat still gets them.
            InvalidateAttributes(attributes.Handle);
        }
        _kernel.NoteSent(attributes, lookups);
    }

    private uint LinkCountToKeep(in FileAttributes attributes) =>
        _linkCounts.NoteSent(attributes, _kernel.SizeOf(attributes.Handle.Packed));

    private FuseAttr AttrOf(in FileAttributes attributes) => new()
    {
        Inode = _inodeNumbers.Of(attributes.Handle),
        Size = attributes.SizeBytes,
        Blocks = attributes.Blocks512,
        Atime = Seconds(attributes.AtimeNanos),
        Mtime = Seconds(attributes.MtimeNanos),
        Ctime = Seconds(attributes.CtimeDateNanos),
        AtimeNanos = NanosOfSecond(attributes.AtimeNanos),
        MtimeNanos = NanosOfSecond(attributes.MtimeNanos),
        CtimeNanos = NanosOfSecond(attributes.CtimeDateNanos),
        Mode = attributes.Mode,
        Nlink = attributes.Nlink,
        Uid = attributes.Uid,
        Gid = attributes.Gid,
        Rdev = attributes.Rdev,
        BlockSize = PreferredBytes,
    };

    private static bool TooLong(ReadOnlySpan<byte> name) => name.Length > FileLimits.MaxNameBytes;

    /// <summary>Whole seconds, rounded down also before 1970.</summary>
    private static ulong Seconds(long nanos) =>
        (ulong)((nanos / NanosPerSecond) - (nanos % NanosPerSecond < 0 ? 1 : 0));

    private static uint NanosOfSecond(long nanos) =>
        (uint)(((nanos % NanosPerSecond) + NanosPerSecond) % NanosPerSecond);

    /// <summary>
    /// Times beyond what 64 bits of nanoseconds hold (years 1678 to 2262) become the last one that fits.
    /// </summary>
    private static long Nanos(ulong seconds, uint nanos)
    {
        const long most = long.MaxValue / NanosPerSecond;
        long whole = (long)seconds;
        return whole >= most ? long.MaxValue : whole <= -most ? -most * NanosPerSecond
            : (whole * NanosPerSecond) + Math.Min(nanos, NanosPerSecond - 1);
    }
}
