using BfsDrive.Protocol;
using BfsSim;
using BfsSim.Services;

namespace BfsTests.Snfsd;

/// <summary>
/// Makes random valid changes as root, to a drive and to a plain tree. A change that is refused for lack of space or by
/// a quota leaves the tree as it is. The tree predicts names, links, sizes, content and extended attributes; modes and
/// times come from the results, which <see cref="ModelFileSystem"/> checks.
/// </summary>
internal sealed class TreeModel(TestVolume volume, SimRandom random, bool hasChunks)
{
    public const string Attached = "attached chunks", Cloned = "cloned chunks";

    private const ulong Block = 4096;
    private const int Window = ChunkWire.WindowBytes, Unit = ChunkWire.UnitBytes;

    /// <summary>More than one change needs with its copies and all reserves.</summary>
    public const int AmpleBlocks = 700;

    private readonly List<TreeNode> _orphans = [];
    private readonly List<FileHandle> _locked = [];
    private List<(string Path, TreeNode Node)> _all = [];
    private bool _hasProtected;
    private int _names;
    private int _largeWrites;

    public TreeNode Root { get; private set; } = volume.Reader.Read(FileHandle.Root);

    public bool HasQuotas { get; private set; }

    /// <summary>With several zones, the one that a change needs may be full.</summary>
    public bool IsShortOfSpace =>
        volume.Service.Volume is { Space.BlocksFree: < AmpleBlocks } or { Super.InodesFree: 0 } or { Zones.Count: > 1 };

    /// <summary>How often each error came, and what has happened to chunks.</summary>
    public Tally Refusals { get; } = new();

    public void Change()
    {
        _all = [.. Root.Walk()];
        (TreeNode directory, TreeNode? file) = (AnyDirectory(), AnyFile());
        Action[] changes = file is null ? [() => Create(directory, AnyName())] :
        [
            () => Create(directory, AnyName()), () => Create(directory, AnyName()), () => MakeOther(directory),
            () => MakeOther(directory), () => Remove(directory), () => Remove(directory), () => Rename(directory),
            () => Link(file, directory, random.Choose(1, 1, 1, 50)), () => Write(file, 1), () => Write(file, 1),
            () => Write(file, random.Choose(1, 2, 11)), () => Truncate(file), () => Allocate(file), () => Copy(file),
            () => SetAttributes(random.Choose(file, directory)), () => SetXattr(random.Choose(file, directory)),
            () => HoldOrRelease(file), () => Restrict(random.Choose(file, directory)),
        ];
        Action[] ofChunks = file is null || !hasChunks ? [] :
        [
            () => Attach(file), () => Attach(file), () => Attach(file), () => AttachMany(file), () => Clone(file),
            () => Clone(file), () => Write(file, 1), () => Truncate(file), () => Allocate(file),
        ];
        random.Choose([.. changes, .. ofChunks])();
    }

    /// <summary>Writes until the drive has no space left.</summary>
    public void Fill() => FillUpTo(0);

    /// <summary>Writes until so many blocks are left.</summary>
    public void FillUpTo(long blocks)
    {
        if (Create(Root, $"filler{_names++}") is not { } file)
        {
            return;
        }
        foreach (int bytes in (int[])[FileLimits.MaxTransferBytes, (int)Block])
        {
            while ((blocks == 0 || volume.Service.Volume.Space.BlocksAvailable - (bytes / (int)Block) >= blocks)
                && Write(file, file.Attributes.SizeBytes, Data(bytes)))
            {
            }
        }
    }

    /// <summary>Renames and exchanges files and directories.</summary>
    public void Shuffle()
    {
        for (int i = random.Between(1, 6); i > 0; i--)
        {
            _all = [.. Root.Walk()];
            Rename(random.Choose([Root, .. _all.Select(e => e.Node).Where(node => node.Names.Count > 0)]));
        }
    }

    /// <summary>Sets a quota that is used up at once, or soon.</summary>
    public void Limit()
    {
        _all = [.. Root.Walk()];
        (TreeNode directory, HasQuotas) = (AnyDirectory(), true);
        (ulong bytes, ulong files) = (random.Choose(Block, 1ul << 20), random.Choose(0ul, 5ul));
        if (Succeeded(volume.SetQuota(directory.Handle, null, bytes, files)))
        {
            Refresh(directory);
        }
    }

