using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.Offline;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>What lets a check or a rescue read a drive that is far larger than memory.</summary>
public sealed class BoundedMemoryTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly StoredDrive _drive = new(sizeBytes: 16 << 20);

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void Tables_in_the_scratch_file_give_the_same_archive_and_report()
    {
        FileHandle folder = Files.NewDirectory(s_root, "folder"), first = Files.NewFile(s_root, "first");
        Files.Write(first, 5 << 20, [1]);
        Files.Write(first, 0, [1]);
        for (int i = 0; i < 400; i++)
        {
            Files.Link(first, folder, $"{i}{new string('n', 200)}");
        }
        Files.CreateSnapshot("only");
        _drive.SaveAndStop();
        _drive.Damage(_drive.Volume.OffsetOf(_drive.Volume.GetInode(first.Inode).Map[0]));

        using var scratch = new ScratchSpace(_drive.Root, memoryBytes: 0);
        Report report = Inspection.Check(new OfflineOptions(_drive.Replica, scratch), new Progress());
        Assert.Equal((401, 401), (report.DamagedFiles.Count, report.DamagedInSnapshots.Count));
        Assert.Equal($"{Rescued.Json(Rescued.Check(_drive.Replica))}", $"{Rescued.Json(report)}");
        Assert.Equal(new Rescued(_drive.Replica).Archive, new Rescued(_drive.Replica, scratch: scratch).Archive);
        Assert.NotEqual(0, scratch.FileBytes);
        Assert.Equal([_drive.Replica], System.IO.Directory.GetFileSystemEntries(_drive.Root));
    }

    [Fact]
    public void Scratch_space_matters_only_beyond_the_memory_limit_and_its_lack_is_explained()
    {
        string notDirectory = Path.Combine(_drive.SaveAndStop(), "state.meta");
        using ScratchSpace unused = new(notDirectory), needed = new(notDirectory, memoryBytes: 0, maxMemoryBytes: 0);
        Assert.False(Inspection.Check(new OfflineOptions(_drive.Replica, unused), new Progress()).IsDamaged);
        Assert.EndsWith("name another directory with --scratch", Assert.Throws<OfflineException>(
            () => Inspection.Check(new OfflineOptions(_drive.Replica, needed), new Progress())).Message);
    }

    [Fact]
    public void Without_scratch_space_a_rescue_uses_more_memory()
    {
        Files.NewFile(s_root, "file");
        using var scratch = new ScratchSpace(Path.Combine(_drive.SaveAndStop(), "state.meta"), memoryBytes: 0);
        Assert.Equal(new Rescued(_drive.Replica).Archive, new Rescued(_drive.Replica, scratch: scratch).Archive);
    }

    [Fact]
    public void A_very_large_directory_is_written_in_the_order_of_its_keys()
    {
        string[] names = [.. Enumerable.Range(0, 300).Select(i => $"file {i}")];
        Array.ForEach(names, name => Files.NewFile(s_root, name));
        _drive.Volume.ChangeInode(s_root.Inode).Entries = 1 << 20;
        Assert.Equal(names.OrderBy(name => NameHash.KeyOf(TestVolume.Bytes(name))).Prepend(""),
            new Rescued(_drive.SaveAndStop()).Entries.Keys);
    }

    [Fact]
    public void Releasing_page_tables_keeps_what_the_journal_and_the_log_have_changed()
    {
        FileHandle file = Files.NewFile(s_root, "file");
        Files.Write(file, 0, [.. Enumerable.Repeat((byte)1, 3 * PagedState.PageBytes)]);
        Files.Pages.Window(15 << 20, 1).Modify(0, 1)[0] = 1;
        _drive.Save();
        Shell.Run(_drive.Root, "cp -r replica before");
        Files.Write(file, 0, [2]);
        _drive.Save(ends: false);
        _drive.Stop();
        Shell.Run(_drive.Replica, "cp ../before/state.{image,digests,meta} .");
        long data = StoredDrive.Start + _drive.Volume.OffsetOf(_drive.Volume.GetInode(file.Inode).Map[0]);
        long executed = 8 << 20, cleared = StoredDrive.Start + (15 << 20);

        using var scratch = new ScratchSpace(_drive.Root);
        using var replica = new OpenedReplica(new OfflineOptions(_drive.Replica, scratch), new Progress());
        using var state = new PrivateState(replica.Verify().Image, new(2));
        state.State.Modify(executed, 1)[0] = 3;
        state.State.ClearPage(cleared);
        PagedState view = state.NewView();
        state.ReleasePageTables();
        Assert.Equal([2, 1, 3, 0], new[] { data, data + 1, executed, cleared }.Select(at => (int)view.Read(at, 1)[0]));
    }

    [Fact]
    public void Sets_take_space_only_near_their_members()
    {
        using var scratch = new ScratchSpace(_drive.Root, memoryBytes: 3 * Chunk.SizeBytes);
        using var workspace = new Workspace(scratch);
        var set = new LargeSet(workspace);
        long[] members = [0, 63, 64, (8 * Chunk.SizeBytes) - 1, 8 * Chunk.SizeBytes, (1L << 34) + 1];
        set.AddAll(members);
        Assert.Equal(members, set.Members);
        Assert.Equal((false, 0), (set.Contains(1L << 35), scratch.FileBytes));
    }

    [Theory]
    [InlineData(0, 10L << 40, "verifying ...")]
    [InlineData(1L << 40, 10L << 40, "verifying: 10 %, 1024.0 MB/s, 2.6 h left")]
    [InlineData(1L << 40, 1L << 39, "verifying: 99 %, 1024.0 MB/s")]
    public void Progress_has_the_rate_and_the_remaining_time(long done, long total, string line) => Assert.Equal(line,
        ProgressLine.TextOf(new("verifying", ProgressUnit.Bytes, done, total, TimeSpan.FromSeconds(1024))));
}
