using System.Text;
using BfsClient.Mount.Windows;
using BfsDrive.Protocol;

namespace BfsTests.Windows;

/// <summary>What Windows asks of a file system, over the real file service.</summary>
public class WindowsFileSystemTests
{
    /// <summary>learn.microsoft.com, "CreateFileW function", dwCreationDisposition.</summary>
    [Theory]
    [InlineData(FileMode.CreateNew, NtStatus.Success, NtStatus.ObjectNameCollision, "")]
    [InlineData(FileMode.Create, NtStatus.Success, NtStatus.Success, "")]
    [InlineData(FileMode.Open, NtStatus.ObjectNameNotFound, NtStatus.Success, "old")]
    [InlineData(FileMode.OpenOrCreate, NtStatus.Success, NtStatus.Success, "old")]
    [InlineData(FileMode.Truncate, NtStatus.ObjectNameNotFound, NtStatus.Success, "")]
    internal void Each_disposition_opens_creates_or_empties_as_documented(FileMode mode, NtStatus whenMissing,
        NtStatus whenThere, string content)
    {
        using WindowsDrive drive = new();
        Opening missing = drive.TryOpen("\\new", mode);
        Assert.Equal((whenMissing, false), (missing.Status, missing.Existed));
        drive.Write("\\old", "old");
        Opening there = drive.TryOpen("\\old", mode);
        Assert.Equal((whenThere, whenThere == NtStatus.Success), (there.Status, there.Existed));
        if (there.File is not null)
        {
            drive.Close(there.File);
            Assert.Equal(content, drive.Read("\\old"));
        }
    }

