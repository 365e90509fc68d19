using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>What a restore does to files with several names.</summary>
public sealed class RestoreLinksTests : IDisposable
{
    private readonly SnapshotDrive _drive = new();

    private TestVolume Files => _drive.Files;

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void A_file_stays_immutable_when_a_restore_removes_one_of_its_names()
    {
        FileHandle folder = Files.NewDirectory(FileHandle.Root, "folder");
        FileHandle file = Files.NewFile(FileHandle.Root, "file");
        FileHandle snapshot = _drive.Take("one name");
        Files.Link(file, folder, "link");
        Files.Protect(file, AttributeFlags.IsImmutable);

        Assert.Equal(Errno.Ok, _drive.Restore(snapshot, "folder").Error);

        Assert.Equal(Errno.ENOENT, Files.Lookup(folder, "link").Status);
        Assert.Equal(AttributeFlags.IsImmutable, Files.GetAttr(file).Attributes().Flags);
    }
}
