using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

public sealed class InodeNumbersTests
{
    private static readonly uint[] s_inodes = [1, 2, 1 << 30];

    [Fact]
    public void Numbers_fit_a_double_and_differ_between_snapshots_whose_ids_share_their_low_bits()
    {
        uint[] snapshots = [1 << 21, 1 << 22, 1, uint.MaxValue, uint.MaxValue >> 1];
        FileHandle[] files = [SnapshotWire.Directory, .. s_inodes.Select(inode => new FileHandle(inode, uint.MaxValue)),
            .. snapshots.SelectMany(id => s_inodes.Select(inode => SnapshotWire.HandleOf(id, inode)))];
        InodeNumbers numbers = new(FileHandle.Root);
        foreach (Func<FileHandle, ulong> numberOf in (Func<FileHandle, ulong>[])[numbers.Of, numbers.IndexOf])
        {
            ulong[] first = [.. files.Select(numberOf)];
            Assert.Distinct(first);
            Assert.All(first, number => Assert.InRange(number, 1ul, (1ul << 53) - 1));
            Assert.Equal(first, files.Select(numberOf));
        }
    }

    [Fact]
    public void Mounts_agree_on_the_numbers_of_snapshots_that_they_visit_in_different_order()
    {
        (FileHandle older, FileHandle newer) = (SnapshotWire.HandleOf(1234567, 5), SnapshotWire.HandleOf(87654321, 5));
        InodeNumbers first = new(FileHandle.Root), second = new(FileHandle.Root);
        ulong newerOnSecond = second.Of(newer);
        Assert.Equal((first.Of(older), first.Of(newer)), (second.Of(older), newerOnSecond));
    }
}
