using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Lookup and the operations that make names: Create, Mknod, Mkdir, Symlink, Link; and Readlink. What changes names
/// tells the attributes of the directories too: who did it asks for them next.
/// </summary>
public sealed partial class FileService
{
    /// <summary>What the mode of an operation that makes something says, but for the type.</summary>
    private const uint NewMode = ModeBits.Permissions | ModeBits.Withheld;

    private Errno Lookup(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveDirectory(handle, caller, 1, out uint parent);
        status = status == Errno.Ok ? CheckName(name) : status;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref _volume.GetInode(parent);
        uint number = name.SequenceEqual("."u8) ? parent
            : name.SequenceEqual(".."u8) ? directory.Parent
            : _directories.Find(directory, name);
        if (number == 0)
        {
            return Errno.ENOENT;
        }
        WriteAttributes(number, ref body);
        return Errno.Ok;
    }

    private Errno Create(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        uint mode = reader.U32();
        byte exclusive = reader.U8();
        if (!reader.Ok || exclusive > 1)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveDirectory(handle, caller, 1, out uint parent);
        status = status == Errno.Ok ? CheckName(name) : status;
        if (status != Errno.Ok)
        {
            return status;
        }
        uint existing = _directories.Find(_volume.GetInode(parent), name);
        // Who comes late has shown its programs that it was made.
        if (existing != 0 && exclusive == 0 && !caller.IsLate)
        {
            body.U8(1);
            WriteAttributes(existing, ref body);
            WriteAttributes(parent, ref body);
            return Errno.Ok;
        }
        body.U8(0);
        return MakeNode(parent, name, ModeBits.Regular | (mode & NewMode), 0, caller, ref body);
    }

    private Errno Mknod(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        uint mode = reader.U32();
        uint rdev = reader.U32();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveDirectory(handle, caller, 1, out uint parent);
        uint type = mode & ModeBits.TypeMask;
        type = type == 0 ? ModeBits.Regular : type;
        bool device = type is ModeBits.CharDevice or ModeBits.BlockDevice;
        return status != Errno.Ok ? status
            : !device && type is not (ModeBits.Regular or ModeBits.Fifo or ModeBits.Socket) ? Errno.EINVAL
            : device && !caller.MayMakeDevice(type, rdev) ? Errno.EPERM
            : MakeNode(parent, name, type | (mode & NewMode), device ? rdev : 0, caller, ref body);
    }

    private Errno Mkdir(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        uint mode = reader.U32();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveDirectory(handle, caller, 1, out uint parent);
        return status != Errno.Ok ? status
            : MakeNode(parent, name, ModeBits.Directory | (mode & NewMode), 0, caller, ref body);
    }

    private Errno Symlink(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        ReadOnlySpan<byte> target = reader.Name();
        if (!reader.Ok || target.Length == 0)
        {
            return reader.Ok ? Errno.ENOENT : Errno.EINVAL;
        }
        if (target.Length > FileLimits.MaxSymlinkBytes)
        {
            return Errno.ENAMETOOLONG;
        }
        Errno status = ResolveDirectory(handle, caller, 1, out uint parent);
        if (status == Errno.Ok)
        {
            status = MakeNode(parent, name, ModeBits.Symlink | 0x1ff, 0, caller, ref body, target);
        }
        return status;
    }

    private Errno Readlink(ref WireReader reader, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref _volume.GetInode(number);
        if (!inode.IsSymlink)
        {
            return Errno.EINVAL;
        }
        CopyOut(inode, 0, body.Reserve((int)inode.Size), pages: null, StatusBytes);
        return Errno.Ok;
    }

    /// <summary>
    /// What every new name in a directory needs: it is free, the caller may write there, there is room, and the inode
    /// that the client reserved.
    /// </summary>
    private Errno CheckNewName(uint parent, scoped ReadOnlySpan<byte> name, scoped in Caller caller, long moreBlocks,
        bool takesInode)
    {
        Errno status = CheckName(name);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref _volume.GetInode(parent);
        return IsDots(name) || _directories.Find(directory, name) != 0 ? Errno.EEXIST
            : directory.Nlink == 0 ? Errno.ENOENT
            : !caller.May(directory, 3) ? Errno.EACCES
            : directory.IsImmutable ? Errno.EPERM
            : IsFull(directory) || !HasRoomForNames(moreBlocks + (directory.HasDefaultList ? 1 : 0)
                + (caller.Rules > 1 && _directories.HasRoom(directory, name) ? 0 : Directory.MaxNewBlocks),
                takesInode, caller) ? Errno.ENOSPC
            : caller.Made != default && !IsReserved(caller.Made, caller.Client) ? Errno.ESTALE
            : Errno.Ok;
    }

    private bool IsFull(in Inode directory) => _volume.Version >= 8 && directory.Entries >= Directory.MaxEntries;

