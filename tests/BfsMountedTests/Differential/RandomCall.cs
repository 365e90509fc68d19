using static BfsTests.Mounted.Differential.FileCalls;
using static BfsTests.Mounted.Differential.Libc;

namespace BfsTests.Mounted.Differential;

/// <summary>Random arguments, with which any of the <see cref="Operations"/> can run on several trees.</summary>
internal sealed class RandomCall
{
    private const string AccessAcl = "system.posix_acl_access", DefaultAcl = "system.posix_acl_default";
    private const int MiB = 1 << 20;

    private static readonly uint[] s_modes = [.. "0 555 600 644 666 700 711 755 770 777 777 1777 2777 4755".Split(' ')
        .Select(mode => Convert.ToUInt32(mode, 8))];

    /// <summary>Around the bounds of an inode, an encrypted block, a page, and a request.</summary>
    private static readonly int[] s_sizes = [1, 400, 417, 4064, 4096, 4097, 20_000, 70_000];

    /// <summary>Writes take their data from here: a seeded generator is slow.</summary>
    private static readonly byte[] s_noise = Noise((2 * MiB) + 5);

    /// <summary>Names that exist, as paths from the top; the second is for calls that take two.</summary>
    private readonly string _old, _other;

    /// <summary>A name that may be free.</summary>
    private readonly string _fresh;

    /// <summary>An existing name, which is mostly that of a file, or of a link, or of a directory or the top.</summary>
    private readonly string _file, _link, _directory;

    /// <summary>An existing name, or the top itself.</summary>
    private readonly string _any;

    private readonly uint _mode;
    private readonly int _user, _group, _offset;
    private readonly ReadOnlyMemory<byte> _data;
    private readonly byte[] _acl;
    private readonly string _attribute, _target;

    /// <param name="model">A tree whose names the call is likely to be about.</param>
    /// <param name="isInTop">All names are in the top directory.</param>
    /// <param name="firstId">The lowest user and group that it names.</param>
    public RandomCall(Random random, string model, bool isInTop, int firstId)
    {
        T Among<T>(T[] choices) => choices[random.Next(choices.Length)];
        FileSystemInfo[] entries = [.. Below(new DirectoryInfo(model), isInTop)];
        string[] Paths(Func<FileSystemInfo, bool> wanted) =>
            [.. entries.Where(wanted).Select(entry => entry.FullName[model.Length..]).DefaultIfEmpty("/0")];
        string[] all = Paths(_ => true);
        _old = Among(all);
        _other = Among(all);
        string Mostly(string[] paths) => random.Next(5) == 0 ? _old : Among(paths);
        _file = Mostly(Paths(entry => entry is FileInfo { LinkTarget: null, Length: > 0 }));
        _link = Mostly(Paths(entry => entry.LinkTarget is not null));
        _directory = Mostly(["", .. Paths(IsDirectory)]);
        _any = random.Next(6) == 0 ? "" : _old;
        _fresh = $"{(isInTop ? "" : Among(Paths(IsDirectory)))}/{random.Next(isInTop ? 16 : 4)}";
        _mode = Among(s_modes);
        _user = random.Next(4) == 0 ? -1 : random.Next(firstId, 4);
        _group = random.Next(firstId, 4);
        _offset = Among([0, 0, 0, MiB - 5, MiB, .. s_sizes]);
        _data = s_noise.AsMemory(random.Next(MiB), random.Next(30) == 0 ? MiB + 5 : Among(s_sizes));
        _acl = Acl(random, isTrivial: random.Next(3) == 0);
        _attribute = $"user.{random.Next(2)}";
        _target = $"{random.Next(16)}";
    }

