using BfsClient.Mount.Windows;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsTests.Fuse;

namespace BfsTests.Windows;

/// <summary>Share modes and byte-range locks between two Windows mounts and one of Linux.</summary>
public sealed class WindowsLockTests : IDisposable
{
    private const string Path = "\\file";
    private const LockOptions Shared = LockOptions.FailImmediately, Exclusive = Shared | LockOptions.Exclusive;

    private readonly TestDrive _drive = new();
    private WindowsFileSystem _here = null!;
    private WindowsFileSystem _there = null!;

    public void Dispose() => _drive.Dispose();

    /// <summary>For each pair of handles, what Windows' IoCheckShareAccess says on one machine.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Handles_on_two_machines_exclude_each_other_as_on_one(bool delegates)
    {
        Start(delegates);
        (FileShare Uses, FileShare Allows)[] modes =
            [.. Enumerable.Range(0, 64).Select(bits => ((FileShare)(bits / 8), (FileShare)(bits % 8)))];
        // A handle that only deletes keeps nobody out.
        foreach ((FileShare uses, FileShare allows) in modes.Where(mode => mode.Uses != FileShare.Delete))
        {
            OpenedFile first = Open(_here, RightsFor(uses), allows).File!;
            foreach ((FileShare secondUses, FileShare secondAllows) in modes)
            {
                bool conflicts = uses != 0 && secondUses != 0 && ((uses & ~secondAllows) | (secondUses & ~allows)) != 0;
                Opening second = Open(_there, RightsFor(secondUses), secondAllows);
                Assert.Equal((uses, allows, secondUses, secondAllows, conflicts),
                    (uses, allows, secondUses, secondAllows, second.Status == NtStatus.SharingViolation));
                if (!conflicts)
                {
                    Close(_there, second.File!);
                }
            }
            Close(_here, first);
        }
    }

