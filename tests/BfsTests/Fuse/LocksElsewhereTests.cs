using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>When locks are sent to the replicas, which arbitrate between machines.</summary>
public sealed class LocksElsewhereTests : IDisposable
{
    private static readonly FileLock s_whole =
        new(LockKind.Exclusive, OfWhole: true, Owner: 7, First: 0, Last: ulong.MaxValue);

    private readonly TestDrive _drive = new();
    private readonly LoopMount _fixture;
    private readonly LoopMount _other;

    public LocksElsewhereTests()
    {
        _other = new(drive: _drive);
        _fixture = new(drive: _drive, client: 1) { HasDelegation = true };
        Assert.Equal((Errno.Ok, Errno.Ok),
            (_other.Wait(_other.Stack.StartAsync()), _fixture.Wait(_fixture.Stack.StartAsync())));
    }

    public void Dispose()
    {
        _fixture.Dispose();
        _other.Dispose();
        _drive.Dispose();
    }

    private int Told => _fixture.Invoker.Submitted.Count(o => o.Op == FileOp.SetLocks);

    private static Errno Lock(LoopMount fixture, OpenFile file, FileLock? wanted = null) =>
        fixture.Wait(fixture.Files.SetLockAsync(file, wanted ?? s_whole, waits: false, call: null));