    [Fact]
    public void Directories_and_files_are_not_taken_for_each_other()
    {
        using WindowsDrive drive = new();
        drive.Close(drive.Open("\\d", FileMode.CreateNew, directory: true));
        drive.Write("\\f", "");
        Assert.Equal(NtStatus.NotADirectory, drive.TryOpen("\\f", directory: true).Status);
        Assert.Equal(NtStatus.FileIsADirectory, drive.TryOpen("\\d", FileMode.Create).Status);
        Assert.Equal(NtStatus.ObjectNameCollision, drive.TryOpen("\\d", FileMode.CreateNew, directory: true).Status);
        Assert.Equal(NtStatus.ObjectPathNotFound, drive.TryOpen("\\f\\x").Status);
        Assert.Equal(NtStatus.ObjectPathNotFound, drive.TryOpen("\\no\\x", FileMode.Create).Status);
        Assert.Equal(NtStatus.ObjectNameInvalid, drive.TryOpen("\\a|b", FileMode.Create).Status);
        Assert.True(drive.Open("\\").IsDirectory);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Flushing_reports_a_lost_change_once(bool directory)
    {
        using WindowsDrive drive = new();
        OpenedFile file = drive.Open("\\new", FileMode.CreateNew, directory: directory);
        drive.Client.Stack.Losses.NoteMisprediction(file.File);
        Assert.Equal((NtStatus.IoDeviceError, NtStatus.Success),
            (drive.Wait(drive.Files.FlushAsync(file)), drive.Wait(drive.Files.FlushAsync(file))));
    }

    [Fact]
    public void Case_is_kept_and_does_not_matter()
    {
        using WindowsDrive drive = new();
        drive.Close(drive.Open("\\Größe", FileMode.CreateNew, directory: true));
        drive.Write("\\größe\\ReadMe.TXT", "1");
        Assert.Equal("1", drive.Read("\\GRÖSSE".Replace("SS", "ß", StringComparison.Ordinal) + "\\README.txt"));
        drive.Write("\\GRÖßE\\readme.txt", "2");
        Assert.Equal(["ReadMe.TXT"], drive.Names("\\größe"));
        Assert.Equal(["ReadMe.TXT"], drive.Names("\\größe", "readme.txt"));
        Assert.Equal(NtStatus.Success, drive.Move("\\größe\\readme.txt", "\\größe\\README.txt"));
        Assert.Equal(["README.txt"], drive.Names("\\größe"));
        Assert.Equal("2", drive.Read("\\größe\\readme.TXT"));
    }

    /// <summary>Each name that is not there could be there in another spelling.</summary>
    [Fact]
    public void Making_many_files_lists_their_directory_seldom()
    {
        using WindowsDrive drive = new();
        for (int i = 0; i < 500; i++)
        {
            drive.Write($"\\file{i}", "");
        }
        Assert.InRange(drive.Client.Invoker.Submitted.Count(s => s.Op == FileOp.Readdir), 1, 20);
        drive.MakeOnLinux("Another", "x");
        drive.Client.Turn(afterMicros: 1_100_000);
        Assert.Equal("x", drive.Read("\\aNOTHER"));
    }

    [Fact]
    public void Deleting_takes_effect_when_the_handle_is_closed()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "text");
        OpenedFile file = drive.Open("\\a");
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.MayDeleteAsync(file)));
        Assert.Equal(["a"], drive.Names("\\"));
        drive.Client.Wait(drive.Files.CleanupAsync(file, delete: true));
        Assert.Empty(drive.Names("\\"));
        // Windows may read pages until it closes the file.
        byte[] data = new byte[10];
        Assert.Equal(4, drive.Wait(drive.Files.ReadAsync(file, 0, data)).Value);
        drive.Files.Close(file);
    }

    [Fact]
    public void Only_the_file_that_was_opened_is_deleted()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "old");
        OpenedFile file = drive.Open("\\a");
        drive.MakeOnLinux("b", "new");
        Assert.Equal(Errno.Ok,
            drive.OnLinux((f, c) =>
            f.RenameAsync(c, FileHandle.Root, "b"u8, FileHandle.Root, "a"u8, RenameFlags.None)));
        drive.Close(file, delete: true);
        Assert.Equal("new", drive.Read("\\a"));
    }

    [Fact]
    public void A_file_that_Linux_has_replaced_stays_usable_and_its_name_is_left_alone()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "old");
        OpenedFile file = drive.Open("\\a");
        drive.MakeOnLinux("b", "new");
        Assert.Equal(Errno.Ok, drive.OnLinux((f, c) =>
            f.RenameAsync(c, FileHandle.Root, "b"u8, FileHandle.Root, "a"u8, RenameFlags.None)));
        Assert.Equal(2, drive.Wait(drive.Files.WriteAsync(file, -1, "er"u8.ToArray(), true, false)).Value);
        byte[] data = new byte[5];
        drive.Wait(drive.Files.ReadAsync(file, 0, data));
        Assert.Equal("older"u8, data);
        Assert.Equal(NtStatus.ObjectNameNotFound, drive.Wait(drive.Files.MoveAsync(file, "\\c", false)));
        Assert.Equal(NtStatus.ObjectNameNotFound, drive.Wait(drive.Files.MayDeleteAsync(file)));
        drive.Close(file);
        Assert.Equal(["a"], drive.Names("\\"));
        Assert.Empty(drive.Lost);
    }

    [Fact]
    public void Concurrent_appends_do_not_overwrite_each_other()
    {
        using WindowsDrive drive = new();
        drive.MakeOnLinux("log", "");
        OpenedFile[] files = [.. Enumerable.Range(0, 8).Select(_ => drive.Open("\\log"))];
        // Empties the cache: each has to ask for the size.
        drive.Client.Stack.Losses.NoteMisprediction(null);
        drive.Client.Wait(Task.WhenAll(files.Select(async file =>
        {
            for (int i = 0; i < 10; i++)
            {
                await drive.Files.WriteAsync(file, -1, "line"u8.ToArray(), toEnd: true, isPaging: false);
            }
            return 0;
        })));
        Array.ForEach(files, file => drive.Close(file));
        Assert.Equal(string.Concat(Enumerable.Repeat("line", 80)), drive.ReadOnLinux("log"));
    }

    [Fact]
    public void An_impossible_deletion_is_refused_in_advance()
    {
        using WindowsDrive drive = new();
        drive.Close(drive.Open("\\d", FileMode.CreateNew, directory: true));
        drive.Write("\\d\\f", "");
        Assert.Equal(NtStatus.DirectoryNotEmpty, drive.Delete("\\d"));
        Assert.Equal(NtStatus.CannotDelete, drive.Delete("\\"));
        Assert.Equal(NtStatus.Success, drive.Delete("\\d\\f"));
        Assert.Equal(NtStatus.Success, drive.Delete("\\d"));
        Assert.Equal(NtStatus.ObjectNameNotFound, drive.Delete("\\d"));
    }

    [Fact]
    public void Read_only_files_are_neither_written_nor_deleted_nor_replaced()
    {
        using WindowsDrive drive = new();
        Opening made = drive.TryOpen("\\f", FileMode.CreateNew, attributes: System.IO.FileAttributes.ReadOnly);
        Assert.Equal(1, drive.Wait(drive.Files.WriteAsync(made.File!, 0, new byte[1], false, false)).Value);
        drive.Close(made.File!);
        Assert.Equal(System.IO.FileAttributes.ReadOnly, drive.Details("\\f").Attributes);
        Assert.Equal(0x8124u, drive.LookupOnLinux("f").Mode);
        Assert.Equal(NtStatus.AccessDenied, drive.TryOpen("\\f").Status);
        Assert.Equal(NtStatus.AccessDenied, drive.TryOpen("\\f", FileMode.Create).Status);
        Assert.Equal(NtStatus.CannotDelete, drive.Delete("\\f"));
        Assert.Equal(NtStatus.CannotDelete,
            drive.TryOpen("\\f", access: AccessRights.Delete, deleteOnClose: true).Status);
        drive.Write("\\g", "");
        Assert.Equal(NtStatus.AccessDenied, drive.Move("\\g", "\\f", replace: true));
        OpenedFile file = drive.Open("\\f", access: AccessRights.WriteAttributes);
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.SetAttributesAsync(file, 0)));
        Assert.Equal(0x8124u, drive.LookupOnLinux("f").Mode);
        Assert.Equal(NtStatus.Success,
            drive.Wait(drive.Files.SetAttributesAsync(file, System.IO.FileAttributes.Archive)));
        drive.Close(file);
        Assert.Equal(0x81A4u, drive.LookupOnLinux("f").Mode);
        Assert.Equal(NtStatus.Success, drive.Delete("\\f"));
    }

    /// <summary>learn.microsoft.com, "MoveFileExW function", MOVEFILE_REPLACE_EXISTING.</summary>
    [Fact]
    public void Renaming_replaces_only_when_asked()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "a");
        drive.Write("\\Other", "b");
        drive.Close(drive.Open("\\d", FileMode.CreateNew, directory: true));
        Assert.Equal(NtStatus.ObjectNameCollision, drive.Move("\\a", "\\other"));
        Assert.Equal(NtStatus.AccessDenied, drive.Move("\\a", "\\d", replace: true));
        Assert.Equal(NtStatus.AccessDenied, drive.Move("\\d", "\\a", replace: true));
        Assert.Equal(NtStatus.ObjectPathNotFound, drive.Move("\\a", "\\x\\a"));
        OpenedFile busy = drive.Open("\\Other");
        Assert.Equal(NtStatus.AccessDenied, drive.Move("\\a", "\\other", replace: true));
        drive.Close(busy);
        Assert.Equal(NtStatus.Success, drive.Move("\\a", "\\other", replace: true));
        Assert.Equal(["d", "other"], drive.Names("\\"));
        Assert.Equal("a", drive.Read("\\other"));
        Assert.Equal(NtStatus.Success, drive.Move("\\other", "\\D\\c"));
        Assert.Equal("a", drive.Read("\\d\\c"));
    }

    [Fact]
    public void A_renamed_file_is_deleted_by_its_new_name()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "");
        OpenedFile first = drive.Open("\\a");
        OpenedFile second = drive.Open("\\a");
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.MoveAsync(second, "\\b", false)));
        drive.Close(second);
        drive.Close(first, delete: true);
        Assert.Empty(drive.Names("\\"));
    }

    [Fact]
    public void Pages_never_make_a_file_longer_and_appending_finds_its_end()
    {
        using WindowsDrive drive = new();
        drive.Write("\\a", "0123456789");
        OpenedFile file = drive.Open("\\a");
        byte[] page = new byte[4096];
        Array.Fill(page, (byte)'x');
        Assert.Equal(2, drive.Wait(drive.Files.WriteAsync(file, 8, page, toEnd: false, isPaging: true)).Value);
        Assert.Equal(0, drive.Wait(drive.Files.WriteAsync(file, 4096, page, toEnd: false, isPaging: true)).Value);
        Assert.Equal(3,
            drive.Wait(drive.Files.WriteAsync(file, -1, "end"u8.ToArray(), toEnd: true, isPaging: false)).Value);
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.SetAllocationAsync(file, 1 << 20)));
        Assert.Equal(13, drive.Wait(drive.Files.DetailsAsync(file)).Value.Length);
        Assert.Equal(NtStatus.Success, drive.Wait(drive.Files.SetAllocationAsync(file, 12)));
        drive.Close(file);
        Assert.Equal("01234567xxen", drive.Read("\\a"));
    }

    /// <summary>A program that only writes and closes would never hear of it.</summary>
    [Fact]
    public void A_full_disk_is_reported_to_the_writer()
    {
        using WindowsDrive drive = new(sizeBytes: 64 << 20);
        OpenedFile file = drive.Open("\\large", FileMode.Create);
        byte[] data = new byte[1 << 20];
        Answer<int> written = data.Length;
        long total = 0;
        for (; written.Status == NtStatus.Success && total < 100 << 20; total += written.Value)
        {
            written = drive.Wait(drive.Files.WriteAsync(file, total, data, false, false));
        }
        Assert.Equal(NtStatus.DiskFull, written.Status);
        Assert.InRange(total, 20 << 20, 64 << 20);
        drive.Close(file);
        Assert.Empty(drive.Lost);
        Assert.Equal(NtStatus.Success, drive.Delete("\\large"));
    }

    [Fact]
    public void Every_error_has_a_status()
    {
        foreach (Errno error in Enum.GetValues<Errno>())
        {
            NtStatus status = NtStatuses.Of(error);
            Assert.True(Enum.IsDefined(status));
            Assert.Equal(error == Errno.Ok, status == NtStatus.Success);
            // Our own two, which no program is ever to see.
            Assert.Equal(error >= Errno.EDELEGATED, status == NtStatus.InternalError);
        }
    }
}
