using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>A file of the model.</summary>
internal sealed class ModelNode
{
    public uint Mode { get; set; }
    public uint Nlink { get; set; } = 1;
    public uint Uid { get; set; }
    public uint Gid { get; set; }
    public uint Rdev { get; set; }
    public long Atime { get; set; }
    public long Mtime { get; set; }
    public long Ctime { get; set; }
    public long Btime { get; set; }
    public byte[] Data { get; set; } = [];
    public SortedDictionary<string, ModelNode> Names { get; } = new(StringComparer.Ordinal);
    public ModelNode? Parent { get; set; }

    /// <summary>The client that holds it open after its last name went; -1 for none.</summary>
    public int Orphan { get; set; } = -1;

    /// <summary>It is charged to the quota tree.</summary>
    public bool IsLimited { get; set; }

    /// <summary>Freed: its handle is stale.</summary>
    public bool Gone { get; set; }

    public bool IsDirectory => (Mode & 0xf000) == 0x4000;
    public bool IsRegular => (Mode & 0xf000) == 0x8000;
    public bool IsSymlink => (Mode & 0xf000) == 0xa000;

    public ModelNode? Find(string name) =>
        name switch { "." => this, ".." => Parent ?? this, _ => Names.GetValueOrDefault(name) };
}

/// <summary>
/// The specification of snfsd as a plain model of nodes, dictionaries and byte arrays. It has no blocks, inodes or
/// handles; callers name nodes.
/// </summary>
internal sealed class ModelFileSystem
{
    private readonly List<ModelNode> _all = [];

    public ModelFileSystem() => _all.Add(Root);

    public ModelNode Root { get; } = new() { Mode = 0x41ed, Nlink = 2 };

    public IReadOnlyList<ModelNode> All => _all;
    public uint Uid { get; set; }
    public uint Gid { get; set; }
    public uint[] Groups { get; set; } = [];
    public int Client { get; set; }

    /// <summary>The time of the operation that comes next: the agreed one, or its own.</summary>
    public long Time { get; set; }

    public long LastChange { get; private set; }

    /// <summary>Most files of a user.</summary>
    public (uint Uid, int Most)? UserLimit { get; set; }

    /// <summary>Most files in a directory with all below it.</summary>
    public (ModelNode Directory, int Most)? TreeLimit { get; private set; }

    public void LimitTree(ModelNode directory, int most)
    {
        TreeLimit = (directory, most);
        directory.Ctime = Now();
        foreach (ModelNode node in _all)
        {
            node.IsLimited = node == directory || _all.Any(d => d.Names.ContainsValue(node) && Inside(d, directory));
        }
    }

    /// <summary>Whether one more file in this directory is too many.</summary>
    private bool IsFull(ModelNode parent)
    {
        IEnumerable<ModelNode> counted = _all.Where(n => !n.Gone && (n.Nlink > 0 || n.Orphan >= 0));
        return (Uid != 0 && UserLimit is { } user && user.Uid == Uid
                && counted.Count(n => n.Uid == Uid) >= user.Most)
            || (parent.IsLimited && counted.Count(n => n.IsLimited) >= TreeLimit!.Value.Most);
    }

    private long Now() => LastChange = Math.Max(Time, LastChange + 1);

    private bool InGroup(uint gid) => gid == Gid || Groups.Contains(gid);

    private bool May(ModelNode node, uint wanted)
    {
        if (Uid == 0)
        {
            return (wanted & 1) == 0 || node.IsDirectory || (node.Mode & 0x49) != 0;
        }
        uint ofOthers = InGroup(node.Gid) ? node.Mode >> 3 : node.Mode;
        uint bits = Uid == node.Uid ? node.Mode >> 6 : ofOthers;
        return (bits & wanted) == wanted;
    }

    private bool Owns(ModelNode node) => Uid == 0 || Uid == node.Uid;

    private bool MayUseOpen(ModelNode node, uint wanted) => Uid == node.Uid || May(node, wanted);