    public void Compare()
    {
        TreeComparison.RequireSame(Root, volume.Reader.Read(FileHandle.Root), "the live drive");
        _orphans.ForEach(orphan => TreeComparison.RequireRestored(orphan, volume.Reader.Read(orphan.Handle), "orphan"));
    }

    /// <summary>Continues with what the drive holds after a restore.</summary>
    public void Adopt(TreeNode root) => Root = root;

    /// <summary>Mounts again, which must succeed however full the drive is.</summary>
    public void Remount()
    {
        Errno status = Errno.EAGAIN;
        for (int i = 0; i < 100 && status == Errno.EAGAIN; i++)
        {
            status = volume.ReclaimOrphans().Status;
        }
        Assert.Equal(Errno.Ok, status);
        _orphans.Clear();
        _locked.Clear();
    }

    /// <summary>Removes every file and quota, which must succeed on a drive without snapshots.</summary>
    public void Empty()
    {
        List<(string Path, TreeNode Node)> all = [.. Root.Walk()];
        all.ForEach(entry => volume.Protect(entry.Node.Handle, AttributeFlags.None));
        volume.SetQuota(FileHandle.Root, 1000, 0, 0);
        volume.SetQuota(FileHandle.Root, null, 0, 0);
        foreach (TreeNode directory in all.Select(entry => entry.Node).Reverse())
        {
            foreach ((string name, TreeNode node) in directory.Names)
            {
                Assert.Equal(Errno.Ok,
                    volume.Remove(node.IsDirectory ? FileOp.Rmdir : FileOp.Unlink, directory.Handle, name).Status);
            }
        }
        foreach (string name in Root.Xattrs.Keys)
        {
            Assert.Equal(Errno.Ok, volume.SetExtended(Root.Handle, name, [], ExtendedChange.Remove).Status);
        }
    }

    private TreeNode AnyDirectory() => random.Choose([.. _all.Select(e => e.Node).Where(node => node.IsDirectory)]);

    private TreeNode? AnyFile() =>
        _all.Select(e => e.Node).Distinct().Concat(_orphans).Where(node => node.IsRegular).ToArray() is [_, ..] files
            ? random.Choose(files) : null;

    /// <summary>Few, so that a name has different types in different snapshots.</summary>
    private string AnyName() => new((char)('a' + random.Below(4)), random.Choose(1, 1, 1, 255));

    private ulong AnyOffset() => hasChunks && random.PerMille(800) ? AnyWindow() + AnyPlaceInWindow() : AnyInPages();

    /// <summary>Windows 15 and 7959 span two blocks of a chunk map.</summary>
    private ulong AnyWindow() => random.Choose<ulong>(0, 0, 0, 0, 1, 1, 2, 15, 7959) * Window;

    private ulong AnyPlaceInWindow() => (ulong)random.Choose(0, 0, 1, 299, 4096, Unit - 1, Unit, random.Below(70_000),
        random.Below(Window), Window - 1 - random.Below(5000));

    private ulong AnyInPages() => (random.Choose<ulong>(0, 0, 0, 0, 11, 523, 1035, 1036 + (1 << 20)) * Block)
        + (ulong)random.Choose(0, 400, random.Below(8) * (int)Block, random.Below(99_000));

    private byte[] Data(int bytes)
    {
        byte[] data = new byte[bytes];
        random.Fill(random.PerMille(50) ? [] : data);
        return data;
    }

    private bool Succeeded(Reply reply)
    {
        bool isPlausible = reply.Status switch
        {
            Errno.Ok => true,
            Errno.ENOSPC or Errno.ENOLCK => IsShortOfSpace,
            Errno.EDQUOT or Errno.EXDEV or Errno.EBUSY => HasQuotas,
            Errno.EPERM => _hasProtected,
            _ => false,
        };
        if (!isPlausible)
        {
            Assert.Fail($"a valid change gives {reply.Status}; {volume.Service.Volume.Space.BlocksFree} blocks free");
        }
        if (reply.Status != Errno.Ok)
        {
            Refusals.Add($"{reply.Status}");
        }
        return reply.Status == Errno.Ok;
    }

