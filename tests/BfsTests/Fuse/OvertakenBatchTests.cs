using BfsDrive.Protocol;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>One request of a connected holder is delayed, so the batches that overtake it run out of retries.</summary>
public sealed class OvertakenBatchTests
{
    [Theory]
    [InlineData(0, 384)]
    [InlineData(10, 256)]
    [InlineData(40, 64)]
    public void A_delayed_request_does_not_cost_the_delegation_on_slow_disks(int diskMillis, int renames)
    {
        using PartialHolders holders = new();
        (TestDrive drive, TimedMount holder, FileHandle home) = (holders.Drive, holders.Mounts[0], holders.Homes[0]);
        drive[0].DiskTime = TimeSpan.FromMilliseconds(diskMillis);
        drive[0].IsCutOff = true;
        holders.Save(holder, home, "name0", "x");
        drive.Idle(0.01);
        drive[0].IsCutOff = false;
        for (int i = 0; i < renames; i++)
        {
            Assert.Equal(Errno.Ok, drive.Wait(holder.Files.RenameAsync(LoopMount.Root, home, Bytes($"name{i}"), home,
                Bytes($"name{i + 1}"), RenameFlags.None)));
        }
        holders.Save(holder, home, "shared", "mine");
        drive.Idle(0.05);
        drive[0].Reconnect();

        string? seen = Load(holders.Mounts[1], home, "shared");
        holders.Save(holders.Mounts[1], home, "shared", "them");
        drive.Idle(20);
        Assert.Equal(("mine", 0), (seen, holder.Log.Count("")));
    }
}
