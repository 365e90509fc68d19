using BfsClient.Mount.Windows;
using BfsDrive.Protocol;
using BfsTests.Fuse;
using static BfsTests.Windows.DokanDrive;
using static BfsTests.Windows.DokanDriver;

namespace BfsTests.Windows;

/// <summary>Requests of Windows' own functions, to which Dokan's library adds or of which DokanNet drops.</summary>
#pragma warning disable CA1416 // See DokanDrive.
[Collection("Dokan")]
public class DokanRequestTests
{
    private const uint Mode755 = 0x1ED;
    private const long Year2001 = 126_444_736_000_000_000;

    private static NtStatus Try(string path, uint access, uint options = 0) =>
        Use(path, access, Disposition.Open, _ => NtStatus.Success, options);

    private static void MakeDirectory(string path) =>
        Assert.Equal(NtStatus.Success, Use(path, Read, Disposition.Create, _ => NtStatus.Success, DirectoryFile));

    private static nint Open(string path, uint access, uint options = 0)
    {
        Assert.Equal(NtStatus.Success, Create(path, access, Disposition.Open, out nint handle, options: options));
        return handle;
    }

    private static long WriteTime(string path)
    {
        Entry entry = default;
        Assert.Equal(NtStatus.Success, Use(path, ReadAttributes, Disposition.Open, h => Details(h, out entry)));
        return entry.Written;
    }

    [Fact]
    public void Share_modes_and_the_flags_of_locks_reach_another_machine()
    {
        const LockOptions shared = LockOptions.FailImmediately, exclusive = shared | LockOptions.Exclusive;
        using DokanDrive drive = new();
        using Fuse.LoopMount mount = drive.MountElsewhere();
        WindowsFileSystem other = new(mount.Files, Fuse.LoopMount.Root, () => mount.NowMicros);
        Assert.Equal(NtStatus.Success,
            Create("\\file", Read | Write, Disposition.Create, out nint handle, (uint)FileShare.Read));
        Assert.Equal(NtStatus.SharingViolation,
            mount.Wait(other.OpenAsync("\\file", AccessRights.WriteData, FileMode.Open)).Status);
        OpenedFile reader = mount.Wait(other.OpenAsync("\\file", AccessRights.ReadData, FileMode.Open)).File!;
        Assert.Equal(NtStatus.Success, mount.Wait(other.LockAsync(reader, 0, 10, shared)));
        Assert.Equal(NtStatus.LockNotGranted, DokanDriver.Lock(handle, 5, 10, exclusive));
        Assert.Equal(NtStatus.Success, DokanDriver.Lock(handle, 5, 10, shared));
        Assert.Equal(NtStatus.LockNotGranted, mount.Wait(other.LockAsync(reader, 14, 1, exclusive)));
        Assert.Equal(NtStatus.Success, Unlock(handle, 5, 10));
        Assert.Equal(NtStatus.Success, mount.Wait(other.LockAsync(reader, 14, 1, exclusive)));

        NtStatus waited = NtStatus.InternalError;
        Thread waiter = new(() => waited = DokanDriver.Lock(handle, 0, 20, LockOptions.Exclusive));
        int attempts = drive.Invoker.Submitted.Count;
        waiter.Start();
        SpinWait.SpinUntil(() => drive.Invoker.Submitted.Count > attempts + 2 || !waiter.IsAlive);
        mount.Wait(other.CleanupAsync(reader, delete: false));
        waiter.Join();
        Assert.Equal(NtStatus.Success, waited);
        Close(handle);
    }

    [Fact]
    public void A_refused_open_that_wants_to_delete_stays_refused()
    {
        using DokanDrive drive = new();
        MakeDirectory("\\private");
        Save("\\private\\x", "");
        drive.GiveAway("private", 0x1C0);
        Save("\\locked", "");
        Use("\\locked", Write, Disposition.Open, h => SetBasic(h, attributes: 1, written: 0));
        Assert.Equal(NtStatus.AccessDenied, Try("\\locked", Read | Write | Delete));
        Assert.Equal(NtStatus.AccessDenied, Try("\\private\\x", Delete));
        Assert.Equal(NtStatus.AccessDenied,
            Use("\\locked", Write | Delete, Disposition.OpenIf, _ => NtStatus.Success, DeleteOnClose));
    }