    [Fact]
    public void A_file_that_is_open_elsewhere_is_neither_emptied_nor_replaced()
    {
        Start(delegates: true);
        OpenedFile file = Open(_here, share: FileShare.Read).File!;
        Assert.Equal(NtStatus.Success, Write(_here, file, 0));
        Assert.Equal(NtStatus.SharingViolation, Open(_there, AccessRights.ReadData, mode: FileMode.Create).Status);
        OpenedFile other = _drive.Wait(_there.OpenAsync("\\other", AccessRights.Delete, FileMode.CreateNew)).File!;
        Assert.Equal(NtStatus.AccessDenied, _drive.Wait(_there.MoveAsync(other, Path, replace: true)));
        Assert.Equal(10, _drive.Wait(_here.DetailsAsync(file)).Value.Length);
        Close(_here, file);
        Assert.Equal(NtStatus.Success, _drive.Wait(_there.MoveAsync(other, Path, replace: true)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Byte_range_locks_conflict_with_those_of_Windows_and_Linux(bool delegates)
    {
        Start(delegates);
        OpenedFile here = Open(_here).File!;
        Assert.Equal(NtStatus.Success, Lock(_here, here, 0, Exclusive));
        Assert.Equal(NtStatus.Success, Lock(_here, here, 20, Shared));
        OpenedFile there = Open(_there).File!;
        Assert.Equal(NtStatus.LockNotGranted, Lock(_there, there, 9, Shared));
        Assert.Equal(NtStatus.LockNotGranted, Lock(_there, there, 11, Exclusive));
        Assert.Equal(NtStatus.Success, Lock(_there, there, 11, Shared));

        TimedMount linux = new(_drive, delegates);
        OpenFile open = linux.Open(here.File);
        Assert.Equal((Errno.EAGAIN, Errno.EAGAIN), (Fcntl(LockKind.Shared, 9), Fcntl(LockKind.Exclusive, 11)));
        Assert.Equal(Errno.Ok, Fcntl(LockKind.Exclusive, 40));
        Assert.Equal(NtStatus.LockNotGranted, Lock(_here, here, 35, Shared));
        Assert.Equal(NtStatus.Success, _drive.Wait(_here.UnlockAsync(here, 0, 10)));
        Close(_there, there);
        Assert.Equal((Errno.Ok, Errno.Ok), (Fcntl(LockKind.Shared, 9), Fcntl(LockKind.Exclusive, 11)));
        // As the kernel sends flock(2), which share modes do not affect.
        Assert.Equal(Errno.Ok, _drive.Wait(linux.Files.SetLockAsync(open,
            new FileLock(LockKind.Exclusive, OfWhole: true, Owner: 2, 0, long.MaxValue), waits: false, call: null)));

        Errno Fcntl(LockKind kind, ulong at) => _drive.Wait(linux.Files.SetLockAsync(open,
            new FileLock(kind, OfWhole: false, Owner: 1, at, at), waits: false, call: null));
    }

    [Fact]
    public void The_next_holder_waits_and_then_reads_what_was_written_under_the_lock()
    {
        Start(delegates: true);
        (OpenedFile here, OpenedFile there) = (Open(_here).File!, Open(_there).File!);
        Assert.Equal(0, _drive.Wait(_there.ReadAsync(there, 0, new byte[10])).Value);
        Assert.Equal(NtStatus.Success, Lock(_here, here, 0, Exclusive));
        ValueTask<NtStatus> waiting = _there.LockAsync(there, 0, 10, LockOptions.Exclusive);
        _drive.Idle(1);
        Assert.Equal((false, NtStatus.Success), (waiting.IsCompleted, Write(_here, here, 0)));
        // A second waiter could take the last thread of the driver's library.
        Assert.Equal(NtStatus.LockNotGranted, Lock(_there, there, 0, LockOptions.None));
        Assert.Equal(NtStatus.Success, _drive.Wait(_here.UnlockAsync(here, 0, 10)));
        Assert.Equal(NtStatus.Success, _drive.Wait(waiting));
        Assert.Equal(10, _drive.Wait(_there.ReadAsync(there, 0, new byte[10])).Value);

        waiting = _here.LockAsync(here, 0, 10, LockOptions.None);
        _drive.Idle(1);
        Close(_here, here);
        Assert.Equal(NtStatus.Cancelled, _drive.Wait(waiting));
    }

    [Fact]
    public void On_one_machine_locks_stack_and_bind_reads_and_writes()
    {
        Start(delegates: false);
        (OpenedFile first, OpenedFile second) = (Open(_here).File!, Open(_here).File!);
        Assert.Equal(NtStatus.Success, Lock(_here, first, 0, Exclusive));
        Assert.Equal(NtStatus.LockNotGranted, Lock(_here, first, 5, Exclusive));
        Assert.Equal(NtStatus.LockNotGranted, Lock(_here, second, 5, Shared));
        Assert.Equal((NtStatus.Success, NtStatus.FileLockConflict), (Write(_here, first, 0), Write(_here, second, 9)));
        Assert.Equal((NtStatus.FileLockConflict, NtStatus.Success), (Read(isPaging: false), Read(isPaging: true)));

        Assert.Equal(NtStatus.Success, Lock(_here, first, 0, Shared));
        Assert.Equal(NtStatus.RangeNotLocked, _drive.Wait(_here.UnlockAsync(first, 0, 5)));
        Assert.Equal(NtStatus.RangeNotLocked, _drive.Wait(_here.UnlockAsync(second, 0, 10)));
        Assert.Equal(NtStatus.Success, _drive.Wait(_here.UnlockAsync(first, 0, 10)));
        Assert.Equal((NtStatus.Success, NtStatus.FileLockConflict), (Read(isPaging: false), Write(_here, first, 0)));
        Close(_here, first);
        Assert.Equal(NtStatus.Success, Write(_here, second, 0));
        Assert.Equal(NtStatus.InvalidLockRange, Lock(_here, second, ulong.MaxValue - 8, Shared));
        Assert.Equal(NtStatus.Success, Lock(_here, second, ulong.MaxValue - 9, Shared));

        NtStatus Read(bool isPaging) => _drive.Wait(_here.ReadAsync(second, 0, new byte[1], isPaging)).Status;
    }

    [Fact]
    public void A_drive_that_Windows_has_lost_keeps_nobody_out()
    {
        Start(delegates: false);
        Assert.Equal(NtStatus.Success, Lock(_here, Open(_here, share: FileShare.None).File!, 0, Exclusive));
        _here.CloseAll();
        _drive.Idle(0.1);
        Assert.Equal(NtStatus.Success, Lock(_there, Open(_there).File!, 0, Exclusive));
    }

    [Fact]
    public void A_handle_that_cannot_get_its_locks_opens_unless_another_excludes_it()
    {
        Start(delegates: false);
        OpenedFile reader = Open(_there, AccessRights.ReadData, FileShare.Read).File!;
        _drive.Own.FailNext(FileOp.SetLocks, Errno.ENOSPC);
        Assert.Equal(NtStatus.SharingViolation, Open(_here).Status);
        Close(_there, reader);
        _drive.Own.FailNext(FileOp.SetLocks, Errno.ENOSPC);
        Assert.Equal(NtStatus.Success, Open(_here).Status);
    }

    /// <summary>Only the first open of an older file must learn that no other machine has it open.</summary>
    [Fact]
    public void Opens_cost_no_request_while_the_mount_holds_the_file()
    {
        Start(delegates: true, isAlone: true);
        Close(_here, Open(_here).File!);
        _drive.Idle(1.5);
        _drive.Own.Log.Clear();
        foreach (string path in (string[])[Path, "\\new", "\\new", Path])
        {
            Close(_here, _drive.Wait(_here.OpenAsync(path, WindowsDrive.ReadWrite, FileMode.Create,
                share: FileShare.Read)).File!);
            Close(_here, _drive.Wait(_here.OpenAsync(path, AccessRights.Delete, FileMode.Open)).File!);
        }
        _drive.Idle(1.5);
        Assert.DoesNotContain(_drive.Own.Log, op => op is FileOp.SetLocks or FileOp.GetLocks);

        _there = Windows(new TimedMount(_drive, delegates: true));
        Assert.Equal(NtStatus.Success, Open(_there, share: FileShare.None).Status);
        Assert.Equal(NtStatus.SharingViolation, Open(_here).Status);
    }

    [Fact]
    public void Without_a_delegation_an_open_and_a_close_cost_one_request_each()
    {
        Start(delegates: false);
        _drive.Own.Log.Clear();
        Close(_here, Open(_here, AccessRights.ReadAttributes).File!);
        Close(_here, Open(_here, AccessRights.ReadData, FileShare.Read).File!);
        _drive.Idle(1.5);
        Assert.Equal(2, _drive.Own.Log.Count(op => op is FileOp.SetLocks or FileOp.GetLocks));
    }

    private static AccessRights RightsFor(FileShare uses) => AccessRights.ReadAttributes
        | (uses.HasFlag(FileShare.Read) ? AccessRights.ReadData : 0)
        | (uses.HasFlag(FileShare.Write) ? AccessRights.WriteData : 0)
        | (uses.HasFlag(FileShare.Delete) ? AccessRights.Delete : 0);

    private void Start(bool delegates, bool isAlone = false)
    {
        TimedMount mount = new(_drive, delegates);
        mount.Files.Release(mount.Create("file"));
        mount.WarmUp();
        _here = Windows(mount);
        if (!isAlone)
        {
            _there = Windows(new TimedMount(_drive, delegates));
        }
    }

    private WindowsFileSystem Windows(TimedMount mount) => new(mount.Files, LoopMount.Root, _drive.NowMicros);

    private Opening Open(WindowsFileSystem on, AccessRights access = WindowsDrive.ReadWrite,
        FileShare share = ShareMode.All, FileMode mode = FileMode.Open) =>
        _drive.Wait(on.OpenAsync(Path, access, mode, share: share));

    private NtStatus Lock(WindowsFileSystem on, OpenedFile file, ulong offset, LockOptions options) =>
        _drive.Wait(on.LockAsync(file, offset, 10, options));

    private NtStatus Write(WindowsFileSystem on, OpenedFile file, long offset) =>
        _drive.Wait(on.WriteAsync(file, offset, new byte[10], toEnd: false, isPaging: false)).Status;

    private void Close(WindowsFileSystem on, OpenedFile file)
    {
        _drive.Wait(CloseAsync());

        async ValueTask<bool> CloseAsync()
        {
            await on.CleanupAsync(file, delete: false);
            on.Close(file);
            return true;
        }
    }
}