    /// <summary>Takes the attributes of changed files from the drive.</summary>
    private void Refresh(params TreeNode[] nodes)
    {
        foreach (TreeNode node in nodes)
        {
            node.Attributes = volume.Reader.AttributesOf(node.Handle);
            volume.Reader.ReadXattrs(node, "system.");
        }
    }

    private void Resized(TreeNode file, ulong size)
    {
        Refresh(file);
        Assert.Equal(size, file.Attributes.SizeBytes);
    }

    private TreeNode? Create(TreeNode parent, string name) => parent.Names.ContainsKey(name) ? null
        : Add(parent, name, volume.Create(parent.Handle, name, exclusive: true), at: 1);

    private void MakeOther(TreeNode parent)
    {
        (string name, string target) = (AnyName(), new((char)('a' + random.Below(3)), random.Choose(1, 417, 4095)));
        int kind = parent.Names.ContainsKey(name) ? -1 : random.Below(6);
        if (kind == 0)
        {
            Add(parent, name, volume.Symlink(parent.Handle, name, target))?.Write(0, TestVolume.Bytes(target));
        }
        else if (kind > 0)
        {
            Add(parent, name, kind > 1 ? volume.Mkdir(parent.Handle, name)
                : volume.Mknod(parent.Handle, name, ModeBits.CharDevice | 0x180, (uint)random.Between(1, 2)));
        }
    }

    private TreeNode? Add(TreeNode parent, string name, Reply reply, int at = 0)
    {
        if (!Succeeded(reply))
        {
            return null;
        }
        var node = new TreeNode { Attributes = reply.Attributes(at) };
        parent.Names.Add(name, node);
        Refresh(parent, node);
        return node;
    }

    /// <summary>Fifty long names make an indexed directory.</summary>
    private void Link(TreeNode file, TreeNode parent, int count)
    {
        for (int i = 0; i < count && !_orphans.Contains(file) && _all.Count < 200; i++)
        {
            string name = count == 1 ? AnyName() : $"{random.Below(200)}".PadRight(200, 'x');
            if (!parent.Names.ContainsKey(name) && Succeeded(volume.Link(file.Handle, parent.Handle, name)))
            {
                parent.Names.Add(name, file);
                Refresh(parent, file);
            }
        }
    }

    private void Remove(TreeNode parent)
    {
        if (parent.Names.Count > 0)
        {
            Remove(parent, random.Choose([.. parent.Names.Keys]));
        }
    }

    private bool Remove(TreeNode parent, string name)
    {
        TreeNode node = parent.Names[name];
        FileHandle[] held = node.IsRegular && random.PerMille(200) ? [node.Handle] : [];
        if (!node.Names.Keys.ToList().TrueForAll(child => Remove(node, child))
            || !Succeeded(volume.Remove(node.IsDirectory ? FileOp.Rmdir : FileOp.Unlink, parent.Handle, name, held)))
        {
            return false;
        }
        parent.Names.Remove(name);
        Refresh(parent);
        LoseName(node, isHeld: held.Length > 0);
        return true;
    }

    private void LoseName(TreeNode node, bool isHeld)
    {
        if (!node.IsDirectory && node.Attributes.Nlink > 1)
        {
            Refresh(node);
        }
        else if (isHeld)
        {
            Refresh(node);
            _orphans.Add(node);
        }
    }

    private void Rename(TreeNode from)
    {
        if (from.Names.Count == 0)
        {
            return;
        }
        (string name, string newName, TreeNode to) = (random.Choose([.. from.Names.Keys]), AnyName(), AnyDirectory());
        (TreeNode source, TreeNode? target) = (from.Names[name], to.Names.GetValueOrDefault(newName));
        bool exchanges = target is not null && (source.IsDirectory || target.IsDirectory || random.PerMille(300));
        if (source == target || source.Walk().Any(e => e.Node == to) || target?.Walk().Any(e => e.Node == from) == true
            || !Succeeded(volume.Rename(from.Handle, name, to.Handle, newName,
                exchanges ? RenameFlags.Exchange : RenameFlags.None)))
        {
            return;
        }
        from.Names.Remove(name);
        to.Names[newName] = source;
        Refresh(from, to, source);
        if (exchanges)
        {
            Refresh(from.Names[name] = target!);
        }
        else if (target is not null)
        {
            LoseName(target, isHeld: false);
        }
    }

