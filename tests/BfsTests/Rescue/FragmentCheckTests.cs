using System.Text.Json;
using BfsCore;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.FileService.Storage;
using BfsReplica.Offline;
using BfsTests.Snfsd;
using static BfsTests.Rescue.ChunkedDrive;

namespace BfsTests.Rescue;

/// <summary>What "bfs fsck" says of the fragments in a directory.</summary>
public sealed class FragmentCheckTests
{
    private const int Bytes = 8 * Block;

    [Theory]
    [InlineData(1, 4)]
    [InlineData(2, 4)]
    [InlineData(3, 7)]
    public void Every_replicas_fragments_are_intact_and_stay_unchanged(int dataFragments, int replicas)
    {
        const string listing = "find . -type f -printf '%p %s %T@ %C@ %m\\n' | sort";
        using var drive = new ChunkedDrive(dataFragments, replicas);
        FileHandle file = drive.NewFile("file");
        drive.Chunks.Write(file, 0, drive.NewContent(Bytes + 1));
        drive.Chunks.Write(file, 1, drive.NewContent(Bytes));
        drive.Save();
        string before = Shell.Run(drive.Stored.Root, listing);

        Assert.All(drive.Directories.Select(path => Rescued.Check(path)), report =>
        {
            Assert.Equal((false, new ChunkCounts(2, 0, 0, 0, dataFragments)), (report.IsDamaged, report.Chunks));
            Assert.Equal(dataFragments > 1, report.Verdict.Contains($"at least {dataFragments} different replicas"));
        });
        Assert.Equal(before, Shell.Run(drive.Stored.Root, listing));
    }

    /// <summary>The index has only the start of a digest, so it lists this fragment.</summary>
    [Fact]
    public void A_client_that_attaches_another_digest_makes_no_replica_damaged()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        drive.Chunks.Attached = digest =>
        {
            byte[] bytes = new byte[Digest.SizeBytes];
            digest.Write(bytes);
            bytes[^1]++;
            return Digest.Read(bytes);
        };
        drive.Chunks.Write(drive.NewFile("forged"), 0, drive.NewContent(Bytes));
        drive.Save(0);

