using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.Offline;
using static BfsTests.Rescue.ChunkedDrive;

namespace BfsTests.Rescue;

/// <summary>What an archive has of files with chunks.</summary>
public sealed class ChunkRescueTests
{
    private const int Bytes = 8 * Block;

    [Theory]
    [InlineData(1, 4, "0 3")]
    [InlineData(2, 4, "01 02 03 12 31 23 0123")]
    [InlineData(3, 7, "012 246 654")]
    public void Any_k_directories_give_chunks_merged_with_masks_and_pages(int dataFragments, int replicas, string sets)
    {
        using var drive = new ChunkedDrive(dataFragments, replicas);
        FileHandle file = drive.NewFile("file");
        var expected = new byte[(2 * Window) + 30_000];
        Attach(0, Window);
        Attach(1, Window - 50_001);
        Attach(2, 30_000);
        // Within a block, across units, across windows, and across and beyond a chunk's end.
        foreach ((int offset, int length) in ((int, int)[])[(5, 3), (30_000, 9000), (Window - 5000, 10_000),
            ((2 * Window) - 50_100, 200), ((2 * Window) - 20_000, 21_000)])
        {
            Assert.Equal(Errno.Ok, drive.Files.Write(file, (ulong)offset, Fill(offset, length)).Status);
        }
        drive.Files.Allocate(file, 100_001, 20_000, AllocateChange.Free);
        expected.AsSpan(100_001, 20_000).Clear();
        drive.Files.SetAttr(file, SetAttrMask.Size, size: (2 * Window) + 10_001);
        drive.Files.SetAttr(file, SetAttrMask.Size, size: (ulong)expected.Length);
        expected.AsSpan((2 * Window) + 10_001).Clear();
        drive.Save();

        foreach (Rescued rescued in sets.Split(' ').Select(set => drive.Rescue([.. set.Select(id => id - '0')])))
        {
            Assert.False(rescued.Report.IsDamaged);
            Assert.Equal(-1, FirstDifference(expected, rescued.Content("file")));
        }

        void Attach(int window, int length) => drive.Chunks.Write(file, window, Fill(window * Window, length));

        byte[] Fill(int offset, int length)
        {
            byte[] content = drive.NewContent(length);
            content.CopyTo(expected, offset);
            return content;
        }
    }

    [Fact]
    public void Too_few_directories_give_their_data_fragments_and_the_pages_and_name_the_rest()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        FileHandle file = drive.NewFile("file");
        byte[] content = drive.NewContent(Bytes);
        ChunkId chunk = drive.Chunks.Write(file, 0, content);
        drive.Files.Write(file, 10, [1, 2, 3]);
        drive.Files.Link(file, FileHandle.Root, "link");
        drive.Files.Write(drive.NewFile("paged"), 0, content);
        drive.Save();