    /// <summary>Eleven full writes make a file that is freed in the background.</summary>
    private void Write(TreeNode file, int count)
    {
        int bytes = count > 1 ? FileLimits.MaxTransferBytes : random.Choose(1, 300, (int)Block, 5000, 20_000);
        ulong offset = AnyOffset();
        if (count > 1 && _largeWrites++ % 2 == 1)
        {
            // The same bytes in one bulk write.
            (bytes, count) = (count * bytes, 1);
        }
        for (int i = 0; i < count && Write(file, offset, Data(bytes)); i++)
        {
            offset += (ulong)bytes;
        }
    }

    private bool Write(TreeNode file, ulong offset, byte[] data)
    {
        if (!Succeeded(volume.Write(file.Handle, offset, data)))
        {
            return false;
        }
        file.Write(offset, data);
        Resized(file, Math.Max(file.Attributes.SizeBytes, offset + (ulong)data.Length));
        return true;
    }

    private void Truncate(TreeNode file)
    {
        ulong size = AnyOffset();
        if (Succeeded(volume.SetAttr(file.Handle, SetAttrMask.Size, size: size)))
        {
            file.Cut(size);
            Resized(file, size);
        }
    }

    private void Allocate(TreeNode file)
    {
        (ulong offset, uint length) = (AnyOffset(), random.Choose<uint>(1, 9000, 9000, FileLimits.MaxAllocateBytes));
        var change = (AllocateChange)random.Choose(0, 1, 2, 2);
        if (Succeeded(volume.Allocate(file.Handle, offset, length, change)))
        {
            file.Write(offset, new byte[change == AllocateChange.Free ? length : 0]);
            Resized(file, Math.Max(file.Attributes.SizeBytes, change == AllocateChange.Extend ? offset + length : 0));
        }
    }

    private void Copy(TreeNode target)
    {
        TreeNode source = AnyFile()!;
        (int from, int to) = ((int)(AnyOffset() % (1 << 30)), (int)(AnyOffset() % (1 << 30)));
        if (source != target
            && volume.Copy(source.Handle, from, target.Handle, to, random.Choose(10, 70_000)) is var reply
            && !(reply.Status == Errno.EREMOTE && source.Attributes.Flags.HasFlag(AttributeFlags.HasChunks))
            && Succeeded(reply))
        {
            NoteCopy(source, (ulong)from, target, (ulong)to, reply.Copied());
        }
    }

    private void NoteCopy(TreeNode source, ulong from, TreeNode target, ulong to, int copied)
    {
        target.Write(to, source.Read(from, copied));
        Resized(target, Math.Max(target.Attributes.SizeBytes, copied == 0 ? 0 : to + (ulong)copied));
    }

    private void Attach(TreeNode file) =>
        Attach(file, AnyWindow(), random.Choose(1, 300, 4096, 5000, Unit, Unit + 1, 70_000, Window));

    /// <summary>Sometimes so many that the file is freed in the background.</summary>
    private void AttachMany(TreeNode file)
    {
        int windows = random.PerMille(150) ? 150 : 3;
        for (ulong at = 0; windows > 0 && Attach(file, at, bytes: 300); at += Window)
        {
            windows--;
        }
    }

    private bool Attach(TreeNode file, ulong offset, int bytes)
    {
        Reply reserved = volume.Reserve();
        if (!Succeeded(reserved))
        {
            return false;
        }
        bytes = Math.Max(bytes, volume.WindowAt(file.Handle, offset).Bytes);
        ChunkAttachment chunk = reserved.Reservations()[0].At(offset, bytes);
        if (!Succeeded(volume.Attach(file.Handle, chunk)))
        {
            return false;
        }
        file.Write(offset, ChunkContent.Of(chunk.Digest, 0, bytes));
        Resized(file, Math.Max(file.Attributes.SizeBytes, offset + (ulong)bytes));
        Refusals.Add(Attached);
        return true;
    }

