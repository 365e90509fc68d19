using BfsClient.Commands;
using BfsCore;
using BfsCore.Storage.Image;
using BfsDrive.Protocol;
using BfsReplica.Offline;

namespace BfsTests.Rescue;

/// <summary>Which state a rescue uses. Replicas 0 and 1 have one file; 2 and 3 are ahead, and have a second.</summary>
public sealed class SeveralDirectoriesTests : IDisposable
{
    private readonly ChunkedDrive _drive = new(dataFragments: 2);
    private readonly byte[] _content;

    public SeveralDirectoriesTests()
    {
        _content = _drive.NewContent(20_000);
        _drive.Chunks.Write(_drive.NewFile("early"), 0, _content);
        _drive.Files.CreateSnapshot("deleted");
        _drive.Save(0, 1);
        _drive.Files.Command(new DriveCommand([_drive.Stored.Volume.Catalog[0].Id]));
        _drive.Files.FinishBackgroundWork();
        _drive.NewFile("late");
        _drive.Save(2, 3);
    }

    private string[] Directories => _drive.Directories;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void The_most_advanced_state_is_used_unless_only_its_chunks_are_named()
    {
        AssertOf(2, _drive.Rescue(0, 2, 3));
        AssertOf(3, _drive.Rescue(3, 0));
        AssertOf(0, new Rescued([Path.Combine(Directories[2], "chunks"), Directories[0]]));
    }

    [Fact]
    public void An_intact_state_comes_before_a_more_advanced_damaged_one()
    {
        long offset = StoredDrive.Start + _drive.Stored.Volume.InodeAt(FileHandle.Root.Inode) - 1;
        Shell.Run(Directories[2], $"printf x | dd of=state.image bs=1 seek={offset} conv=notrunc status=none");
        Rescued rescued = _drive.Rescue(2, 0);
        AssertOf(0, rescued);
        Assert.Contains(rescued.Report.Findings, found => found.Text.StartsWith($"{Directories[2]} reaches batch 2"));
    }

    [Fact]
    public void A_state_that_has_the_wanted_snapshot_comes_first() =>
        AssertOf(0, new Rescued([Directories[2], Directories[0]], snapshot: "deleted"));

    [Fact]
    public void A_directory_without_a_usable_state_still_supplies_fragments()
    {
        ChangeMeta(2, meta => meta with { IsPartial = true });
        Shell.Run(Directories[3], "rm state.*");
        AssertOf(0, _drive.Rescue(2, 0));
        AssertOf(0, _drive.Rescue(3, 0));

        ChangeMeta(1, meta => meta with { IsPartial = true });
        Assert.Matches("replica-1 cannot be used.*replica-2 cannot be used", ErrorOf(Directories[1..]));
    }

    [Fact]
    public void Directories_of_another_cluster_or_of_no_replica_are_refused()
    {
        ChangeMeta(0, meta => meta with { Cluster = Digest.Read([1, .. new byte[31]]) });
        ChangeMeta(2, meta => meta with { Cluster = Digest.Read([2, .. new byte[31]]) });
        Assert.Contains("belong to different clusters", ErrorOf([Directories[0], Directories[2]]));
        Assert.Contains("neither state.image nor chunks/", ErrorOf([Directories[0], _drive.Stored.Root]));
    }

    [Theory]
    [InlineData("link", "new.tar", "replica-0 is named twice")]
    [InlineData("replica-1", "replica-1/new.tar", "is never written")]
    [InlineData("replica-9", "new.tar", "there is no directory")]
    public void The_command_checks_every_directory(string second, string output, string message)
    {
        string root = _drive.Stored.Root;
        Directory.CreateSymbolicLink(Path.Combine(root, "link"), Directories[0]);
        using var error = new StringWriter();
        Assert.Equal(2, CommandTree.Run(["rescue", Directories[0], Path.Combine(root, second),
            "--output", Path.Combine(root, output)], TextWriter.Null, error));
        Assert.Contains(message, error.ToString());
    }

    private static string ErrorOf(string[] directories) =>
        Assert.Throws<OfflineException>(() => new Rescued(directories)).Message;

    private void AssertOf(int replica, Rescued rescued)
    {
        Assert.Equal((Directories[replica], replica >= 2, false),
            (rescued.Report.Directory, rescued.Entries.ContainsKey("late"), rescued.Report.IsDamaged));
        Assert.Equal(_content, rescued.Content("early"));
    }

    private void ChangeMeta(int replica, Func<StateMeta, StateMeta> change)
    {
        string path = Path.Combine(Directories[replica], "state.meta");
        File.WriteAllBytes(path, change(StateMeta.Decode(File.ReadAllBytes(path))!.Value).Encode());
    }
}
