using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>A running restore leaves alone what clients write outside its path.</summary>
public sealed class RestoreOutsidePathTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly SnapshotDrive _drive = new();
    private readonly FileHandle _folder;

    public RestoreOutsidePathTests() => _folder = Files.NewDirectory(s_root, "folder");

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void A_renamed_file_that_is_moved_out_meanwhile_keeps_its_new_content()
    {
        FileHandle file = _drive.Put(_folder, "old", 9000, 1);
        FileHandle snapshot = _drive.Take("good");
        Files.Rename(_folder, "old", _folder, "new");
        _drive.RequestRestore(snapshot, "folder");

        Assert.Equal(Errno.Ok, Files.Rename(_folder, "new", s_root, "saved").Status);
        Files.Write(file, 0, [2]);
        Files.FinishBackgroundWork();

        Assert.Equal([2], Files.Read(_drive.Find(s_root, "saved"), 0, 1).Body);
    }

    [Fact]
    public void A_renamed_directory_that_is_moved_out_meanwhile_keeps_its_new_files()
    {
        FileHandle moved = Files.NewDirectory(_folder, "old");
        FileHandle snapshot = _drive.Take("good");
        Files.Rename(_folder, "old", _folder, "new");
        _drive.RequestRestore(snapshot, "folder");

        Assert.Equal(Errno.Ok, Files.Rename(_folder, "new", s_root, "new").Status);
        FileHandle file = _drive.Put(moved, "work", 9000, 2);
        Files.FinishBackgroundWork();

        Assert.Equal(file, _drive.Find(s_root, "new/work"));
    }

    [Fact]
    public void An_unchanged_file_that_is_edited_meanwhile_under_its_outside_name_keeps_the_edit()
    {
        FileHandle file = _drive.Put(_folder, "file", 9000, 1);
        Assert.Equal(Errno.Ok, Files.Link(file, s_root, "outside").Status);
        FileHandle snapshot = _drive.Take("good");
        _drive.RequestRestore(snapshot, "folder");

        Files.Write(file, 0, [2]);
        Files.FinishBackgroundWork();

        Assert.Equal([2], Files.Read(file, 0, 1).Body);
        Assert.Equal([1], Files.Read(_drive.Find(_folder, "file"), 0, 1).Body);
    }

    [Fact]
    public void A_hard_link_that_is_made_outside_meanwhile_keeps_its_content()
    {
        FileHandle file = _drive.Put(_folder, "file", 9000, 1);
        FileHandle snapshot = _drive.Take("good");
        Files.Write(file, 0, [2]);
        _drive.RequestRestore(snapshot, "folder");

        Assert.Equal(Errno.Ok, Files.Link(file, s_root, "saved").Status);
        Files.FinishBackgroundWork();

        Assert.Equal([2], Files.Read(_drive.Find(s_root, "saved"), 0, 1).Body);
    }
}