        var rescued = new Rescued(drive.Chunks.HolderOf(chunk, fragment: 1));
        content.AsSpan(0, Bytes / 2).Clear();
        (content[10], content[11], content[12]) = (1, 2, 3);
        Assert.Equal(["", "file.damaged", "link.damaged", "paged"], rescued.Entries.Keys);
        Assert.Equal(content, rescued.Content("file.damaged"));
        Assert.Equal(["/file", "/link"], rescued.Report.DamagedFiles.Select(damaged => damaged.Path));
        Assert.All(rescued.Report.DamagedFiles, found => Assert.StartsWith($"{(Bytes / 2) - 3} bytes", found.Problem));
        Assert.Contains("at least 2 different replicas", rescued.Report.Verdict);
        Assert.Equal(Bytes - 3, new Rescued(drive.Chunks.HolderOf(chunk, fragment: 2)).Report.Chunks.MissingBytes);
    }

    [Fact]
    public void A_bad_block_of_a_copy_costs_only_that_block_and_another_copy_supplies_it()
    {
        using var drive = new ChunkedDrive(dataFragments: 1);
        byte[] content = drive.NewContent(Bytes);
        ChunkId chunk = drive.Chunks.Write(drive.NewFile("file"), 0, content);
        drive.Save();
        StoredChunks.Damage(drive.Directories[0], chunk, block: 3);
        StoredChunks.Damage(drive.Directories[1], chunk, block: 4);

        Assert.Equal(content, drive.Rescue(0, 1).Content("file"));
        content.AsSpan(2 * Block, Block).Clear();
        Rescued alone = drive.Rescue(0);
        Assert.Equal(content, alone.Content("file.damaged"));
        Assert.Equal(new ChunkCounts(0, 0, 1, Block, 1), alone.Report.Chunks);
    }

    [Fact]
    public void Coded_data_is_whole_while_each_stripe_has_k_good_blocks()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        byte[] content = drive.NewContent(Bytes);
        ChunkId chunk = drive.Chunks.Write(drive.NewFile("file"), 0, content);
        drive.Save();
        string[] holders = [.. Enumerable.Range(0, 3).Select(fragment => drive.Chunks.HolderOf(chunk, fragment))];
        StoredChunks.Damage(holders[0], chunk, block: 0);
        StoredChunks.Damage(holders[0], chunk, block: 2);
        StoredChunks.Damage(holders[1], chunk, block: 3);
        // Its page digests.
        StoredChunks.Damage(holders[2], chunk, block: 5);

        var rescued = new Rescued(holders);
        Assert.Equal(content, rescued.Content("file"));
        Assert.False(rescued.Report.IsDamaged);
    }

    [Fact]
    public void Decoded_data_that_does_not_have_its_digest_is_not_written()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        drive.Chunks.CodesInconsistently = true;
        byte[] content = drive.NewContent(Bytes);
        ChunkId chunk = drive.Chunks.Write(drive.NewFile("file"), 0, content);
        drive.Save();
        string[] holders = [.. Enumerable.Range(0, 4).Select(fragment => drive.Chunks.HolderOf(chunk, fragment))];

        Assert.Equal(content, new Rescued([holders[3], holders[0], holders[1]]).Content("file"));
        var rescued = new Rescued([holders[3], holders[0]]);
        content.AsSpan(Bytes / 2).Clear();
        Assert.Equal(content, rescued.Content("file.damaged"));
        Assert.Equal("/file", Assert.Single(rescued.Report.DamagedFiles).Path);
    }

    [Fact]
    public void A_snapshot_has_its_own_chunks_and_masks()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        FileHandle replaced = drive.NewFile("replaced"), masked = drive.NewFile("masked");
        byte[] content = drive.NewContent(Bytes);
        drive.Chunks.Write(replaced, 0, content);
        drive.Chunks.Write(masked, 0, content);
        drive.Files.Write(masked, 0, [0]);
        drive.Files.CreateSnapshot("old");
        drive.Chunks.Write(replaced, 0, drive.NewContent(Bytes));
        drive.Files.Write(masked, 1, [0]);
        drive.Save();

        var rescued = new Rescued(drive.Directories[2..], snapshot: "old");
        Assert.Equal(content, rescued.Content("replaced"));
        Assert.Equal([0, .. content[1..]], rescued.Content("masked"));
    }

    [Fact]
    public void The_command_keeps_holes_and_uses_the_fragments_of_all_local_replicas_by_default()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        FileHandle file = drive.NewFile("file");
        byte[] content = drive.NewContent(Bytes + 1);
        File.WriteAllBytes(Path.Combine(drive.Stored.Root, "content"), content);
        drive.Chunks.Write(file, 0, content);
        drive.Chunks.Write(file, 5000, content);
        drive.Files.Write(file, 7 * Window, "page"u8.ToArray());
        drive.Save(0);

        Assert.Equal($"{(5000L * Window) + content.Length}\npage\n3\n", Shell.Run(drive.Stored.Root, $"""
            mkdir out; trap 'rm -r out' EXIT
            '{ClusterFixture.Program}' rescue --cluster . -o drive.tar >report 2>&1 || true
            test $(stat -c %s drive.tar) -lt 100000
            tar -xf drive.tar -C out 2>/dev/null
            stat -c %s out/file
            cmp -n {content.Length} content out/file; cmp -i 0:{5000L * Window} content out/file
            dd if=out/file bs=1 skip={7 * Window} count=4 status=none; echo
            grep -c 'also from' report
            """));
    }

    private static int FirstDifference(byte[] expected, byte[] actual) =>
        expected.AsSpan().SequenceEqual(actual) ? -1 : expected.AsSpan().CommonPrefixLength(actual);
}
