using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>On the mount of a subdirectory, the kernel's node 1 is that directory in every request.</summary>
public sealed class SubdirectoryMountTests : IDisposable
{
    private const ulong Top = 1;

    private readonly LoopMount _mount = new();

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_rename_into_the_top_directory_stays_in_the_mount(bool hasFlags)
    {
        FileHandle outside = _mount.Create("notes").Handle;
        FileHandle anna = _mount.Wait(_mount.Files.MkdirAsync(LoopMount.Root, FileHandle.Root, "anna"u8, 0x1ED))
            .Value.Handle;
        TestKernel kernel = new(_mount.Files, _mount.Settle, root: anna);
        Assert.Equal(0, kernel.Ask(FuseOpcode.Mknod, Top, Bytes(new FuseMknodIn { Mode = 0x81A4 }), Name("new")).Error);
        FileHandle saved = Find(anna, "new");

        (int error, _) = hasFlags
            ? kernel.Ask(FuseOpcode.Rename2, Top, Bytes(new FuseRename2In { NewDirectory = Top }), Name("new"),
                Name("notes"))
            : kernel.Ask(FuseOpcode.Rename, Top, Bytes(new FuseRenameIn { NewDirectory = Top }), Name("new"),
                Name("notes"));

        Assert.Equal(0, error);
        Assert.Equal(outside, Find(FileHandle.Root, "notes"));
        Assert.Equal(saved, Find(anna, "notes"));
    }

    private FileHandle Find(FileHandle directory, string name) => _mount
        .Wait(_mount.Files.LookupAsync(LoopMount.Root, directory, System.Text.Encoding.UTF8.GetBytes(name)))
        .Value.Handle;
}
