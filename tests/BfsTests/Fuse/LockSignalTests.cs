using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>A signal comes while a request for a lock is at the replicas.</summary>
public sealed class LockSignalTests : IDisposable
{
    private const uint Shared = 0, Exclusive = 1, Unlock = 2;
    private const int Interrupted = -(int)Errno.EINTR;

    private readonly TestDrive _drive = new();
    private readonly LoopMount _fixture;
    private readonly LoopMount _other;
    private readonly TestKernel _kernel;
    private readonly List<Action> _later = [];
    private readonly OpenFile _there;
    private readonly ulong _handle;
    private ulong _unique = 1000;

    public LockSignalTests()
    {
        _other = new(drive: _drive);
        _fixture = new(drive: _drive, client: 1);
        Assert.Equal(Errno.Ok, _other.Wait(_other.Stack.StartAsync()));
        _there = _other.Create("f");
        _kernel = new TestKernel(_fixture, later: _later.Add);
        _kernel.Ask(FuseOpcode.Lookup, 1, TestKernel.Name("f"));
        _handle = MemoryMarshal.Read<FuseOpenOut>(
            _kernel.Ask(FuseOpcode.Open, _there.Handle.Packed, TestKernel.Bytes(new FuseOpenIn())).Body).FileHandle;
        _fixture.Invoker.Held = true;
    }

    public void Dispose()
    {
        _fixture.Dispose();
        _other.Dispose();
        _drive.Dispose();
    }

    /// <summary>As flock(2) without LOCK_NB.</summary>
    private ulong Request(uint type)
    {
        FuseLockIn wanted = new()
        {
            FileHandle = _handle,
            Owner = 7,
            Lock = new FuseFileLock { End = long.MaxValue, Type = type },
            Flags = FuseConstants.LockIsFlock,
        };
        _kernel.Receive(TestKernel.Message(FuseOpcode.SetLockWait, _there.Handle.Packed, _unique += 2,
            TestKernel.Bytes(wanted)));
        return _unique;
    }

    private ulong Signalled(uint type)
    {
        ulong request = Request(type);
        _kernel.Receive(TestKernel.Message(FuseOpcode.Interrupt, 0, request + 1, TestKernel.Bytes(request)));
        return request;
    }

    private void ASecondPasses()
    {
        Action[] due = [.. _later];
        _later.Clear();
        Array.ForEach(due, action => action());
    }

    private int? ReplyTo(ulong request) => _kernel.Sent.Select(m => MemoryMarshal.Read<FuseOutHeader>(m))
        .Where(header => header.Unique == request).Select(header => (int?)header.Error).SingleOrDefault();

    private int? Finish(ulong request)
    {
        _fixture.Invoker.ExecuteAll();
        return ReplyTo(request);
    }

    private Errno LockThere(LockKind kind) => _other.Wait(_other.Files.SetLockAsync(_there,
        new FileLock(kind, OfWhole: true, Owner: 1, 0, long.MaxValue), waits: false, call: null));

    [Fact]
    public void A_free_lock_is_granted_in_spite_of_the_signal()
    {
        Assert.Equal(0, Finish(Signalled(Exclusive)));
        Assert.Equal(Errno.EAGAIN, LockThere(LockKind.Shared));
    }

    [Fact]
    public void The_wait_for_a_lock_of_another_mount_ends()
    {
        Assert.Equal(Errno.Ok, LockThere(LockKind.Exclusive));
        Assert.Equal(Interrupted, Finish(Signalled(Exclusive)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_request_that_the_replicas_leave_unanswered_is_undone_but_its_restart_is_not(bool restarts)
    {
        ulong first = Signalled(Exclusive);
        ASecondPasses();
        Assert.Equal(Interrupted, ReplyTo(first));
        Assert.Equal(restarts ? 0 : Interrupted, Finish(restarts ? Request(Exclusive) : first));
        Assert.Equal(restarts ? Errno.EAGAIN : Errno.Ok, LockThere(LockKind.Exclusive));
    }

    [Fact]
    public void An_abandoned_upgrade_leaves_the_shared_lock()
    {
        Assert.Equal(0, Finish(Request(Shared)));
        ulong upgrade = Signalled(Exclusive);
        ASecondPasses();
        Assert.Equal(Interrupted, Finish(upgrade));
        Assert.Equal((Errno.EAGAIN, Errno.Ok), (LockThere(LockKind.Exclusive), LockThere(LockKind.Shared)));
    }

    [Theory]
    [InlineData(Unlock)]
    [InlineData(Shared)]
    public void No_signal_ends_an_unlock_or_a_downgrade(uint type)
    {
        Assert.Equal(0, Finish(Request(Exclusive)));
        ulong request = Signalled(type);
        ASecondPasses();
        Assert.Equal((0, Errno.Ok), (Finish(request), LockThere(LockKind.Shared)));
    }
}