    private bool MayRemove(ModelNode directory, ModelNode victim) =>
        (directory.Mode & 0x200) == 0 || Uid == 0 || Uid == victim.Uid || Uid == directory.Uid;

    private Errno Directory(ModelNode node)
    {
        if (node.Gone)
        {
            return Errno.ESTALE;
        }
        if (!node.IsDirectory)
        {
            return Errno.ENOTDIR;
        }
        return !May(node, 1) ? Errno.EACCES : Errno.Ok;
    }

    private static Errno Name(string name)
    {
        if (name.Length > 255)
        {
            return Errno.ENAMETOOLONG;
        }
        return name.Length == 0 ? Errno.EINVAL : Errno.Ok;
    }

    private static Errno First(params ReadOnlySpan<Errno> checks)
    {
        foreach (Errno check in checks)
        {
            if (check != Errno.Ok)
            {
                return check;
            }
        }
        return Errno.Ok;
    }

    public (Errno, ModelNode?) Lookup(ModelNode parent, string name)
    {
        Errno status = First(Directory(parent), Name(name));
        if (status != Errno.Ok)
        {
            return (status, null);
        }
        ModelNode? found = parent.Find(name);
        return found is null ? (Errno.ENOENT, null) : (Errno.Ok, found);
    }

    public Errno GetAttr(ModelNode node) => node.Gone ? Errno.ESTALE : Errno.Ok;

    public Errno Access(ModelNode node, uint mask)
    {
        if (node.Gone)
        {
            return Errno.ESTALE;
        }
        return May(node, mask) ? Errno.Ok : Errno.EACCES;
    }

    private Errno NewName(ModelNode parent, string name)
    {
        Errno status = Name(name);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (name is "." or ".." || parent.Names.ContainsKey(name))
        {
            return Errno.EEXIST;
        }
        if (parent.Nlink == 0)
        {
            return Errno.ENOENT;
        }
        return !May(parent, 3) ? Errno.EACCES : Errno.Ok;
    }

    /// <summary>A new file of any type; for Create without O_EXCL an existing one.</summary>
    public (Errno Status, ModelNode? Node, bool Existed) Make(ModelNode parent, string name, uint mode, uint rdev = 0,
        string target = "", bool mayExist = false)
    {
        Errno status = Directory(parent);
        uint type = mode & 0xf000;
        bool device = type is 0x2000 or 0x6000;
        if (status == Errno.Ok && mayExist)
        {
            status = Name(name);
            if (status == Errno.Ok && parent.Names.TryGetValue(name, out ModelNode? existing))
            {
                return (Errno.Ok, existing, true);
            }
        }
        if (status == Errno.Ok && device && Uid != 0)
        {
            status = Errno.EPERM;
        }
        if (status == Errno.Ok)
        {
            status = NewName(parent, name);
        }
        if (status == Errno.Ok && IsFull(parent))
        {
            status = Errno.EDQUOT;
        }
        if (status != Errno.Ok)
        {
            return (status, null, false);
        }
        long now = Now();
        var node = new ModelNode
        {
            IsLimited = parent.IsLimited,
            Mode = mode,
            Uid = Uid,
            Gid = Gid,
            Rdev = device ? rdev : 0,
            Atime = now,
            Mtime = now,
            Ctime = now,
            Btime = now,
            Data = TestVolume.Bytes(target),
        };
        if ((parent.Mode & 0x400) != 0)
        {
            node.Gid = parent.Gid;
            if (node.IsDirectory)
            {
                node.Mode |= 0x400;
            }
            else if ((node.Mode & 8) != 0 && Uid != 0 && !InGroup(parent.Gid))
            {
                node.Mode &= ~0x400u;
            }
        }
        if (node.IsDirectory)
        {
            node.Nlink = 2;
            node.Parent = parent;
            parent.Nlink++;
        }
        parent.Names.Add(name, node);
        parent.Mtime = parent.Ctime = now;
        _all.Add(node);
        return (Errno.Ok, node, false);
    }

