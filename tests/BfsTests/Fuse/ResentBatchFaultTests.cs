using BfsCore.FileProtocol;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>
/// A holder copies a file and removes the original, twice. Each step is a batch that overtakes a delayed one, and runs
/// out of retries. A fault then hits each of the holder's requests in turn.
/// </summary>
public sealed class ResentBatchFaultTests
{
    public enum FirstBatch
    {
        InTurn,

        /// <summary>The delegation has ended.</summary>
        Revoked,

        /// <summary>The delegation continues, as if it did not cover an inode of this batch.</summary>
        Refused,
    }

    [Theory]
    [InlineData(FirstBatch.InTurn, false)]
    [InlineData(FirstBatch.InTurn, true)]
    [InlineData(FirstBatch.Revoked, false)]
    [InlineData(FirstBatch.Revoked, true)]
    [InlineData(FirstBatch.Refused, false)]
    [InlineData(FirstBatch.Refused, true)]
    public void A_power_failure_at_any_request_destroys_no_original(FirstBatch first, bool isReportedLate) =>
        RunAtEachRequest(first, drive =>
        {
            drive.ReportsLossLate = isReportedLate;
            drive.LosePower();
        });

    [Theory]
    [InlineData(FirstBatch.InTurn)]
    [InlineData(FirstBatch.Revoked)]
    public void An_eviction_at_any_request_destroys_no_original(FirstBatch first) =>
        RunAtEachRequest(first, drive => drive.Evict(0));

    private static void RunAtEachRequest(FirstBatch first, Action<TestDrive> fault)
    {
        int requests = 0;
        while (Run(first, requests, fault))
        {
            requests++;
        }
        Assert.True(requests >= 5, "the batches were not sent again");
    }

    /// <param name="requests">How many requests of the holder precede the fault.</param>
    /// <returns>Whether the holder has sent more than those.</returns>
    private static bool Run(FirstBatch first, int requests, Action<TestDrive> fault)
    {
        using PartialHolders holders = new();
        (TestDrive drive, TimedMount holder, FileHandle home) = (holders.Drive, holders.Mounts[0], holders.Homes[0]);
        holders.Fill(0, "original", 2);
        Assert.Equal(Errno.Ok, holder.FsyncDirectory(home));
        QueueOvertakingMoves(holders);
        if (first == FirstBatch.Revoked)
        {
            // The holder's Return waits for its queue.
            holders.Save(holders.Mounts[1], home, "unrelated", "theirs");
        }
        if (first == FirstBatch.Refused)
        {
            drive[0].FailNext(FileOp.Changes, Errno.EAGAIN);
        }
        int left = requests;
        drive[0].Executing = () =>
        {
            if (left-- == 0)
            {
                fault(drive);
            }
        };
        drive[0].Reconnect();
        drive.Idle(0.5);
        drive[0].Executing = null;
        ValueTask closing = holder.Stack.CloseAsync();
        drive.Idle(5);

        string context = $"fault after {requests} requests";
        Assert.True(closing.IsCompleted && !holder.Stack.IsStopped, context);
        for (int i = 0; i < 2; i++)
        {
            string? copy = Load(holders.Mounts[2], home, $"copy{i}");
            string? original = Load(holders.Mounts[2], home, $"original{i}");
            Assert.True(copy == "x" || original == "x", $"{context}: original{i} and copy{i} are both gone");
            Assert.True(left < 0 || (copy, original, holder.Stack.LostMutations) is ("x", null, 0), context);
        }
        return left < 0;
    }

    private static void QueueOvertakingMoves(PartialHolders holders)
    {
        (TestDrive drive, TimedMount holder, FileHandle home) = (holders.Drive, holders.Mounts[0], holders.Homes[0]);
        drive[0].IsCutOff = true;
        holders.Save(holder, home, "first", "x");
        drive.Idle(0.01);
        for (int i = 0; i < 2; i++)
        {
            holders.Save(holder, home, $"copy{i}", "x");
            drive.Idle(0.01);
            Assert.Equal(Errno.Ok, drive.Wait(holder.Files.UnlinkAsync(LoopMount.Root, home, Bytes($"original{i}"))));
            drive.Idle(0.01);
        }
        Assert.Equal(5, drive[0].Outstanding);
        drive[0].IsCutOff = false;
        while (drive[0].Outstanding > 1)
        {
            drive[0].CompleteLast();
        }
        drive.Idle(0.1);
    }
}