    private static OpenFile Open(LoopMount fixture, FileHandle file) =>
        fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, file, OpenMode.Read)).Value;

    private void Share()
    {
        _fixture.HasDelegation = false;
        _fixture.Wait(_fixture.Stack.LockRenewer.PrepareDelegationReturnAsync());
    }

    [Fact]
    public void A_file_created_under_the_delegation_is_locked_locally_until_others_come()
    {
        OpenFile file = _fixture.Create("f");
        Assert.Equal((Errno.Ok, 0), (Lock(_fixture, file), Told));
        Share();
        Assert.Equal(1, Told);
        Assert.Equal(Errno.EAGAIN, Lock(_other, Open(_other, file.Handle)));
    }

    /// <summary>A child or a mapping holds an open file after its process has closed it.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_lock_outlasts_an_earlier_opening_of_the_same_owner(bool ofWhole)
    {
        const ulong process = 8;
        FileLock wanted = s_whole with { OfWhole = ofWhole, Owner = ofWhole ? s_whole.Owner : process };
        OpenFile first = _fixture.Create("f"), second = Open(_fixture, first.Handle);
        Share();
        Assert.Equal(Errno.Ok, Lock(_fixture, first, wanted));
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Files.FlushAsync(first, process)));
        Assert.Equal(Errno.Ok, Lock(_fixture, second, wanted));
        _fixture.Files.Release(first);
        Assert.Equal(Errno.EAGAIN, Lock(_fixture, Open(_fixture, first.Handle), wanted with { Owner = 9 }));
        Assert.Equal(Errno.EAGAIN, Lock(_other, Open(_other, first.Handle), wanted));
    }

    [Fact]
    public void A_request_for_a_lock_that_has_overtaken_the_last_closing_waits_for_it()
    {
        OpenFile first = _fixture.Create("f"), second = Open(_fixture, first.Handle);
        Assert.Equal(Errno.Ok, Lock(_fixture, first));
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Files.FlushAsync(first, lockOwner: 8)));
        EventPump.Serve(_fixture.Files.Events.CallBarriers, _ =>
        {
            _fixture.Files.Release(first);
            return default;
        });
        Assert.Equal(Errno.Ok, Lock(_fixture, second, s_whole with { Owner = 9 }));
    }

    [Fact]
    public void A_file_created_under_an_earlier_delegation_is_locked_at_the_replicas()
    {
        OpenFile file = _fixture.Create("f");
        Share();
        Assert.Equal(Errno.Ok, Lock(_other, Open(_other, file.Handle)));
        _fixture.HasDelegation = true;
        Assert.Equal((Errno.EAGAIN, 1), (Lock(_fixture, file), Told));
    }

    [Fact]
    public void A_file_that_another_mount_created_is_locked_at_the_replicas()
    {
        OpenFile made = _other.Create("f");
        Assert.Equal(Errno.Ok, Lock(_other, made));
        Assert.Equal(Errno.EAGAIN, Lock(_fixture, _fixture.Create("f")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Files_that_were_locked_and_closed_are_not_kept(bool madeHere)
    {
        for (int i = 0; i <= FileLimits.MaxClientLocks; i++)
        {
            OpenFile file = madeHere ? _fixture.Create($"f{i}") : Open(_fixture, _other.Create($"f{i}").Handle);
            Assert.Equal(Errno.Ok, Lock(_fixture, file));
            _fixture.Files.Release(file);
            _fixture.Settle();
            Assert.Equal(0, _fixture.Stack.OpenInodes);
        }
        Assert.Equal(madeHere, Told == 0);
    }

    [Fact]
    public void Locks_that_were_given_up_on_open_files_leave_room_for_others()
    {
        for (int i = 0; i <= FileLimits.MaxClientLocks; i++)
        {
            OpenFile file = Open(_fixture, _other.Create($"f{i}").Handle);
            Assert.Equal((Errno.Ok, Errno.Ok),
                (Lock(_fixture, file), Lock(_fixture, file, s_whole with { Kind = LockKind.None })));
        }
    }

    [Fact]
    public void The_delegation_s_holder_gets_no_more_locks_than_the_replicas_will_store()
    {
        OpenFile[] files = [.. Enumerable.Range(0, 5).Select(i => _fixture.Create($"f{i}"))];
        static FileLock Part(ulong i) => new(LockKind.Exclusive, OfWhole: false, Owner: 7, First: 2 * i, Last: 2 * i);
        foreach (OpenFile file in files[..4])
        {
            for (ulong i = 0; i < FileLimits.MaxFileLocks; i++)
            {
                Assert.Equal(Errno.Ok, Lock(_fixture, file, Part(i)));
            }
            Assert.Equal(Errno.ENOLCK, Lock(_fixture, file, Part(FileLimits.MaxFileLocks)));
        }
        Assert.Equal(Errno.ENOLCK, Lock(_fixture, files[4]));
        Share();
        Assert.All(files[..4], file => Assert.Equal(Errno.EAGAIN, Lock(_other, Open(_other, file.Handle), Part(5))));
    }

    [Fact]
    public void Confirming_locks_does_not_take_one_from_a_file_that_was_reopened_meanwhile()
    {
        _fixture.HasDelegation = false;
        OpenFile[] files = [.. Enumerable.Range(0, 20).Select(i => _fixture.Create($"f{i}"))];
        _fixture.Files.Release(Open(_fixture, files[0].Handle));
        Assert.All(files, file => Assert.Equal(Errno.Ok, Lock(_fixture, file)));
        _fixture.Timers.Single(timer => timer.Time == TimeSpan.FromSeconds(10)).Action();
        _fixture.Files.Release(files[^1]);
        _fixture.RunUntil(() => _fixture.Stack.OpenInodes != files.Length);
        Assert.Equal(Errno.Ok, Lock(_fixture, Open(_fixture, files[^1].Handle)));
        _fixture.Settle();
        Assert.Equal(Errno.EAGAIN, Lock(_other, Open(_other, files[^1].Handle)));
    }

    /// <summary>As many as replicas keep for a client and a file.</summary>
    [Fact]
    public void A_program_may_lock_many_parts_of_a_file()
    {
        _fixture.HasDelegation = false;
        OpenFile file = _fixture.Create("f");
        for (ulong i = 0; i < FileLimits.MaxFileLocks; i++)
        {
            FileLock part = new(LockKind.Exclusive, OfWhole: false, Owner: 7, First: 2 * i, Last: 2 * i);
            Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Files.SetLockAsync(file, part, waits: false, call: null)));
        }
        FileLock last = new(LockKind.Shared, OfWhole: false, Owner: 1, 2046, 2046);
        OpenFile there = Open(_other, file.Handle);
        Assert.Equal(Errno.EAGAIN, _other.Wait(_other.Files.SetLockAsync(there, last, waits: false, call: null)));
        Assert.Equal(last.First, _other.Wait(_other.Files.FindLockAsync(there, last)).Value?.First);
    }
}