        Report report = Rescued.Check(drive.Directories[0]);
        Assert.Equal((false, new ChunkCounts(0, 0, 1, Bytes, 2)), (report.IsDamaged, report.Chunks));
    }

    /// <param name="block">The label, data, and the page digests.</param>
    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    [InlineData(5)]
    public void A_damaged_fragment_names_its_files_also_in_snapshots(int block)
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        drive.Chunks.Write(drive.NewFile("intact"), 0, drive.NewContent(Bytes));
        drive.Files.CreateSnapshot("before");
        ChunkId kept = drive.Chunks.Write(drive.NewFile("kept"), 3, drive.NewContent(Bytes));
        ChunkId removed = drive.Chunks.Write(drive.NewFile("removed"), 0, drive.NewContent(Bytes));
        drive.Files.CreateSnapshot("both");
        drive.Files.Unlink(FileHandle.Root, "removed");
        drive.Files.CreateSnapshot("one");
        drive.Files.FinishBackgroundWork();
        drive.Save(0);
        StoredChunks.Damage(drive.Directories[0], kept, block);
        StoredChunks.Damage(drive.Directories[0], removed, block);

        Report report = Rescued.Check(drive.Directories[0]);
        JsonElement json = Rescued.Json(report);
        Assert.Equal(["/kept", "/.snapshots/one/kept", "/.snapshots/both/kept", "/.snapshots/both/removed"],
            json.GetProperty("damagedFiles").EnumerateArray().Select(file => file.GetProperty("path").GetString()));
        Assert.Equal(["True", "1", "2", "0", "0", "2"],
            "damaged intactChunkCount damagedChunkCount missingChunkCount damagedPageCount directoriesNeeded"
                .Split(' ').Select(name => $"{json.GetProperty(name)}"));
        Assert.StartsWith("This replica's files are damaged", report.Verdict);
    }

    [Fact]
    public void A_fragment_that_the_replica_knows_to_lack_is_missing_and_no_damage()
    {
        using var drive = new ChunkedDrive(dataFragments: 1);
        FileHandle file = drive.NewFile("file");
        drive.Chunks.Write(file, 0, drive.NewContent(Bytes));
        Shell.Run(drive.Directories[0], "cp chunks/index.1 index");
        // A power failure tears one before it is listed, and the next never arrives.
        StoredChunks.Damage(drive.Directories[0], drive.Chunks.Write(file, 1, drive.NewContent(Bytes)), block: 3);
        Shell.Run(drive.Directories[0], "mv index chunks/index.1");
        drive.Chunks.Skipped = [0];
        drive.Chunks.Write(file, 2, drive.NewContent(Bytes));
        drive.Save(0);

        Report report = Rescued.Check(drive.Directories[0]);
        Assert.Equal((false, new ChunkCounts(1, 0, 2, 2 * Bytes, 1)), (report.IsDamaged, report.Chunks));
        using var text = new StringWriter();
        ReportText.Write(report, text);
        Assert.Matches("chunks +1 intact, 0 damaged, 2 missing\n(.*\n)*.*this directory alone would lack", $"{text}");
    }

    [Theory]
    [InlineData("rm chunks/index.1", 1, 0, 0)]
    [InlineData("rm -r chunks", 0, 0, 1)]
    [InlineData("rm chunks/fragments.*", 0, 1, 0)]
    [InlineData("truncate -s -8192 chunks/fragments.*", 0, 1, 0)]
    [InlineData("truncate -s -8192 chunks/fragments.*; rm chunks/index.1", 0, 1, 0)]
    [InlineData("rm chunks/fragments.*; mkfifo chunks/fragments.1.0", 0, 1, 0)]
    public void Lost_files_are_damage_if_the_directory_shows_that_it_had_the_fragment(string script, int intact,
        int damaged, int missing)
    {
        using var drive = new ChunkedDrive(dataFragments: 1);
        drive.Chunks.Write(drive.NewFile("file"), 0, drive.NewContent(Bytes));
        drive.Save(0);
        Shell.Run(drive.Directories[0], script);
        Assert.Equal(new ChunkCounts(intact, damaged, missing, missing * Bytes, 1),
            Rescued.Check(drive.Directories[0]).Chunks);
    }

    [Fact]
    public void A_running_replicas_store_is_read_in_place_and_a_dropped_fragment_is_no_damage()
    {
        using var drive = new ChunkedDrive(dataFragments: 1);
        string running = drive.Stored.Replica;
        var chunks = new StoredChunks(drive.Files, running);
        byte[] content = drive.NewContent(Bytes);
        chunks.Write(drive.NewFile("intact"), 0, content);
        ChunkId dropped = chunks.Write(drive.NewFile("dropped"), 0, content);
        ChunkId damaged = chunks.Write(drive.NewFile("damaged"), 0, content);
        drive.Stored.Save();
        StoredChunks.Damage(running, dropped, block: 0);
        StoredChunks.Damage(running, damaged, block: 1);

        Report report = Rescued.Check(running);
        Assert.Equal((true, new ChunkCounts(1, 1, 1, Bytes, 1)), (report.IsRunning, report.Chunks));
        Assert.Equal(content, new Rescued(running).Content("intact"));
    }

    [Fact]
    public void A_damaged_table_names_the_files_with_chunks()
    {
        using var drive = new ChunkedDrive(dataFragments: 1);
        drive.Chunks.Write(drive.NewFile("chunked"), 0, drive.NewContent(Bytes));
        drive.Files.Write(drive.NewFile("paged"), 0, drive.NewContent(Bytes));
        drive.Stored.SaveAndStop();
        Volume volume = drive.Stored.Volume;
        drive.Stored.Damage(volume.OffsetOf(volume.SystemMap(Reach.Wide).Find(ChunkRoots.Of(volume).Slots.Map, 0)));
        Assert.Equal("/chunked", Assert.Single(Rescued.Check(drive.Stored.Replica).DamagedFiles).Path);
    }

    [Fact]
    public void Random_tables_and_maps_never_stop_a_check_or_a_rescue()
    {
        using var drive = new ChunkedDrive(dataFragments: 2);
        TestVolume files = drive.Files;
        FileHandle file = drive.NewFile("file");
        foreach (int window in (int[])[0, 1, 20])
        {
            drive.Chunks.Write(file, window, drive.NewContent(Bytes));
            files.Write(file, (ulong)(window * Window) + 9, [1]);
        }
        files.CreateSnapshot("only");
        files.FinishBackgroundWork();
        files.Pages.TakeCheckpoint(new(1));
        List<long> pages = [];
        for (long page = drive.Stored.Volume.Layout.DataPage - 1;
            (page = files.Pages.NextUsedPage(page + 1)) >= 0;)
        {
            pages.Add(page);
        }
        for (int seed = 0; seed < TestSize.Of(16, 1000); seed++)
        {
            var random = new Random(seed);
            Span<byte> page = files.Pages.Window(pages[seed % pages.Count] * Block, Block).Modify(0, Block);
            for (int i = 1 << random.Next(6); i > 0; i--)
            {
                page[random.Next(page.LastIndexOfAnyExcept((byte)0) + 2) % Block] = (byte)random.Next(256);
            }

            drive.Save(0);
            Assert.NotEmpty(Rescued.Check(drive.Directories[0]).Verdict);
            Assert.NotEmpty(drive.Rescue(0, 1).Archive);
            files.Pages.RollbackTo(new(1));
        }
    }
}
