using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>The replicas count each client's changes, and execute a counted operation only in its turn.</summary>
public sealed class CountedChangeTests : IDisposable
{
    private static readonly Credentials s_root = new(0, 0, []);

    private readonly TestDrive _drive = TestDrive.Started();

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void Each_number_executes_once_and_in_order_across_sessions()
    {
        Assert.Equal(0u, Count(_drive.Own));
        Assert.Equal([Errno.EOUTOFTURN, Errno.Ok, Errno.EOUTOFTURN],
            new[] { Send(2, 0, "c"), Send(0, 0, "a", "b"), Send(0, 0, "d") });
        _drive.Own.Succeed(Ops.Of(FileOp.ReclaimOrphans, []));
        Assert.Equal((2u, 0u), (Count(_drive.Own), Count(_drive.Other)));
        Assert.Equal([Errno.Ok, Errno.ENOENT], new[] { Find("b", after: 0), Find("c", after: 0) });
    }

    [Theory]
    [InlineData(0, 1, Errno.ENOENT)]
    [InlineData(0b010, 3, Errno.Ok)]
    internal void A_batch_stops_at_a_change_that_must_not_fail(ulong mayFail, uint executed, Errno later)
    {
        Count(_drive.Own);
        Assert.Equal(Errno.Ok, Send(0, mayFail, "a", "a", "b"));
        Assert.Equal((executed, later), (Count(_drive.Own), Find("b", after: 0)));
    }

    [Fact]
    public void Another_operation_needs_at_least_its_count()
    {
        Count(_drive.Own);
        Send(0, 0, "a", "b");
        Assert.Equal([Errno.Ok, Errno.Ok, Errno.EOUTOFTURN], new[] { Find("a", 1), Find("a", 2), Find("a", 3) });
    }

    [Fact]
    public void New_numbers_lie_beyond_all_that_an_earlier_mount_can_have_saved()
    {
        Count(_drive.Own);
        Send(0, 0, "a");
        uint first = Count(_drive.Own, DelegationWire.NewNumbers);
        Assert.InRange(first, 1u << 22, 1u << 23);
        Assert.Equal([Errno.EOUTOFTURN, Errno.Ok], new[] { Send(1, 0, "b"), Send(first, 0, "b") });
        Assert.Equal((first + 1, 0u), (Count(_drive.Own), Count(_drive.Other)));
    }

    [Fact]
    public void Version_9_knows_no_counts()
    {
        _drive.Version = 9;
        Assert.Equal((Errno.ENOSYS, Errno.ENOSYS),
            (Ops.StatusOf(_drive.Own.Execute(Ops.Of(FileOp.CountChanges, []))), Send(0, 0, "a")));
    }

    private static uint Count(DriveClient client, params byte[] arguments) =>
        BitConverter.ToUInt32(client.Succeed(Ops.Of(FileOp.CountChanges, arguments)));

    /// <summary>A late batch that makes directories.</summary>
    private Errno Send(uint first, ulong mayFail, params string[] names)
    {
        byte[] head = new byte[CountedOperation.BatchHeadBytes(s_root)];
        CountedOperation.WriteBatchHead(head, s_root, first, mayFail, _drive.ClockNanos);
        return Ops.StatusOf(_drive.Own.Execute([.. head, .. names.Select(name => Ops.Mkdir(FileHandle.Root, name))
            .SelectMany(change => (byte[])[.. new byte[16], .. BitConverter.GetBytes(change.Length), .. change])]));
    }

    private Errno Find(string name, uint after)
    {
        byte[] lookup = Ops.Lookup(FileHandle.Root, name), counted = new byte[lookup.Length + sizeof(uint)];
        CountedOperation.Write(lookup, after, counted);
        return Ops.StatusOf(_drive.Own.Execute(counted));
    }
}