    private Errno MakeNode(uint parent, scoped ReadOnlySpan<byte> name, uint mode, uint rdev, scoped in Caller caller,
        ref WireWriter body, scoped ReadOnlySpan<byte> target = default)
    {
        bool isShort = caller.Rules > 1 && target.Length <= Inode.InlineBytes;
        Errno status = CheckNewName(parent, name, caller, moreBlocks: isShort ? 0 : 1,
            takesInode: caller.Made == default);
        if (status != Errno.Ok)
        {
            return status;
        }
        int blocks = target.Length > Inode.InlineBytes ? 1
            : _volume.Version >= 8 ? InheritedBlocks(_volume.GetInode(parent), mode) : 0;
        return MayAddName(parent, name, caller) && IsWithinQuotas(caller.Uid, TreeOf(parent), 1, blocks, caller)
            ? AddNode(parent, name, mode, rdev, caller, ref body, target) : Errno.EDQUOT;
    }

    /// <summary>Rights, blocks and quotas have been checked, and are not checked again.</summary>
    private Errno AddNode(uint parent, scoped ReadOnlySpan<byte> name, uint mode, uint rdev, scoped in Caller caller,
        ref WireWriter body, scoped ReadOnlySpan<byte> target = default)
    {
        ushort tree = TreeOf(parent);
        uint number = caller.Made == default ? _volume.AllocateInode() : caller.Made.Inode;
        if (number == 0)
        {
            return Errno.ENOSPC;
        }
        ref Inode directory = ref _volume.ChangeInode(parent);
        if (!_directories.Add(ref directory, name, number))
        {
            if (caller.Made == default)
            {
                _volume.FreeInode(number);
            }
            return Errno.ENOSPC;
        }
        long now = ChangeTime(caller);
        ref Inode inode = ref _volume.ChangeInode(number);
        Initialize(ref inode, directory, mode, caller);
        (inode.Rdev, inode.Tree) = (rdev, tree);
        _parents.Add(ref inode, parent);
        InheritAccessList(number, directory, mode, caller);
        inode.AtimeNanos = inode.MtimeNanos = inode.BtimeNanos = directory.MtimeNanos = DateOf(now);
        inode.Change(now, caller);
        directory.Change(now, caller);
        if (inode.IsDirectory)
        {
            inode.Nlink = 2;
            inode.Parent = parent;
            directory.Nlink++;
        }
        if (target.Length > 0)
        {
            CopyIn(ref inode, 0, target);
        }
        WriteAttributes(number, ref body);
        WriteAttributes(parent, ref body);
        return Errno.Ok;
    }

    private void Initialize(ref Inode inode, in Inode directory, uint mode, scoped in Caller caller)
    {
        uint generation = caller.Made == default ? NextGeneration(caller) : TakeReserved(ref inode);
        inode = default;
        inode.Generation = generation;
        (inode.Mode, inode.Gid) = FileRules.OfNew(mode & ~ModeBits.Withheld, caller.Uid, caller.Gid, directory.Mode,
            directory.Gid, caller.InGroup(directory.Gid));
        inode.Mode = caller.ModeWithinRights(inode);
        // Only now: setgid was not asked for with a group that takes the place of a foreign one.
        inode.Gid = (directory.Mode & ModeBits.SetGid) != 0 ? inode.Gid : caller.GroupOfNew;
        inode.Nlink = 1;
        inode.Uid = caller.Uid;
        inode.Flags = InodeFlags.Inline;
    }

    private Errno Link(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        FileHandle parentHandle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, out uint number);
        status = status == Errno.Ok
            ? ResolveDirectory(parentHandle, caller, 1, out uint parent) : Fail(status, out parent);
        status = status == Errno.Ok ? CheckNewName(parent, name, caller, moreBlocks: 0, takesInode: false) : status;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode old = ref _volume.GetInode(number);
        if (old.IsDirectory || old.IsProtected || !caller.MayLink(old))
        {
            return Errno.EPERM;
        }
        if (old.Nlink == 0 && !(old.IsUnnamed && old.OrphanOwner == caller.Client + 1))
        {
            return Errno.ENOENT;
        }
        if (old.Nlink >= FileRules.MaxLinks)
        {
            return Errno.EMLINK;
        }
        if (TreeOf(number) != TreeOf(parent) && !(_quotas.IsCounting && TreeOf(number) == 0))
        {
            return Errno.EXDEV;
        }
        if (!MayAddName(parent, name, caller))
        {
            return Errno.EDQUOT;
        }
        ref Inode directory = ref _volume.ChangeInode(parent);
        if (!_directories.Add(ref directory, name, number))
        {
            return Errno.ENOSPC;
        }
        ref Inode inode = ref _volume.ChangeInode(number);
        if (inode.IsUnnamed)
        {
            BeNamed(ref inode);
        }
        inode.Nlink++;
        _parents.Add(ref inode, parent);
        BelongWith(number, parent);
        long now = ChangeTime(caller);
        directory.MtimeNanos = DateOf(now);
        inode.Change(now, caller);
        directory.Change(now, caller);
        WriteAttributes(number, ref body);
        WriteAttributes(parent, ref body);
        return Errno.Ok;
    }

    private static Errno Fail(Errno status, out uint number)
    {
        number = 0;
        return status;
    }
}