    [Theory]
    [InlineData("mode")]
    [InlineData("sticky")]
    [InlineData("access list")]
    [InlineData("append-only")]
    public void A_name_that_its_directory_protects_is_not_reported_as_deleted(string reason)
    {
        using DokanDrive drive = new();
        MakeDirectory("\\theirs");
        MakeDirectory("\\theirs\\d");
        Save("\\theirs\\f", "");
        drive.GiveAway("theirs", reason == "mode" ? Mode755 : 0x1FF);
        if (reason == "access list")
        {
            drive.AsRoot("theirs", (files, file) => files.SetXattrAsync(LoopMount.Root, file,
                "system.posix_acl_access"u8, ExtendedChange.Set,
                Snfsd.TestVolume.Acl((2, WindowsDrive.User, 5), 7)));
        }
        else if (reason == "append-only")
        {
            drive.AsRoot("theirs", (files, file) =>
                files.ProtectAsync(LoopMount.Root, file, AttributeFlags.IsAppendOnly));
        }
        else if (reason == "sticky")
        {
            // The root directory is sticky.
            Save("\\f", "");
            MakeDirectory("\\d");
            drive.GiveAway("f", Mode755);
            drive.GiveAway("d", Mode755);
        }
        foreach (string name in (string[])["\\f", "\\d"])
        {
            string path = (reason == "sticky" ? "" : "\\theirs") + name;
            Assert.Equal(NtStatus.AccessDenied, Try(path, Delete, DeleteOnClose));
            Assert.Equal(NtStatus.AccessDenied, Use(path, Delete, Disposition.Open, h => SetDelete(h, true)));
        }
        Assert.Equal(NtStatus.CannotDelete, Try("\\", Delete, DeleteOnClose));
    }

    /// <summary>DeleteFile, del and fopen.</summary>
    [Fact]
    public void A_folder_is_not_opened_as_a_file()
    {
        using DokanDrive drive = new();
        MakeDirectory("\\empty");
        Assert.Equal(NtStatus.FileIsADirectory,
            Use("\\empty", Delete, Disposition.Open, h => SetDelete(h, true), NonDirectoryFile));
        Assert.Equal(NtStatus.FileIsADirectory, Try("\\empty", Delete, NonDirectoryFile | DeleteOnClose));
        Assert.Equal(NtStatus.FileIsADirectory, Try("\\empty", Read, NonDirectoryFile));
        Assert.Equal(["empty"], Names("\\"));
        Assert.Equal(NtStatus.Success, Try("\\empty", Delete, DeleteOnClose));
        Assert.Empty(Names("\\"));
    }

