using System.Runtime.InteropServices;
using System.Text;

namespace BfsTests.Mounted;

/// <summary>Extended attributes of files on a drive that is mounted with them.</summary>
[Collection("Mounted")]
public sealed partial class ExtendedAttributesTests : ClusterTest
{
    [Fact]
    public void Extended_attributes_are_copied_and_seen_by_other_machines()
    {
        string[] drives = Borrow("xattr", "xattr", "rw");
        (string first, string second, string without) = (drives[0], drives[1], drives[2]);
        File.WriteAllText(Path.Combine(first, "file"), "content");
        byte[] value = Encoding.UTF8.GetBytes("blue");
        Assert.Equal(0, Set(Path.Combine(first, "file"), "user.color", value, value.Length, 0));
        Cluster.Work(first, "cp --preserve=xattr file copy; mv copy moved");
        byte[] room = new byte[100];
        Assert.Equal(value.Length, Get(Path.Combine(second, "moved"), "user.color", room, room.Length));
        Assert.Equal(value, room[..value.Length]);
        Assert.Equal(value.Length, Get(Path.Combine(second, "moved"), "user.color", room, 0));
        const int notSupported = 95;
        Assert.Equal((-1, notSupported), (Get(Path.Combine(without, "moved"), "user.color", room, room.Length),
            Marshal.GetLastPInvokeError()));
    }

    [LibraryImport("libc", EntryPoint = "setxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Set(string path, string name, byte[] value, nint size, int flags);

    [LibraryImport("libc", EntryPoint = "getxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint Get(string path, string name, byte[] value, nint size);
}
