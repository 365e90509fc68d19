using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Windows;
using BfsDrive.Protocol;

namespace BfsTests.Windows;

/// <summary>One drive, mounted on Windows and on Linux: each finds what the other has made.</summary>
public class WindowsAndLinuxTests
{
    [Fact]
    public void Names_that_differ_in_case_only_are_two_files()
    {
        using WindowsDrive drive = new();
        drive.MakeOnLinux("makefile", "small");
        drive.MakeOnLinux("Makefile", "large");
        Assert.Equal(["Makefile", "makefile"], drive.Names("\\"));
        Assert.Equal(("small", "large", "large"),
            (drive.Read("\\makefile"), drive.Read("\\Makefile"), drive.Read("\\MAKEFILE")));
        Assert.Equal(NtStatus.Success, drive.Delete("\\Makefile"));
        Assert.Equal("small", drive.Read("\\MAKEFILE"));
    }

    /// <summary>A file made on one system has its name, its bytes and its time on the other.</summary>
    [Theory]
    [InlineData("Übung ñ.txt")]
    [InlineData("наш файл")]
    [InlineData("ελληνικά")]
    [InlineData("קובץ עברי")]
    [InlineData("ملف عربي")]
    [InlineData("हिन्दी फ़ाइल")]
    [InlineData("ไฟล์ไทย")]
    [InlineData("漢字かな交じり")]
    [InlineData("한국어 파일")]
    [InlineData("e\u0301 and é are two")]
    [InlineData("👩‍💻🐧")]
    public void Files_are_the_same_on_both_systems(string name)
    {
        const string text = "of Windows\r\nof Linux\nof an old Macintosh\r\0";
        const long nanos = 1_700_000_000_123_456_700;
        using WindowsDrive drive = new();
        drive.Write("\\w " + name, text);
        OpenedFile file = drive.Open("\\w " + name);
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.SetTimesAsync(file, null, FileTime.FromNanos(nanos))));
        drive.Close(file);
        Assert.Equal((text, nanos), (drive.ReadOnLinux("w " + name), drive.LookupOnLinux("w " + name).MtimeNanos));

        FileHandle made = drive.MakeOnLinux("l " + name, text);
        // Linux counts single nanoseconds.
        var time = new AttributeChange(SetAttrMask.Mtime, 0, 0, 0, 0, 0, nanos + 89);
        Assert.Equal(Errno.Ok, drive.OnLinux((f, c) => f.SetAttrAsync(c, made, time)).Error);
        Assert.Equal((text, FileTime.FromNanos(nanos)),
            (drive.Read("\\l " + name), drive.Details("\\l " + name).Written));
        Assert.Equal(["l " + name, "w " + name], drive.Names("\\"));
    }

    [Fact]
    public void Times_are_kept_to_100_nanoseconds()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "text");
        DateTime written = new(638_000_000_001_234_567, DateTimeKind.Utc);
        OpenedFile file = drive.Open("\\a");
        drive.Wait(drive.Files.WriteAsync(file, 0, "T"u8.ToArray(), false, false));
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.SetTimesAsync(file, null, written.ToLocalTime())));
        drive.Close(file);
        Assert.Equal(written, drive.Details("\\a").Written);
        Assert.Equal((written - DateTime.UnixEpoch).Ticks * 100, drive.LookupOnLinux("a").MtimeNanos);
        Assert.Equal(DateTime.UnixEpoch.AddTicks(-1), FileTime.FromNanos(-1));
        Assert.Equal(-100, FileTime.ToNanos(DateTime.UnixEpoch.AddTicks(-1)));
        Assert.Equal(long.MaxValue / 100 * 100, FileTime.ToNanos(DateTime.MaxValue));
    }

    [Fact]
    public void Links_are_followed_on_the_drive_and_nothing_is_deleted_through_them()
    {
        using WindowsDrive drive = new();
        drive.Close(drive.Open("\\real", FileMode.CreateNew, directory: true));
        drive.Close(drive.Open("\\real\\sub", FileMode.CreateNew, directory: true));
        drive.Write("\\real\\f", "text");
        FileHandle sub = drive.OnLinux((f, c) =>
            f.LookupAsync(c, drive.LookupOnLinux("real").Handle, "sub"u8)).Value.Handle;
        Link(FileHandle.Root, "dir", "real");
        Link(sub, "up", "../../dir/f");
        Link(FileHandle.Root, "absolute", "/real/f");
        Link(FileHandle.Root, "loop", "loop");
        Assert.Equal("text", drive.Read("\\dir\\f"));
        Assert.Equal("text", drive.Read("\\real\\sub\\UP"));
        Assert.Equal(4, drive.Details("\\real\\sub\\up").Length);
        Assert.Equal(System.IO.FileAttributes.Directory | System.IO.FileAttributes.ReparsePoint,
            drive.Details("\\dir").Attributes);
        Assert.Equal(NtStatus.ObjectPathNotFound, drive.TryOpen("\\absolute").Status);
        Assert.Equal(NtStatus.CannotDelete, drive.Delete("\\dir\\f"));
        Assert.Equal(NtStatus.CannotDelete,
            drive.TryOpen("\\dir\\f", access: AccessRights.Delete, deleteOnClose: true).Status);
        foreach (string link in (string[])["\\dir", "\\absolute", "\\loop", "\\real\\sub\\up"])
        {
            Assert.Equal(NtStatus.Success, drive.Delete(link));
        }
        Assert.Equal("text", drive.Read("\\real\\f"));
        Assert.Equal(["real"], drive.Names("\\"));

        void Link(FileHandle parent, string name, string target) => Assert.Equal(Errno.Ok,
            drive.OnLinux((f, c) =>
                f.SymlinkAsync(c, parent, Encoding.UTF8.GetBytes(name), Encoding.UTF8.GetBytes(target))).Error);
    }

    [Fact]
    public void Rights_are_the_owner_s_on_Linux()
    {
        using WindowsDrive drive = new();
        FileHandle script = drive.MakeOnLinux("script", "#!/bin/sh", 0x1ED);
        drive.MakeOnLinux("theirs", "secret", 0x180);
        var theirs = new AttributeChange(SetAttrMask.Uid, 0, 7, 0, 0, 0, 0);
        Assert.Equal(Errno.Ok, drive.OnLinux((f, _) =>
            f.SetAttrAsync(Fuse.LoopMount.Root, drive.LookupOnLinux("theirs").Handle, theirs)).Error);
        Assert.Equal(NtStatus.AccessDenied, drive.TryOpen("\\theirs", access: AccessRights.GenericRead).Status);
        Assert.Equal(NtStatus.Success, drive.TryOpen("\\theirs", access: AccessRights.ReadAttributes).Status);

        // As ReplaceFile does: the new file gets the old one's descriptor.
        SecurityText text = new(WindowsDrive.User, "S-1-5-21-1-2-3-1001");
        drive.Write("\\new", "#!/bin/bash");
        OpenedFile old = drive.Open("\\script");
        OpenedFile made = drive.Open("\\new");
        string descriptor = drive.Wait(drive.Files.SecurityAsync(old, text)).Value;
        Assert.StartsWith("O:S-1-5-21-1-2-3-1001G:S-1-22-2-1000D:P(A;;0x1f01", descriptor, StringComparison.Ordinal);
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.SetSecurityAsync(made, descriptor, text)));
        Assert.Equal(0x81EDu, drive.LookupOnLinux("new").Mode);
        Assert.Equal(NtStatus.NotSupported, drive.Wait(drive.Files.SetSecurityAsync(made, "D:P(A;;FA;;;SY)", text)));
        Assert.Equal(NtStatus.Success,
            drive.Wait(drive.Files.SetSecurityAsync(made, "D:(A;;FR;;;WD)(A;;GA;;;S-1-5-21-1-2-3-1001)", text)));
        Assert.Equal(0x81E4u, drive.LookupOnLinux("new").Mode);
        Assert.NotEqual(default, script);
    }
}