    /// <param name="time">-1 keeps the time that the file has.</param>
    [Theory]
    [InlineData(Year2001 + 1)]
    [InlineData(-1)]
    public void A_time_that_is_set_through_a_handle_outlasts_its_writes(long time)
    {
        using DokanDrive drive = new();
        Save("\\f", "");
        Use("\\f", Write, Disposition.Open, h => SetBasic(h, 0, Year2001));
        long expected = Math.Max(time, Year2001);
        nint handle = Open("\\f", Read | Write);
        Assert.Equal(NtStatus.Success, SetBasic(handle, 0, time));
        Assert.Equal(NtStatus.Success, WriteFile(handle, 0, "hello"u8));
        Assert.Equal(expected, WriteTime("\\f"));
        Assert.Equal(NtStatus.Success, Flush(handle));
        Assert.Equal(NtStatus.Success, SetEnd(handle, 4));
        Cleanup(handle);
        Assert.Equal(NtStatus.Success, WriteFile(handle, 0, "Hello"u8, paging: true));
        Close(handle);
        long stored = 0;
        drive.AsRoot("f", async (files, file) =>
            stored = (await files.GetAttrAsync(LoopMount.Root, file)).Value.MtimeNanos);
        Assert.Equal((expected, "Hell"), (FileTime.FromNanos(stored).ToFileTimeUtc(), Text("\\f")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_time_advances_with_another_handle_s_write_or_after_minus_two(bool otherHandle)
    {
        using DokanDrive drive = new();
        Save("\\f", "");
        nint handle = Open("\\f", Write), other = Open("\\f", Write);
        SetBasic(handle, 0, Year2001);
        WriteFile(handle, 0, "one"u8);
        Assert.Equal(NtStatus.Success, otherHandle ? NtStatus.Success : SetBasic(handle, 0, -2));
        WriteFile(otherHandle ? other : handle, 0, "two"u8);
        Close(other);
        Close(handle);
        Assert.True(WriteTime("\\f") > Year2001);
    }

    [Theory]
    [InlineData(0x1B6, NtStatus.Success, NtStatus.Success)]
    [InlineData(0x1A4, NtStatus.Success, NtStatus.AccessDenied)]
    [InlineData(0x180, NtStatus.AccessDenied, NtStatus.AccessDenied)]
    internal void Maximum_allowed_gets_what_the_mode_grants(uint mode, NtStatus reading, NtStatus writing)
    {
        using DokanDrive drive = new();
        Save("\\f", "text");
        drive.GiveAway("f", mode);
        nint handle = Open("\\f", MaximumAllowed);
        (NtStatus, NtStatus, NtStatus) results =
            (ReadFile(handle, 0, new byte[4], out _), WriteFile(handle, 0, "T"u8), SetEnd(handle, 1));
        Close(handle);
        Assert.Equal((reading, writing, writing), results);
    }

    [Fact]
    public void Pages_go_through_handles_without_the_right_to_data()
    {
        using DokanDrive drive = new();
        Save("\\f", "plain");
        int read = 0;
        Assert.Equal(NtStatus.Success,
            Use("\\f", ReadAttributes, Disposition.Open, h => ReadFile(h, 0, new byte[4096], out read, paging: true)));
        Assert.Equal(NtStatus.Success, Use("\\f", Read, Disposition.Open, h => WriteFile(h, 0, "PAGED!"u8, true)));
        Assert.Equal((5, "PAGED"), (read, Text("\\f")));
        drive.GiveAway("f", 0x1A4);
        Assert.Equal(NtStatus.AccessDenied, Use("\\f", Read, Disposition.Open, h => WriteFile(h, 0, "no"u8, true)));
    }

    [Fact]
    public void Write_through_waits_for_the_disks()
    {
        using DokanDrive drive = new();
        Save("\\f", "");
        int durable = drive.Invoker.Durable;
        Assert.Equal(NtStatus.Success, Use("\\f", Write, Disposition.Open, h => WriteFile(h, 0, "1"u8), WriteThrough));
        Assert.True(drive.Invoker.Durable > durable);
    }

    [Fact]
    public void An_editor_replaces_a_file_whose_directory_Windows_has_opened()
    {
        using DokanDrive drive = new();
        Save("\\plain", "old");
        Save("\\new.tmp", "newer");
        nint handle = Open("\\new.tmp", Delete);
        Assert.Equal(NtStatus.Success, OpenTargetDirectory("\\plain", out nint directory));
        Assert.Equal(NtStatus.Success, Move(handle, "\\plain", replace: true));
        Close(directory);
        Close(handle);
        Assert.Equal("newer", Text("\\plain"));
    }

    [Fact]
    public void An_internal_error_fails_its_call_and_is_logged()
    {
        using DokanDrive drive = new();
        Save("\\f", "text");
        drive.OnLoop(() => drive.Invoker.Throws = FileOp.SetAttr);
        Assert.Equal(NtStatus.IoDeviceError, Use("\\f", Write, Disposition.Open, h => SetBasic(h, 0, Year2001)));
        drive.OnLoop(() => drive.Invoker.Throws = null);
        Assert.Contains("internal error", Assert.Single(drive.Warnings), StringComparison.Ordinal);
        Assert.Equal("text", Text("\\f"));
    }
}