    public Errno Link(ModelNode node, ModelNode parent, string name)
    {
        Errno status = First(node.Gone ? Errno.ESTALE : Errno.Ok, Directory(parent));
        if (status == Errno.Ok)
        {
            status = NewName(parent, name);
        }
        if (status == Errno.Ok && node.IsDirectory)
        {
            status = Errno.EPERM;
        }
        if (status == Errno.Ok && node.Nlink == 0)
        {
            status = Errno.ENOENT;
        }
        if (status == Errno.Ok && node.IsLimited != parent.IsLimited)
        {
            status = Errno.EXDEV;
        }
        if (status == Errno.Ok)
        {
            parent.Names.Add(name, node);
            node.Nlink++;
            node.Ctime = parent.Mtime = parent.Ctime = Now();
        }
        return status;
    }

    public (Errno Status, bool Orphaned, ModelNode? Lost) Remove(ModelNode parent, string name, bool directory,
        ModelNode[] held)
    {
        Errno status = First(Directory(parent), Name(name));
        if (status == Errno.Ok && name is "." or "..")
        {
            Errno ofDirectory = name == "." ? Errno.EINVAL : Errno.ENOTEMPTY;
            status = directory ? ofDirectory : Errno.EISDIR;
        }
        ModelNode? victim = null;
        if (status == Errno.Ok && !parent.Names.TryGetValue(name, out victim))
        {
            status = Errno.ENOENT;
        }
        if (status != Errno.Ok)
        {
            return (status, false, null);
        }
        if (!May(parent, 3))
        {
            return (Errno.EACCES, false, null);
        }
        status = MayRemove(parent, victim!) ? Replaceable(victim!, directory) : Errno.EPERM;
        if (status != Errno.Ok)
        {
            return (status, false, null);
        }
        long now = Now();
        parent.Names.Remove(name);
        parent.Mtime = parent.Ctime = now;
        return (Errno.Ok, LoseName(parent, victim!, now, held), victim);
    }

    private bool LoseName(ModelNode parent, ModelNode victim, long now, ModelNode[] held)
    {
        victim.Ctime = now;
        if (victim.IsDirectory)
        {
            parent.Nlink--;
            victim.Nlink = 0;
            victim.Parent = Root;
            if (TreeLimit is { } limit && limit.Directory == victim)
            {
                TreeLimit = null;
                _all.ForEach(n => n.IsLimited = false);
            }
        }
        else
        {
            victim.Nlink--;
        }
        if (victim.Nlink > 0)
        {
            return false;
        }
        if (held.Contains(victim))
        {
            victim.Orphan = Client;
            return true;
        }
        LetGo(victim);
        return false;
    }

    /// <summary>
    /// Clients that may have files open: for them a file stays that has no name. No time passes here.
    /// </summary>
    private readonly HashSet<int> _users = [];

    private void LetGo(ModelNode node)
    {
        node.Orphan = -1;
        node.Gone = !node.IsRegular || !_users.Any(u => u != Client);
        node.IsLimited = false;
    }

    public void KeepOpen() => _users.Add(Client);

    public Errno ReleaseOrphan(ModelNode node)
    {
        if (node.Gone)
        {
            return Errno.ESTALE;
        }
        if (node.Orphan != Client)
        {
            return Errno.EINVAL;
        }
        LetGo(node);
        return Errno.Ok;
    }

    public void ReclaimOrphans()
    {
        KeepOpen();
        foreach (ModelNode node in _all.Where(n => !n.Gone && n.Orphan == Client))
        {
            LetGo(node);
        }
    }

