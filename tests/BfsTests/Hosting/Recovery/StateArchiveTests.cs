using BfsCore;
using BfsCore.Hosting;
using BfsCore.Storage.Image;
using BfsCore.Supervisor;

namespace BfsTests.Hosting.Recovery;

/// <summary>States that were set aside can be restored, without losing any.</summary>
public sealed class StateArchiveTests : IDisposable
{
    private const long ImageBytes = 1L << 36;
    private const string Fragments = "chunks/fragments.1.0";

    private static readonly ReplicaId s_id = new(0);
    private static readonly ClusterConfig s_config = new() { Replicas = [], Clients = [] };

    private readonly TempDirectory _temp = new();
    private readonly ClusterDirectory _directory;
    private readonly StateArchive _archive;

    public StateArchiveTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        Directory.CreateDirectory(Home);
        _archive = new StateArchive(_directory, s_id);
    }

    private string Home => _directory.Replica(s_id);

    public void Dispose() => _temp.Dispose();

    [Fact]
    public void Restoring_keeps_both_states_and_the_present_stable_store()
    {
        WriteState("old");
        string first = _archive.SetAside()!;
        Assert.Empty(Directory.GetFiles(Home));
        WriteState("new");
        File.WriteAllText(_directory.RecoveryMark(s_id), "");
        long copied = 0;
        string second = _archive.Restore(Assert.Single(_archive.List(s_config)), bytes => copied = bytes)!;
        Assert.Equal(["old", "old", "new"], new[] { Home, first, second }.Select(ReadState));
        Assert.InRange(copied, 1, 16 << 20);
        Assert.Equal("new", File.ReadAllText(_directory.StableStore(s_id)));
        Assert.Equal(["evidence", "restored", "stable.store", "state.image", "votes.0"],
            Directory.GetFileSystemEntries(Home).Select(Path.GetFileName).Order());
    }

    [Fact]
    public void A_state_that_has_left_its_chunks_to_the_replica_is_restored_with_a_copy_of_them()
    {
        WriteState("old");
        WriteChunks("kept");
        _archive.SetAside(leavesChunks: true);
        WriteState("new");
        string second = _archive.Restore(_archive.List(s_config)[0], _ => { })!;
        Assert.Equal(["kept", "kept"], new[] { Home, second }.Select(ReadChunks));
    }

    [Fact]
    public void Each_state_keeps_its_own_chunks()
    {
        WriteState("old");
        WriteChunks("old");
        string first = _archive.SetAside()!;
        Assert.False(Directory.Exists(Path.Combine(Home, "chunks")));
        WriteState("new");
        WriteChunks("new");
        // An interrupted restore has left this.
        Directory.CreateDirectory(Path.Combine(Home, "restoring", "chunks"));
        File.WriteAllText(Path.Combine(Home, "restoring", Fragments), "");
        string second = _archive.Restore(_archive.List(s_config)[0], _ => { })!;

        Assert.Equal(["old", "old", "new"], new[] { Home, first, second }.Select(ReadChunks));
        WriteChunks("changed");
        Assert.Equal("old", ReadChunks(first));
    }

    [Fact]
    public void A_restore_keeps_the_chunks_of_a_replica_without_a_state()
    {
        WriteState("old");
        _archive.SetAside();
        WriteChunks("new");
        Assert.Equal("new", ReadChunks(_archive.Restore(_archive.List(s_config)[0], _ => { })!));
    }

    [Fact]
    public void A_copy_that_fails_leaves_the_present_state_in_place()
    {
        WriteState("old");
        _archive.SetAside();
        WriteState("new");
        Assert.Throws<IOException>(() =>
            _archive.Restore(_archive.List(s_config)[0], _ => throw new IOException("the disk is full")));
        Assert.Equal("new", ReadState(Home));
        Assert.Equal(["evidence", "stable.store", "state.image", "votes.0"],
            Directory.GetFileSystemEntries(Home).Select(Path.GetFileName).Order());
    }

    [Fact]
    public void A_state_that_does_not_fit_the_cluster_is_listed_as_such()
    {
        File.WriteAllBytes(Path.Combine(Home, "state.meta"),
            new StateMeta(Pages: 1, new SeqNum(256), default, CleanStop: true, Used: 0).Encode());
        _archive.SetAside();
        ArchivedState state = Assert.Single(_archive.List(s_config));
        Assert.Equal(new SeqNum(256), state.Checkpoint);
        Assert.Contains("another size", state.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void A_state_that_was_being_rebuilt_has_no_checkpoint_and_cannot_be_restored()
    {
        File.WriteAllBytes(Path.Combine(Home, "state.meta"),
            new StateMeta(Pages: 1, new SeqNum(256), default, CleanStop: false, Used: 0) { IsPartial = true }.Encode());
        _archive.SetAside();
        ArchivedState state = Assert.Single(_archive.List(s_config));
        Assert.Null(state.Checkpoint);
        Assert.Contains("being rebuilt", state.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void The_hole_that_an_interrupted_growth_leaves_makes_no_image_too_long()
    {
        WriteState("old");
        bool IsTooLongFor(long pages)
        {
            File.WriteAllBytes(Path.Combine(Home, "state.meta"),
                new StateMeta(pages, new SeqNum(256), default, CleanStop: true, Used: 0).Encode());
            return new StateFiles(Home).ImageIsTooLong;
        }
        Assert.Equal((true, false), (IsTooLongFor(1), IsTooLongFor(ImageBytes / 4096 * 3 / 4)));
    }

    [LoopDisksFact]
    public void Restored_states_and_installed_programs_outlast_a_power_failure()
    {
        using var disks = new LoopDisks(_temp.File("images"), [Home], megabytes: 16);
        string source = _temp.File("source");
        Directory.CreateDirectory(Path.Combine(source, "runtimes"));
        File.WriteAllText(Path.Combine(source, "BfsReplica.dll"), "the program");
        File.WriteAllText(Path.Combine(source, "runtimes/native.so"), "native code");
        var manifest = ProgramManifest.Of(source, "BfsReplica.dll");
        var program = new InstalledProgram(_directory, s_id, "BfsReplica.dll");
        WriteState("old");
        _archive.SetAside();
        _archive.Restore(_archive.List(s_config)[0], _ => { });
        program.Install(source, manifest);
        disks.LosePower();
        disks.Restart();
        Assert.Equal("old", ReadState(Home));
        Assert.Equal(InstallResult.Unchanged, program.Install(source, manifest));
        Assert.Empty(program.VerifyAndRestore(manifest, _directory.Evidence(s_id)));
    }

    private void WriteState(string text)
    {
        File.WriteAllText(Path.Combine(Home, "votes.0"), text);
        File.WriteAllText(_directory.StableStore(s_id), text);
        using FileStream image = File.Create(Path.Combine(Home, "state.image"));
        image.SetLength(ImageBytes);
        image.Position = ImageBytes / 2;
        image.WriteByte((byte)text[0]);
    }

    private void WriteChunks(string text)
    {
        Directory.CreateDirectory(Path.Combine(Home, "chunks"));
        File.WriteAllText(Path.Combine(Home, Fragments), text);
    }

    private static string ReadChunks(string directory) => File.ReadAllText(Path.Combine(directory, Fragments));

    private static string ReadState(string directory)
    {
        string text = File.ReadAllText(Path.Combine(directory, "votes.0"));
        using FileStream image = File.OpenRead(Path.Combine(directory, "state.image"));
        image.Position = ImageBytes / 2;
        Assert.Equal((ImageBytes, text[0]), (image.Length, (char)image.ReadByte()));
        return text;
    }
}
