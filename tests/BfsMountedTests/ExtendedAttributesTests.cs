using System.Runtime.InteropServices;
using System.Text;

namespace BfsTests.Mounted;

/// <summary>Extended attributes of files on a drive that is mounted with them.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed partial class ExtendedAttributesTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Copies_keep_them_and_other_machines_see_them()
    {
        string first = _cluster.Start("--size", "64M").Mount("first", "-o", "xattr");
        string second = _cluster.Mount("second", "-o", "xattr"), without = _cluster.Mount("without");
        File.WriteAllText(Path.Combine(first, "file"), "content");
        byte[] value = Encoding.UTF8.GetBytes("blue");
        Assert.Equal(0, Set(Path.Combine(first, "file"), "user.color", value, value.Length, 0));
        _cluster.Work(first, "cp --preserve=xattr file copy; mv copy moved");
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