    public (Errno Status, bool Orphaned, ModelNode? Lost) Rename(ModelNode from, string name, ModelNode to,
        string newName,
        RenameFlags flags, ModelNode[] held)
    {
        Errno status = First(Directory(from), Directory(to), Name(name), Name(newName),
            name is "." or ".." || newName is "." or ".." ? Errno.EBUSY : Errno.Ok);
        if (status != Errno.Ok)
        {
            return (status, false, null);
        }
        ModelNode? source = from.Names.GetValueOrDefault(name);
        ModelNode? target = to.Names.GetValueOrDefault(newName);
        status = CheckRename(from, source, to, target, flags);
        if (status != Errno.Ok || source == target)
        {
            return (status, false, null);
        }
        long now = 0;
        bool orphaned = false;
        if (flags == RenameFlags.Exchange)
        {
            from.Names[name] = target!;
            to.Names[newName] = source!;
            now = Now();
            target!.Ctime = now;
            Reparent(target, to, from);
        }
        else
        {
            from.Names.Remove(name);
            to.Names[newName] = source!;
            now = Now();
        }
        source!.Ctime = from.Mtime = from.Ctime = to.Mtime = to.Ctime = now;
        Reparent(source, from, to);
        if (target is not null && flags != RenameFlags.Exchange)
        {
            orphaned = LoseName(to, target, now, held);
            return (Errno.Ok, orphaned, target);
        }
        return (Errno.Ok, false, null);
    }

    private Errno CheckRename(ModelNode from, ModelNode? source, ModelNode to, ModelNode? target, RenameFlags flags)
    {
        bool exchange = flags == RenameFlags.Exchange;
        if (source is null || (exchange && target is null))
        {
            return Errno.ENOENT;
        }
        if (target is not null && flags == RenameFlags.NoReplace)
        {
            return Errno.EEXIST;
        }
        if (!May(from, 3) || !May(to, 3))
        {
            return Errno.EACCES;
        }
        if (!MayRemove(from, source) || (target is not null && !MayRemove(to, target)))
        {
            return Errno.EPERM;
        }
        if (Inside(to, source) || (exchange && Inside(from, target!)))
        {
            return Errno.EINVAL;
        }
        if (target is not null && !exchange && source != target)
        {
            Errno status = Replaceable(target, source.IsDirectory);
            if (status != Errno.Ok)
            {
                return status;
            }
        }
        if (from != to
            && ((source.IsDirectory && !May(source, 2)) || (exchange && target!.IsDirectory && !May(target, 2))))
        {
            return Errno.EACCES;
        }
        if (to.Nlink == 0)
        {
            return Errno.ENOENT;
        }
        return from.IsLimited != to.IsLimited ? Errno.EXDEV : Errno.Ok;
    }

    private static bool Inside(ModelNode directory, ModelNode ancestor)
    {
        for (ModelNode? at = directory; at is not null; at = at.Parent)
        {
            if (at == ancestor)
            {
                return true;
            }
        }
        return false;
    }

    private static void Reparent(ModelNode moved, ModelNode from, ModelNode to)
    {
        if (moved.IsDirectory)
        {
            from.Nlink--;
            to.Nlink++;
            moved.Parent = to;
        }
    }

    public (Errno, byte[]) Readlink(ModelNode node)
    {
        if (node.Gone)
        {
            return (Errno.ESTALE, []);
        }
        return !node.IsSymlink ? (Errno.EINVAL, []) : (Errno.Ok, node.Data);
    }

    public (Errno, byte[]) Read(ModelNode node, int offset, int count)
    {
        Errno status = Content(node, isAllowed: MayUseOpen(node, 4) || May(node, 1));
        return status != Errno.Ok || offset >= node.Data.Length ? (status, [])
            : (status, node.Data[offset..Math.Min(node.Data.Length, offset + count)]);
    }

    /// <summary>The content: only of a file that is no larger than wanted, and that may be read.</summary>
    public (Errno, byte[]) Open(ModelNode node, int count)
    {
        (Errno mayRead, byte[] data) = Read(node, 0, count);
        return (GetAttr(node), mayRead == Errno.Ok && node.Data.Length <= count ? data : []);
    }

    public Errno Write(ModelNode node, int offset, byte[] data, byte flags)
    {
        Errno status = Content(node, isAllowed: MayUseOpen(node, 2));
        if (status != Errno.Ok || data.Length == 0)
        {
            return status;
        }
        if ((flags & 1) != 0)
        {
            offset = node.Data.Length;
        }
        byte[] grown = new byte[Math.Max(node.Data.Length, offset + data.Length)];
        node.Data.CopyTo(grown, 0);
        data.CopyTo(grown, offset);
        node.Data = grown;
        node.Mtime = node.Ctime = Now();
        if ((flags & 2) == 0)
        {
            DropSetIds(node);
        }
        return Errno.Ok;
    }

