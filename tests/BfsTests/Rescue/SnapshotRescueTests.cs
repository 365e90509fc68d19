using System.Text.Json;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.FileService.Storage;
using BfsReplica.Offline;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>Checks and rescues of a drive with snapshots, whose tables may be damaged.</summary>
public sealed class SnapshotRescueTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;
    private static readonly string s_old = new('o', 9000), s_new = new('n', 9000);

    private readonly StoredDrive _drive = new(sizeBytes: 8 << 20);
    private readonly FileHandle _changed;

    public SnapshotRescueTests()
    {
        FileHandle folder = Files.NewDirectory(s_root, "folder"), removed = Files.NewFile(folder, "removed");
        _changed = Files.NewFile(s_root, "changed");
        Files.Write(_changed, 0, TestVolume.Bytes(s_old));
        Files.Write(removed, 0, TestVolume.Bytes(s_old));
        Files.Link(removed, s_root, "link");
        Assert.Equal(Errno.Ok, Files.CreateSnapshot("first").Status);
        Files.Write(_changed, 0, TestVolume.Bytes(s_new));
        Files.Unlink(folder, "removed");
        Files.Unlink(s_root, "link");
        Files.Rmdir(s_root, "folder");
        Assert.Equal(Errno.Ok, Files.CreateSnapshot("zweiter größer").Status);
        Files.NewFile(s_root, "later");
        Files.FinishBackgroundWork();
    }

    private TestVolume Files => _drive.Files;

    private Volume Volume => _drive.Volume;

    private Volume First => Volume.NewView().Select(Volume.Catalog[0]);

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void A_snapshot_gives_the_files_of_its_time_and_the_report_lists_all()
    {
        var rescued = new Rescued(_drive.SaveAndStop(), snapshot: "first");
        Assert.Equal(["", "changed", "folder/", "folder/removed", "link"], rescued.Entries.Keys);
        Assert.Equal((s_old, s_old), (rescued.Text("changed"), rescued.Text("folder/removed")));
        Assert.Equal("./folder/removed", rescued.Entries["link"].LinkName);
        Assert.StartsWith("The archive has the snapshot first of ", rescued.Report.Verdict);
        Assert.False(rescued.Report.IsDamaged);

        using var text = new StringWriter();
        ReportText.Write(new Rescued(_drive.Replica).Report, text);
        Assert.Matches("^snapshot .* UTC  first\nsnapshot .* UTC  zweiter größer\n(.*\n)*snapshots +2\n", $"{text}");
        Assert.False(Rescued.Check(_drive.Replica).IsDamaged);
    }

    [Fact]
    public void An_unknown_name_is_answered_with_the_known_ones()
    {
        Assert.Contains("its latest are first, zweiter größer",
            Assert.Throws<OfflineException>(() => new Rescued(_drive.SaveAndStop(), snapshot: "First")).Message);
        using var error = new StringWriter();
        Assert.Equal(2, BfsClient.Commands.CommandTree.Run(["rescue", _drive.Replica, "--snapshot", "",
            "--output", Path.Combine(_drive.Root, "new.tar")], TextWriter.Null, error));
        Assert.Contains("--snapshot needs", error.ToString());
    }

    [Fact]
    public void A_check_names_a_file_that_is_damaged_only_in_a_snapshot()
    {
        _drive.SaveAndStop();
        _drive.Damage(First.OffsetOf(First.GetInode(_changed.Inode).Map[0]));

        JsonElement json = Rescued.Json(Rescued.Check(_drive.Replica));
        Assert.Equal("/.snapshots/first/changed",
            Assert.Single(json.GetProperty("damagedFiles").EnumerateArray()).GetProperty("path").GetString());
        Assert.Equal(2, json.GetProperty("snapshots").GetArrayLength());
        Assert.Equal("/changed",
            Assert.Single(new Rescued(_drive.Replica, snapshot: "first").Report.DamagedFiles).Path);
    }

    [Fact]
    public void A_snapshots_files_are_found_without_their_directory()
    {
        long root = First.InodeAt(s_root.Inode);
        Files.Pages.Window(root, Inode.SizeBytes).Modify(0, Inode.SizeBytes).Clear();
        var rescued = new Rescued(_drive.SaveAndStop(), snapshot: "first");
        Assert.Equal(s_old, rescued.Text($"lost+found/{_changed.Inode}"));
    }

    [Fact]
    public void A_damaged_table_is_reported()
    {
        _drive.SaveAndStop();
        _drive.Damage(Volume.OffsetOf(BlocksOf(Volume.Super.Snapshots.Versions)[0]));
        Assert.Contains(new Rescued(_drive.Replica, snapshot: "first").Report.Findings,
            finding => finding.Text.StartsWith("the snapshots' tables are damaged"));
    }

    [Fact]
    public void Random_tables_never_stop_a_rescue_or_a_check()
    {
        long[] blocks = [.. BlocksOf(Volume.Super.Snapshots.Catalog), .. BlocksOf(Volume.Super.Snapshots.Versions)];
        Files.Pages.TakeCheckpoint(new(1));
        for (int seed = 0; seed < TestSize.Of(8, 400); seed++)
        {
            var random = new Random(seed);
            Span<byte> block = Volume.ChangeSystemBlock(blocks[random.Next(blocks.Length)]);
            for (int i = 8 << random.Next(10); i > 0; i--)
            {
                block[random.Next(block.Length / 4) * 4] = (byte)random.Next(seed % 2 == 0 ? 256 : 4);
                block[random.Next(block.Length)] ^= (byte)(seed % 3 == 0 ? random.Next(256) : 0);
            }
            if (seed % 4 == 3)
            {
                ref SnapshotState state = ref Volume.ChangeSuper().Snapshots;
                (seed % 8 == 3 ? ref state.Catalog : ref state.Versions).Map[0] = (uint)random.Next(4000);
                state.Count = random.Next(100);
            }

            var live = new Rescued(_drive.SaveAndStop());
            Assert.Equal((s_new, 0), (live.Text("changed"), live.Report.DamagedFiles.Count));
            Assert.NotEmpty(Rescued.Check(_drive.Replica).Verdict);
            if (live.Report.Snapshots.Any(snapshot => snapshot.Name == "first"))
            {
                Assert.NotEmpty(new Rescued(_drive.Replica, snapshot: "first").Archive);
            }
            Files.Pages.RollbackTo(new(1));
        }
    }

    private List<long> BlocksOf(in SystemFile table)
    {
        List<long> blocks = [];
        Volume.SystemMap(Reach.Wide).Visit(table.Map, (block, _, _) =>
        {
            blocks.Add(block);
            return true;
        });
        return blocks;
    }
}
