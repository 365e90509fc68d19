using BfsClient.Mount.Windows;
using BfsDrive.Protocol;
using BfsTests.Fuse;

namespace BfsTests.Windows;

public sealed class WindowsSubdirectoryTests
{
    [Fact]
    public void A_mount_follows_its_path_to_a_directory_that_was_made_again()
    {
        using var drive = TestDrive.Started();
        TimedMount whole = new(drive, delegates: false);
        whole.Mkdir("site");
        TimedMount part = new(drive, delegates: false, adjust: (options, _) => options with { Subdirectory = "site" });
        WindowsFileSystem files = new(part.Files, LoopMount.Root, drive.NowMicros, part.Stack.Mounted);

        Assert.Equal(Errno.Ok, drive.Wait(whole.Files.RmdirAsync(LoopMount.Root, FileHandle.Root, "site"u8)));
        whole.Create("index", whole.Mkdir("site"));
        drive.Idle(1);

        Assert.NotNull(drive.Wait(files.OpenAsync("\\index", AccessRights.GenericRead, FileMode.Open)).File);
    }
}
