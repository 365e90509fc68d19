using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Commands.Relays;

namespace BfsTests.Mounted;

/// <summary>Extended attributes and ACLs, through the kernel.</summary>
[Collection("Mounted")]
public sealed partial class ExtendedAttributesTests : ClusterTest
{
    [Fact]
    public void Extended_attributes_are_copied_and_seen_by_other_machines()
    {
        string[] drives = Borrow("rw", "xattr", "noxattr");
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

    [Fact]
    public void Programs_that_move_copy_and_edit_a_file_keep_its_ACL()
    {
        string drive = BorrowDrive(), local = Cluster.PathOf("secret");
        string lists = Cluster.Work(drive, $"""
            echo secret > {local}; chmod 600 {local}; setfacl -m u:1234:rw {local}
            rsync -aAX {local} synced; mv {local} moved; cp -a moved copied; cp -a moved edited; sed -i s/s/S/ edited
            for file in synced moved copied edited; do getfacl -cn $file | xargs; done
            """);
        Assert.Equal(Enumerable.Repeat("user::rw- user:1234:rw- group::--- mask::rw- other::---", 4),
            lists.TrimEnd().Split('\n'));
    }

    [Fact]
    public void Copying_and_listing_ask_the_relay_once_for_the_attributes_of_each_file()
    {
        const int Files = 100, Others = 10;
        string drive = BorrowDrive(), local = Cluster.PathOf("tree");
        Cluster.Work(drive, $"mkdir {local}; for i in $(seq {Files}); do seq $i > {local}/$i; done");
        long Asked() => LocalRelays.SnapshotsAsync(Cluster.Files, Cluster.Config, TimeSpan.FromMinutes(1)).Result
            .Single().Operations.Single(totals => totals.Name == "getxattr").Calls;

        foreach (string command in (string[])[$"cp -a {local} .", "ls -l tree"])
        {
            long before = Asked();
            Cluster.Work(drive, command);
            Assert.InRange(Asked() - before, 0, Files + Others);
        }
    }

    [LibraryImport("libc", EntryPoint = "setxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Set(string path, string name, byte[] value, nint size, int flags);

    [LibraryImport("libc", EntryPoint = "getxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint Get(string path, string name, byte[] value, nint size);
}