    private void DropSetIds(ModelNode node)
    {
        if (Uid != 0)
        {
            GiveAway(node);
        }
    }

    private static Errno Content(ModelNode node, bool isAllowed) => node switch
    {
        { Gone: true } => Errno.ESTALE,
        { IsDirectory: true } => Errno.EISDIR,
        { IsRegular: false } => Errno.EINVAL,
        _ => isAllowed ? Errno.Ok : Errno.EACCES,
    };

    private static Errno Replaceable(ModelNode node, bool asDirectory) => (asDirectory, node.IsDirectory) switch
    {
        (true, false) => Errno.ENOTDIR,
        (false, true) => Errno.EISDIR,
        (true, true) when node.Names.Count > 0 => Errno.ENOTEMPTY,
        _ => Errno.Ok,
    };

    private void GiveAway(ModelNode node) =>
        node.Mode &= (node.Mode & 8) != 0 || (Uid != 0 && !InGroup(node.Gid)) ? ~0xc00u : ~0x800u;

    public Errno SetAttr(ModelNode node, SetAttrMask mask, uint mode, uint uid, uint gid, int size,
        long atime, long mtime)
    {
        bool Has(SetAttrMask bit) => (mask & bit) != 0;
        if (node.Gone)
        {
            return Errno.ESTALE;
        }
        if (((Has(SetAttrMask.Mode) || Has(SetAttrMask.Atime) || Has(SetAttrMask.Mtime)) && !Owns(node))
            || (Has(SetAttrMask.Uid) && Uid != 0 && !(Uid == node.Uid && uid == node.Uid))
            || (Has(SetAttrMask.Gid) && Uid != 0 && !(Uid == node.Uid && (gid == node.Gid || InGroup(gid)))))
        {
            return Errno.EPERM;
        }
        if ((Has(SetAttrMask.AtimeNow) || Has(SetAttrMask.MtimeNow)) && !Owns(node) && !May(node, 2))
        {
            return Errno.EACCES;
        }
        Errno status = Has(SetAttrMask.Size) ? Content(node, isAllowed: MayUseOpen(node, 2)) : Errno.Ok;
        if (status != Errno.Ok || mask == SetAttrMask.None)
        {
            return status;
        }
        long now = Now();
        if (Has(SetAttrMask.Size))
        {
            byte[] data = node.Data;
            Array.Resize(ref data, size);
            node.Data = data;
            node.Mtime = now;
            DropSetIds(node);
        }
        if ((Has(SetAttrMask.Uid) || Has(SetAttrMask.Gid)) && !node.IsDirectory)
        {
            GiveAway(node);
        }
        if (Has(SetAttrMask.Uid))
        {
            node.Uid = uid;
        }
        if (Has(SetAttrMask.Gid))
        {
            node.Gid = gid;
        }
        if (Has(SetAttrMask.Mode))
        {
            uint bits = mode & 0xfff;
            node.Mode = (node.Mode & 0xf000) | (Uid != 0 && !InGroup(node.Gid) ? bits & ~0x400u : bits);
        }
        if (Has(SetAttrMask.AtimeNow) || Has(SetAttrMask.Atime))
        {
            node.Atime = Has(SetAttrMask.AtimeNow) ? now : atime;
        }
        if (Has(SetAttrMask.MtimeNow) || Has(SetAttrMask.Mtime))
        {
            node.Mtime = Has(SetAttrMask.MtimeNow) ? now : mtime;
        }
        node.Ctime = now;
        return Errno.Ok;
    }

    public Errno List(ModelNode node)
    {
        if (node.Gone)
        {
            return Errno.ESTALE;
        }
        if (!node.IsDirectory)
        {
            return Errno.ENOTDIR;
        }
        return !MayUseOpen(node, 4) ? Errno.EACCES : Errno.Ok;
    }
}