    /// <summary>Each is given the top of a tree.</summary>
    public static (string Name, Func<RandomCall, string, string> Run)[] Operations { get; } =
    [
        ("mkdir", (c, top) => Done(MakeDirectory(top + c._fresh, c._mode))),
        ("mkfifo", (c, top) => Done(MakeFifo(top + c._fresh, c._mode))),
        ("symlink", (c, top) => Done(MakeSymlink(c._target, top + c._fresh))),
        ("create", (c, top) => With(top + c._fresh, Create | WriteOnly, file => Put(file, c._data), c._mode)),
        ("create sparse", (c, top) => With(top + c._fresh, Create | Exclusive | ReadWrite,
            file => Put(file, c._data[..1]) + Put(file, c._data, 20_000 + c._offset) + SparseContent(file), c._mode)),
        ("create unnamed", (c, top) => With(Path.GetDirectoryName(top + c._fresh)!, Unnamed | ReadWrite,
            file => Put(file, c._data)
                + Done(Link(WorkingDirectory, $"/proc/self/fd/{file}", WorkingDirectory, top + c._fresh, Follow)),
            c._mode)),
        ("append", (c, top) => With(top + c._file, ReadWrite | Append, file => Put(file, c._data))),
        ("overwrite", (c, top) => With(top + c._file, WriteOnly | Empty, file => Put(file, c._data))),
        ("write", (c, top) => With(top + c._file, ReadWrite, file => Put(file, c._data, c._offset) + Content(file))),
        ("truncate", (c, top) => Done(Truncate(top + c._file, c._offset))),
        ("allocate", (c, top) => c.ChangeRange(top, mode: 0)),
        ("punch", (c, top) => c.ChangeRange(top, PunchHole | KeepSize)),
        ("copy", (c, top) => With(top + c._file, ReadOnly, source => With(top + c._fresh,
            Create | Exclusive | WriteOnly, target => Copy(source, target, c._offset), c._mode))),
        ("fsync", (c, top) => With(top + c._any, ReadOnly, file => Done(Sync(file)))),
        ("read", (c, top) => With(top + c._file, ReadOnly, Content)),
        ("read sparse", (c, top) => With(top + c._file, ReadOnly, SparseContent)),
        ("readlink", (c, top) => Target(top + c._link)),
        ("list", (c, top) => With(top + c._directory, ReadOnly | OnlyDirectory, Names)),
        ("stat", (c, top) => Attributes(top + c._any)),
        ("remove", (c, top) => Done(Remove(top + c._old))),
        ("remove open", (c, top) => With(top + c._file, ReadOnly,
            file => Done(Remove(top + c._file)) + Content(file))),
        ("rename", (c, top) => Move(top + c._old, top + c._fresh, NoReplace)),
        ("replace", (c, top) => Move(top + c._old, top + c._other, flags: 0)),
        ("exchange", (c, top) => Move(top + c._old, top + c._other, Exchange)),
        ("link", (c, top) => Done(Link(WorkingDirectory, top + c._old, WorkingDirectory, top + c._fresh, 0))),
        ("chmod", (c, top) => Done(ChangeMode(top + c._any, c._mode))),
        ("chown", (c, top) => Done(ChangeOwner(top + c._any, c._user, c._group))),
        ("touch", (c, top) => Done(SetTimes(top + c._any, null))),
        ("set times", (c, top) => Done(SetTimes(top + c._any, [5, 5]))),
        ("setfattr", (c, top) => Set(top + c._any, c._attribute, c._data[..(c._data.Length % 100)].ToArray())),
        ("setfattr -x", (c, top) => Done(RemoveExtended(top + c._any, c._attribute))),
        ("getfattr", (c, top) => Extended(top + c._any, c._attribute)),
        ("getfattr -m", (c, top) => ExtendedNames(top + c._any)),
        ("setfacl", (c, top) => Set(top + c._any, AccessAcl, c._acl)),
        ("setfacl -d", (c, top) => Set(top + c._directory, DefaultAcl, c._acl)),
        ("setfacl -b", (c, top) => Done(RemoveExtended(top + c._any, AccessAcl))),
        ("setfacl -k", (c, top) => Done(RemoveExtended(top + c._any, DefaultAcl))),
        ("getfacl", (c, top) => Extended(top + c._any, AccessAcl)),
    ];

    /// <summary>Fills an empty top, so that the first calls find links, attributes, ACLs and chunks.</summary>
    public static string Populate(string top)
    {
        const uint AllRights = 0x1ff;
        With($"{top}/0", Create | WriteOnly, file => Put(file, s_noise));
        With($"{top}/1", Create | WriteOnly, file => Put(file, s_noise.AsMemory(0, 10_000)));
        Done(MakeDirectory($"{top}/2", AllRights));
        Done(MakeSymlink("0", $"{top}/3"));
        foreach (string path in (string[])[$"{top}/0", $"{top}/1", $"{top}/2"])
        {
            Set(path, AccessAcl, Acl(new Random(0), isTrivial: false));
            Done(ChangeMode(path, AllRights));
            Set(path, "user.0", [0]);
            Set(path, "user.1", [1]);
        }
        return With(top, ReadOnly, Names);
    }

    public override string ToString() => $"old {_old}, other {_other}, file {_file}, link {_link}, "
        + $"directory {_directory}, any {_any}, fresh {_fresh}, "
        + $"mode {Convert.ToString(_mode, 8)}, owner {_user}:{_group}, {_data.Length} bytes at {_offset}";

    private static byte[] Noise(int bytes)
    {
        byte[] noise = new byte[bytes];
        new Random(0).NextBytes(noise);
        return noise;
    }

    private static bool IsDirectory(FileSystemInfo entry) => entry is DirectoryInfo { LinkTarget: null };

    private static IEnumerable<FileSystemInfo> Below(DirectoryInfo directory, bool isShallow) =>
        directory.GetFileSystemInfos().OrderBy(entry => entry.Name, StringComparer.Ordinal).SelectMany(entry =>
            isShallow || !IsDirectory(entry) ? [entry] : Below((DirectoryInfo)entry, isShallow).Prepend(entry));

    /// <summary>Entries for the owner, a user, the group, the mask and others, as the kernel takes them.</summary>
    private static byte[] Acl(Random random, bool isTrivial)
    {
        byte[] Entry(byte tag, int id = -1) =>
            [tag, 0, .. random.GetItems<byte>([0, 5, 7, 7], 1), 0, .. BitConverter.GetBytes(id)];
        return isTrivial ? [2, 0, 0, 0, .. Entry(1), .. Entry(4), .. Entry(32)]
            : [2, 0, 0, 0, .. Entry(1), .. Entry(2, random.Next(1, 4)), .. Entry(4), .. Entry(16), .. Entry(32)];
    }

    private static string Move(string from, string to, uint flags) =>
        Done(Rename(WorkingDirectory, from, WorkingDirectory, to, flags));

    private static string Set(string path, string name, byte[] value) =>
        Done(SetExtended(path, name, value, value.Length, 0));

    private string ChangeRange(string top, int mode) =>
        With(top + _file, WriteOnly, file => Done(Allocate(file, mode, _offset, _data.Length)));
}
