using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>On a slow uplink, the operations that wait for a slot may outlast a lease.</summary>
public sealed class LeasePriorityTests
{
    [Fact]
    public void Renewals_overtake_the_operations_that_wait_for_a_slot()
    {
        using var drive = TestDrive.Started();
        using LoopMount fixture = new(slots: 1, drive: drive);
        OpenFile file = fixture.Create("locked");
        var wanted = new FileLock(LockKind.Exclusive, OfWhole: true, Owner: 1, 0, ulong.MaxValue);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.SetLockAsync(file, wanted, waits: false, call: null)));
        fixture.Invoker.Held = true;
        fixture.Invoker.Submitted.Clear();
        for (int i = 0; i < 5; i++)
        {
            _ = fixture.Invoker.InvokeAsync(new[] { (byte)FileOp.Write }, readOnly: false, default).AsTask();
        }

        fixture.Timers.FindAll(timer => timer.Time == TimeSpan.FromSeconds(10)).ForEach(timer => timer.Action());
        fixture.Invoker.Execute(0);
        fixture.Invoker.Execute(0);
        Assert.Equal([FileOp.Write, FileOp.KeepOpen, FileOp.SetLocks], fixture.Invoker.Submitted.Select(s => s.Op));
    }

    /// <summary>Until it arrives, the replicas refuse every operation, renewals included.</summary>
    [Fact]
    public void A_recall_overtakes_the_operations_that_wait_for_a_slot()
    {
        using LoopMount fixture = new(slots: 1);
        fixture.Client.FailNext(FileOp.Write, Errno.EDELEGATED);
        var invoker = new RecallingInvoker(fixture.Invoker, new Credentials(0, 0, []), () => 0, fixture.Loop.AddTimer);
        fixture.Invoker.Held = true;
        for (int i = 0; i < 5; i++)
        {
            _ = invoker.InvokeAsync(new[] { (byte)FileOp.Write }, readOnly: false, default).AsTask();
        }
        fixture.Invoker.Execute(0);
        Assert.Equal([FileOp.Write, FileOp.Recall], fixture.Invoker.Submitted.Select(s => s.Op));
    }
}
