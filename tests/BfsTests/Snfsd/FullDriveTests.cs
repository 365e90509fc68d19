using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;

namespace BfsTests.Snfsd;

/// <summary>What can be done on a drive that has no room left.</summary>
public sealed class FullDriveTests
{
    private static readonly FileHandle Root = FileHandle.Root;

    [Fact]
    public void Files_are_renamed_and_moved()
    {
        using var volume = new TestVolume(1 << 20);
        FileHandle trash = volume.NewDirectory(Root, "trash"), fill = volume.NewFile(Root, "fill");
        FileHandle a = volume.NewFile(Root, "a"), b = volume.NewFile(Root, "b");
        Fill(volume, fill);
        Assert.Equal(Errno.Ok, volume.Rename(Root, "a", Root, "another name").Status);
        Assert.Equal(Errno.Ok, volume.Rename(Root, "b", trash, "b").Status);
        Assert.Equal((a, b), (volume.Lookup(Root, "another name").Handle, volume.Lookup(trash, "b").Handle));
        // Where a directory has to grow there is no room, and nothing is lost.
        int moved = 0;
        while (volume.Rename(moved == 0 ? trash : Root, moved == 0 ? "b" : Name(moved - 1), Root,
            Name(moved)).Status == Errno.Ok
            && moved < 400)
        {
            moved++;
        }
        Assert.Equal(400, moved);
        Assert.Equal(Errno.Ok, volume.Unlink(Root, "fill").Status);
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    private static void Fill(TestVolume volume, FileHandle file)
    {
        ulong end = 0;
        foreach (int size in new[] { 61_440, 4_096 })
        {
            while (volume.Write(file, end, new byte[size]).Status == Errno.Ok)
            {
                end += (ulong)size;
            }
        }
        Assert.Equal(Errno.ENOSPC, volume.Write(file, end, [1]).Status);
    }

    [Fact]
    public void Files_are_made_linked_and_changed_where_they_need_no_block()
    {
        using var volume = new TestVolume(64 << 20);
        FileHandle fill = volume.NewFile(Root, "fill");
        Fill(volume, fill);
        int names = 0;
        for (Errno status = Errno.Ok; status == Errno.Ok; names++)
        {
            status = (names % 16) switch
            {
                0 => volume.Create(Root, Name(names)).Status,
                1 => volume.Mkdir(Root, Name(names)).Status,
                _ => volume.Link(fill, Root, Name(names)).Status,
            };
        }
        // 245 blocks are for names; nearly all were used when the last one found no room.
        Assert.InRange(names, 15_000, 40_000);
        FileHandle small = volume.Lookup(Root, Name(0)).Handle;
        Assert.Equal(Errno.Ok, volume.Write(small, 0, new byte[400]).Status);
        Assert.Equal(Errno.Ok, volume.Write(fill, 4096, new byte[8192]).Status);
        Assert.Equal(Errno.ENOSPC, volume.Write(small, 0, new byte[500]).Status);
        Assert.Equal(Errno.Ok, volume.Unlink(Root, Name(0)).Status);
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    [Fact]
    public void Full_disks_of_the_hosts_are_like_a_full_drive_until_they_have_room()
    {
        using var volume = new TestVolume(64 << 20);
        FileHandle first = volume.NewFile(Root, "first"), second = volume.NewFile(Root, "second");
        long used = volume.Service.SpaceUsed!.Value;
        volume.SpaceLimit = used + (4 << 20);
        Fill(volume, first);
        Assert.InRange(volume.Service.SpaceUsed.Value - used, 3 << 20, 4 << 20);
        Assert.Equal(Errno.ENOSPC, volume.Write(second, 0, new byte[4096]).Status);
        // What is there can be changed, and names are made and moved.
        Assert.Equal(Errno.Ok, volume.Write(first, 0, new byte[8192]).Status);
        Assert.Equal(Errno.Ok, volume.Rename(Root, "second", Root, "another name").Status);
        for (int i = 0; i < 1000; i++)
        {
            Assert.Equal(Errno.Ok, volume.Create(Root, Name(i)).Status);
        }
        // Though the hosts have less now than is in use, whatever is removed makes room for as much.
        volume.SpaceLimit = used + (3 << 20);
        Assert.Equal(Errno.Ok, volume.Unlink(Root, "first").Status);
        Assert.Equal(Errno.Ok, volume.Write(second, 0, new byte[61_440]).Status);
        Fill(volume, second);
        volume.SpaceLimit = null;
        Assert.Equal(Errno.Ok, volume.Write(second, 32 << 20, new byte[4096]).Status);
        Assert.Empty(ConsistencyCheck.Run(volume.Service));
    }

    private static string Name(int number) => $"name {number}";
}
