using System.Runtime.InteropServices;

namespace BfsTests.Mounted;

/// <summary>
/// Users with and without capabilities make the same random calls on a drive and on ext4: each is allowed the same.
/// </summary>
[Collection("Mounted")]
public sealed partial class RandomRightsTests : ClusterTest
{
    private const int Calls = 1000;
    private const int WriteOnly = 1, ReadWrite = 2, Create = 0x40, Truncate = 0x200, Append = 0x400;

    /// <summary>Else a program that another test starts meanwhile would keep the file, and its disk busy.</summary>
    private const int CloseOnExec = 0x80000;

    private static readonly uint[] s_modes = [.. "0 555 600 644 666 700 711 755 770 777 1777".Split(' ')
        .Select(mode => Convert.ToUInt32(mode, 8))];

    private static readonly int Seeds = TestSize.Of(4, longRun: 16);

    [LoopDisksFact]
    [Trait("Category", "Long")]
    public void Each_user_is_allowed_exactly_what_ext4_allows()
    {
        string drive = BorrowDrive("xattr,allow_other");
        string local = Cluster.PathOf("local");
        using var disk = new LoopDisks(Cluster.PathOf("images"), [local], megabytes: 64, "ext4");
        Cluster.Work(drive, "chmod 755 ..");
        List<string> results = [];
        for (int seed = 0; seed < Seeds; seed++)
        {
            string expected = $"{local}/{seed}", actual = $"{drive}/{seed}";
            Cluster.Work(drive, $"mkdir -m 777 {expected} {actual}");
            var random = new Random(seed);
            for (int step = 0; step < Calls; step++)
            {
                var who = ThreadIdentity.Choose(random);
                (string what, Func<string, int> call) = ChooseCall(random, expected);
                string said = $"seed {seed}, step {step}: {who} {what}";
                results.Add(who.Do(() => call(expected)));
                string result = who.Do(() => call(actual));
                Assert.True(result == results[^1], $"{said}: {result}, but on ext4: {results[^1]}");
            }
            const string list = "find . -printf '%p %m %U:%G %n\\n' | sort; find . | sort | xargs getfacl -n";
            Assert.Equal(Cluster.Work(expected, list), Cluster.Work(actual, list));
        }
        Assert.All(["done", "Permission denied", "Operation not permitted"],
            kind => Assert.InRange(results.Count(result => result == kind), 25 * Seeds, Seeds * Calls));
    }

    /// <param name="model">A tree whose names the call is likely to be about.</param>
    /// <returns>The call is given the top of a tree, and returns what the C library does.</returns>
    private static (string What, Func<string, int> Call) ChooseCall(Random random, string model)
    {
        string Among(IEnumerable<string> paths)
        {
            string[] names = [.. paths.Select(path => path[model.Length..]).Order(StringComparer.Ordinal)];
            return names.Length == 0 ? "/a" : names[random.Next(names.Length)];
        }
        string Fresh() =>
            $"{Among([model, .. Directory.GetDirectories(model, "*", SearchOption.AllDirectories)])}/{random.Next(4)}";
        string old = Among(Directory.GetFileSystemEntries(model, "*", SearchOption.AllDirectories)), fresh = Fresh();
        uint mode = s_modes[random.Next(s_modes.Length)];
        int user = random.Next(-1, 4), group = random.Next(4);
        byte[] list = AccessList(random);
        (string What, Func<string, int> Call)[] calls =
        [
            ("mkdir", top => MakeDirectory(top + fresh, mode)),
            ("create", top => Use(top + fresh, Create | WriteOnly, mode)),
            ("append", top => Use(top + old, ReadWrite | Append)),
            ("overwrite", top => Use(top + old, WriteOnly | Truncate)),
            ("read", top => Use(top + old, flags: 0)),
            ("remove", top => Remove(top + old)),
            ("rename", top => Rename(top + old, top + fresh)),
            ("link", top => Link(top + old, top + fresh)),
            ("chmod", top => ChangeMode(top + old, mode)),
            ("chown", top => ChangeOwner(top + old, user, group)),
            ("touch", top => SetTimes(top + old, null)),
            ("set times", top => SetTimes(top + old, [5, 5])),
            ("setfattr", top => SetExtended(top + old, "user.a", [1], 1, 0)),
            ("setfacl", top => SetExtended(top + old, "system.posix_acl_access", list, list.Length, 0)),
            ("setfacl -d", top => SetExtended(top + old, "system.posix_acl_default", list, list.Length, 0)),
        ];
        (string what, Func<string, int> call) = calls[random.Next(calls.Length)];
        return ($"{what} {old} {fresh}", call);
    }

    /// <summary>Entries for the owner, a user, the group, the mask and others, as the kernel takes them.</summary>
    private static byte[] AccessList(Random random)
    {
        byte[] Entry(byte tag, int id) =>
            [tag, 0, .. random.GetItems<byte>([0, 5, 7], 1), 0, .. BitConverter.GetBytes(id)];
        return [2, 0, 0, 0, .. Entry(1, -1), .. Entry(2, random.Next(1, 4)), .. Entry(4, -1), .. Entry(16, -1),
            .. Entry(32, -1)];
    }

    /// <summary>Opens a file, reads or writes a byte, and closes it.</summary>
    private static int Use(string path, int flags, uint mode = 0)
    {
        int file = Open(path, flags | CloseOnExec, mode);
        if (file < 0)
        {
            return file;
        }
        nint moved = flags == 0 ? Read(file, [0], 1) : Write(file, [1], 1);
        int error = Marshal.GetLastPInvokeError();
        if (Close(file) < 0)
        {
            return -1;
        }
        Marshal.SetLastPInvokeError(error);
        return (int)moved;
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags, uint mode);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    private static partial nint Read(int file, [Out] byte[] data, nint count);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(int file, byte[] data, nint count);

    [LibraryImport("libc", EntryPoint = "close", SetLastError = true)]
    private static partial int Close(int file);

    [LibraryImport("libc", EntryPoint = "mkdir", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int MakeDirectory(string path, uint mode);

    [LibraryImport("libc", EntryPoint = "remove", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Remove(string path);

    [LibraryImport("libc", EntryPoint = "rename", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Rename(string path, string newPath);

    [LibraryImport("libc", EntryPoint = "link", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Link(string path, string newPath);

    [LibraryImport("libc", EntryPoint = "chmod", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int ChangeMode(string path, uint mode);

    [LibraryImport("libc", EntryPoint = "chown", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int ChangeOwner(string path, int user, int group);

    [LibraryImport("libc", EntryPoint = "utime", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int SetTimes(string path, long[]? seconds);

    [LibraryImport("libc", EntryPoint = "setxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int SetExtended(string path, string name, byte[] value, nint size, int flags);
}