    private void Clone(TreeNode target)
    {
        TreeNode source = random.Choose([target, .. _all.Select(e => e.Node).Distinct()
            .Where(node => node.Attributes.Flags.HasFlag(AttributeFlags.HasChunks))]);
        (ulong from, ulong to) = (AnyWindow(), AnyWindow());
        (int wanted, ulong size) = (random.Choose(1, 1, 3) * Window, source.Attributes.SizeBytes);
        ulong length = Math.Min((ulong)wanted, size - Math.Min(size, from));
        bool hasChunk = volume.WindowAt(source.Handle, from).Chunk.Exists;
        Reply reply = volume.Clone(source.Handle, from, target.Handle, to, wanted);
        if (source == target && Math.Max(from, to) - Math.Min(from, to) < length)
        {
            Assert.True(reply.Status == Errno.EINVAL || !Succeeded(reply));
        }
        else if (length is > 0 and < Window && to + length < target.Attributes.SizeBytes)
        {
            Assert.True(reply.Status == Errno.EOPNOTSUPP || !Succeeded(reply));
        }
        else if (Succeeded(reply))
        {
            Assert.InRange((ulong)reply.Copied(), Math.Min(length, Window), length);
            NoteCopy(source, from, target, to, reply.Copied());
            Refusals.Add(Cloned, hasChunk ? 1 : 0);
        }
    }

    private void SetAttributes(TreeNode node)
    {
        SetAttrMask mask = random.Choose(SetAttrMask.Mode, SetAttrMask.Uid | SetAttrMask.Gid,
            SetAttrMask.Atime | SetAttrMask.Mtime);
        if (Succeeded(volume.SetAttr(node.Handle, mask, (uint)random.Below(0x1000), random.Choose(0u, 1000u),
            random.Choose(0u, 50u), atime: random.Below(3), mtime: random.Below(3))))
        {
            Refresh(node);
        }
    }

    private void SetXattr(TreeNode node)
    {
        string name = random.Choose("user.a", "trusted.b", "system.posix_acl_access",
            node.IsDirectory ? "system.posix_acl_default" : "user.a");
        bool removes = node.Xattrs.ContainsKey(name) && random.PerMille(500);
        byte[] NewValue() =>
            name[0] == 's' ? TestVolume.Acl((2, 1000, (ushort)random.Below(8)), 5) : Data(random.Choose(0, 20, 1500));
        byte[] value = removes ? [] : NewValue();
        if (Succeeded(volume.SetExtended(node.Handle, name, value, removes ? ExtendedChange.Remove : default)))
        {
            node.Xattrs[name] = value;
            node.Xattrs.Remove(removes ? name : "");
            Refresh(node);
        }
    }

    /// <summary>Locks, orphans, and files that another client has open. Letting go needs no space.</summary>
    private void HoldOrRelease(TreeNode file)
    {
        switch (random.Below(5))
        {
            case 0 when Succeeded(volume.LockBytes(file.Handle, random.Choose(1, 100))):
                _locked.Add(file.Handle);
                break;
            case 1:
                _locked.ForEach(locked => Assert.Equal(Errno.Ok, volume.LockBytes(locked, 0).Status));
                _locked.Clear();
                break;
            case 2 when _orphans.Count > 0:
                Assert.Equal(Errno.Ok, volume.ReleaseOrphan(_orphans[0].Handle).Status);
                _orphans.RemoveAt(0);
                break;
            case 3:
                volume.Client = 1;
                Assert.Equal(Errno.Ok, volume.KeepOpen(file.Handle).Status);
                volume.Client = 0;
                break;
            case 4 when random.PerMille(300):
                Remount();
                break;
        }
    }

    /// <summary>Quotas and protected files; rare, as they get in the way of other changes.</summary>
    private void Restrict(TreeNode node)
    {
        bool isProtected = (node.Attributes.Flags & AttributeFlags.Protection) != 0;
        if (_orphans.Contains(node) || (!isProtected && random.PerMille(800)))
        {
            return;
        }
        bool setsQuota = node.IsDirectory && !isProtected && random.PerMille(600);
        (HasQuotas, _hasProtected) = (HasQuotas || setsQuota, _hasProtected || !setsQuota);
        if (Succeeded(setsQuota
            ? volume.SetQuota(node.Handle, random.Choose<uint?>(null, 1000), random.Choose(2ul << 20, 1ul << 30), 0)
            : volume.Protect(node.Handle, isProtected ? AttributeFlags.None
                : random.Choose(AttributeFlags.IsImmutable, AttributeFlags.IsAppendOnly))))
        {
            Refresh(node);
        }
    }
}
