using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsClient.Mount.Fuse.FuseTimes;

namespace BfsClient.Mount.Fuse;

/// <summary>Requests that read or set the attributes of a file, or of the drive.</summary>
internal sealed class AttributeRequests(FileOperations files, FuseSessionOptions options, RequestTable requests,
    PathResolver paths, AttributeEncoder encoder, KernelView kernel, KernelPages pages, HandleTable handles,
    CopyUpDetector copyUps)
{
    /// <summary>STATX_BASIC_STATS and STATX_BTIME.</summary>
    private const uint BasicAndBirth = 0xfff;

    public ValueTask GetAttr(FuseRequest request, ref FuseReader reader)
    {
        // Old kernels send no body. The kernel passes an open file when it needs only the size, to read or to seek;
        // stat(2) comes without one.
        FuseGetAttrIn get = reader.Remaining >= Unsafe.SizeOf<FuseGetAttrIn>() ? reader.Take<FuseGetAttrIn>() : default;
        bool isForData = (get.Flags & FuseConstants.GetAttrHasHandle) != 0;
        if (isForData && handles.Find(get.FileHandle) is { } file
            && files.TryGetDirtySize(file, out FileAttributes attributes) && !pages.WouldExtend(attributes))
        {
            // With a TTL of zero, so that a later stat flushes and gets exact attributes.
            uint links = encoder.LinkCountToKeep(attributes);
            kernel.SizeOffered(request.Node.Packed, attributes.SizeBytes);
            kernel.Rights.NoteSent(attributes);
            requests.ReplyStruct(request, new FuseAttrOut { Attr = encoder.AttrOf(attributes) with { Nlink = links } });
            return default;
        }
        return ReplyAttributesAsync(request, files.GetAttrAsync(request.Caller, request.Node),
            SetAttrMask.None, isForData);
    }

    /// <summary>Adds the birth time. The kernel sends it only if a program wants that.</summary>
    public async ValueTask StatxAsync(FuseRequest request)
    {
        Outcome<FileAttributes> outcome =
            paths.OrAsFound(request, await files.GetAttrAsync(request.Caller, request.Node));
        if (outcome.Failed)
        {
            requests.ReplyError(request, outcome.Error);
            return;
        }
        await pages.BeforeReplyAsync(outcome);
        FileAttributes file = outcome.Value;
        encoder.NoteSent(file);
        requests.ReplyStruct(request, new FuseStatxOut
        {
            AttrValid = TtlSeconds(options.AttributeMicros),
            AttrValidNanos = TtlNanos(options.AttributeMicros),
            Mask = BasicAndBirth,
            BlockSize = AttributeEncoder.PreferredBytes,
            Nlink = file.Nlink,
            Uid = file.Uid,
            Gid = file.Gid,
            Mode = file.Mode,
            Inode = encoder.Numbers.Of(file.Handle),
            Size = file.SizeBytes,
            Blocks = file.Blocks512,
            Atime = TimeOf(file.AtimeNanos),
            Btime = TimeOf(file.BtimeNanos),
            Ctime = TimeOf(file.CtimeDateNanos),
            Mtime = TimeOf(file.MtimeNanos),
            // The kernel's encoding has the 12 bits of the major number in the middle of the minor number.
            RdevMajor = (file.Rdev >> 8) & 0xfff,
            RdevMinor = (file.Rdev & 0xff) | ((file.Rdev >> 12) & 0xfff00),
        });
    }

    public ValueTask SetAttr(FuseRequest request, ref FuseReader reader)
    {
        FuseSetAttrIn set = reader.Take<FuseSetAttrIn>();
        if (!reader.Ok)
        {
            return default;
        }
        // Truncating through a descriptor needs no permission but what it was opened with.
        const FuseAttrValid truncatesOpen = FuseAttrValid.FileHandle | FuseAttrValid.Size;
        OpenFile? open = (set.Valid & truncatesOpen) == truncatesOpen ? handles.Find(set.FileHandle) : null;
        SetAttrMask sets = MaskOf(set.Valid);
        if ((sets & SetAttrMask.Mode) != 0)
        {
            copyUps.NoteMetadataSet(request.Node);
        }
        SetAttrMask mask = sets | PrivilegesFor(request, sets, isOpen: open is not null);
        AttributeChange change = new(mask, set.Mode & ModeBits.Permissions, set.Uid, set.Gid, set.Size,
            Nanos(set.Atime, set.AtimeNanos), Nanos(set.Mtime, set.MtimeNanos));
        return WouldLosePrivileges(request, change) ? requests.Refuse(request, Errno.EPERM)
            : ReplyAttributesAsync(request, files.SetAttrAsync(request.Caller, request.Node, change, open), sets);
    }

    public ValueTask Access(FuseRequest request, ref FuseReader reader)
    {
        FuseAccessIn access = reader.Take<FuseAccessIn>();
        return !reader.Ok ? default
            : requests.ReplyStatusAsync(request, files.AccessAsync(request.Caller, request.Node, access.Mask));
    }

    public async ValueTask StatfsAsync(FuseRequest request)
    {
        Outcome<DriveStatistics> outcome = await files.StatfsAsync(request.Caller, request.Node);
        DriveStatistics drive = outcome.Value;
        requests.ReplyStruct(request, new FuseStatfsOut
        {
            Blocks = drive.Blocks,
            BlocksFree = drive.BlocksFree,
            BlocksAvailable = drive.BlocksAvailable,
            Files = drive.Inodes,
            FilesFree = drive.InodesFree,
            BlockSize = drive.BlockBytes,
            FragmentSize = drive.BlockBytes,
            NameLength = drive.NameMax,
        }, outcome.Error);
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

    /// <summary>
    /// Corrects the handling of setuid for overlayfs, whose requests look like others that mean something else.
    /// </summary>
    private SetAttrMask PrivilegesFor(FuseRequest request, SetAttrMask mask, bool isOpen) => mask switch
    {
        SetAttrMask.Size or (SetAttrMask.Uid | SetAttrMask.Gid) when !isOpen && copyUps.IsCopyUp(request.Node) =>
            SetAttrMask.KeepPrivileges,
        // A user is about to write through an overlay that root has mounted. The kernel wants setuid cleared, but FUSE
        // omits that from the request (fuse_setattr). The write itself will run as root, and keep the bit.
        SetAttrMask.None when request.Caller.Uid == 0 => SetAttrMask.LosePrivileges,
        _ => SetAttrMask.None,
    };

    /// <summary>
    /// Whether the replicas would silently clear bits that a capable caller keeps: those of an overlay's copy-up, and
    /// setgid for a group that the caller is not in.
    /// </summary>
    private bool WouldLosePrivileges(FuseRequest request, in AttributeChange change) => request.MayBeRetried
        && ((change.Mask & SetAttrMask.KeepPrivileges) != 0
            || ((change.Mask & (SetAttrMask.Mode | SetAttrMask.Gid)) == SetAttrMask.Mode
                && (change.Mode & ModeBits.SetGid) != 0 && kernel.Rights.LastOf(request.Node.Packed) is { } file
                && !files.IsInGroup(request.Caller, file.Gid)));

    /// <param name="sets">Of a SETATTR: the fields that it sets.</param>
    /// <param name="isForData">The request is for a read or seek, which needs the size and mtime applied, but shows no
    /// link count.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyAttributesAsync(FuseRequest request, ValueTask<Outcome<FileAttributes>> pending,
        SetAttrMask sets, bool isForData = false)
    {
        Outcome<FileAttributes> outcome = paths.OrAsFound(request, await pending);
        if (outcome.Failed)
        {
            requests.ReplyError(request, outcome.Error);
            return;
        }
        // During a truncation the kernel writes back no page, so an invalidation could wait for ever.
        if ((sets & SetAttrMask.Size) == 0)
        {
            await pages.BeforeReplyAsync(outcome);
        }
        uint links = outcome.Value.Nlink;
        if (isForData)
        {
            links = encoder.LinkCountToKeep(outcome.Value);
            kernel.NoteSent(outcome.Value);
        }
        else
        {
            encoder.NoteSent(outcome.Value);
        }
        if (request.Opcode == FuseOpcode.SetAttr)
        {
            if (!request.Abandoned)
            {
                kernel.Rights.Set(request.Node.Packed, sets);
            }
            kernel.SizeRaised(request.Node.Packed, request.Abandoned ? 0 : outcome.Value.SizeBytes);
        }
        long attributeMicros =
            links == outcome.Value.Nlink ? encoder.AttributeMicrosFor(request.Opcode, outcome.Value.Handle) : 0;
        requests.ReplyStruct(request, new FuseAttrOut
        {
            AttrValid = TtlSeconds(attributeMicros),
            AttrValidNanos = TtlNanos(attributeMicros),
            Attr = encoder.AttrOf(outcome.Value) with { Nlink = links },
        });
    }
}
