using BfsCore;
using BfsCore.FileProtocol;
using BfsSim;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>A holder is cut off and moves data between names. The power fails while it sends its queue late.</summary>
public sealed class LatePowerFailureTests
{
    private const int Names = 6;
    private const int Steps = 6;

    private static readonly Caller s_root = LoopMount.Root;

    [Theory]
    [InlineData(8, false)]
    [InlineData(8, true)]
    [InlineData(9, false)]
    [InlineData(9, true)]
    public void A_power_failure_at_any_late_request_destroys_no_content(int version, bool isReportedLate) =>
        RunAtEachRequest(version, isReportedLate, keepsDelegation: false);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_power_failure_among_late_requests_and_others_in_turn_destroys_no_content(bool isReportedLate) =>
        RunAtEachRequest(ProtocolVersion.Latest, isReportedLate, keepsDelegation: true);

    private static void RunAtEachRequest(int version, bool isReportedLate, bool keepsDelegation)
    {
        for (ulong seed = 1; seed <= 24; seed++)
        {
            int requests = 0;
            while (Run(version, isReportedLate, keepsDelegation, seed, requests))
            {
                requests++;
            }
            Assert.True(requests > (keepsDelegation ? 0 : 2), $"seed {seed} sent too few requests");
        }
    }

    /// <param name="requests">How many requests of the holder precede the power failure.</param>
    /// <returns>Whether the holder has sent more than those.</returns>
    private static bool Run(int version, bool isReportedLate, bool keepsDelegation, ulong seed, int requests)
    {
        using PartialHolders holders = new(version);
        (TestDrive drive, TimedMount holder, FileHandle home) = (holders.Drive, holders.Mounts[0], holders.Homes[0]);
        drive.ReportsLossLate = isReportedLate;
        string?[] contents = ["a", "b", "c", null, null, null];
        for (int i = 0; i < 3; i++)
        {
            holders.Save(holder, home, $"n{i}", contents[i]!);
        }
        Assert.Equal(Errno.Ok, holder.FsyncDirectory(home));
        drive[0].IsCutOff = true;
        SimRandom random = new(seed);
        // Overtaking needs many batches.
        int batchEndsPerMille = keepsDelegation ? 800 : 300;
        for (int i = 0; i < Steps; i++)
        {
            Move(holders, contents, random);
            bool endsBatch = random.PerMille(batchEndsPerMille);
            drive.Idle(endsBatch ? 0.01 : 0);
        }
        if (!keepsDelegation)
        {
            holders.Save(holders.Mounts[1], home, "unrelated", "theirs");
        }
        drive[0].Executing = () =>
        {
            if (requests-- == 0)
            {
                drive.LosePower();
            }
        };
        if (keepsDelegation)
        {
            ReorderAndRefuse(drive, random);
        }
        drive[0].Reconnect();
        drive.Idle(0.5);
        drive[0].Executing = null;
        holder.FsyncDirectory(home);
        ValueTask closing = holder.Stack.CloseAsync();
        drive.Idle(5);
        string?[] found = [.. Enumerable.Range(0, Names).Select(i => Load(holders.Mounts[2], home, $"n{i}"))];
        string context = $"seed {seed}, found {string.Join(',', found)}";
        Assert.True(closing.IsCompleted && !holder.Stack.IsStopped, context);
        Assert.True(found.Contains("a") && found.Contains("b") && found.Contains("c"), context);
        Assert.True(holder.Log.Count("rollback:") > 0 || found.SequenceEqual(contents), context);
        return requests < 0;
    }

    /// <summary>Batches overtake each other, and the replicas refuse some although they are in turn.</summary>
    private static void ReorderAndRefuse(TestDrive drive, SimRandom random)
    {
        drive.Idle(0.01);
        while (drive[0].Outstanding > 1 && random.PerMille(950))
        {
            drive[0].CompleteLast();
        }
        for (int refusals = 0; drive[0].Outstanding > 0;)
        {
            if (refusals < 3 && random.PerMille(200))
            {
                refusals++;
                drive[0].FailNext(FileOp.Changes, Errno.EAGAIN);
            }
            drive[0].Advance(random);
        }
    }

    /// <summary>Copies, renames or removes a file, and leaves each content under at least one name.</summary>
    private static void Move(PartialHolders holders, string?[] contents, SimRandom random)
    {
        (TestDrive drive, TimedMount holder, FileHandle home) = (holders.Drive, holders.Mounts[0], holders.Homes[0]);
        int from, to;
        do
        {
            (from, to) = (random.Below(Names), random.Below(Names));
        }
        while (from == to || contents[from] is null || (contents[to] is not null && !HasCopy(to)));
        int how = random.Below(4);
        if (how == 0 && contents[to] is not null)
        {
            Remove(to);
        }
        if (how == 1)
        {
            Assert.Equal(Errno.Ok, drive.Wait(
                holder.Files.RenameAsync(s_root, home, Bytes($"n{from}"), home, Bytes($"n{to}"), RenameFlags.None)));
            (contents[to], contents[from]) = (contents[from], null);
            return;
        }
        holders.Save(holder, home, $"n{to}", contents[from]!);
        contents[to] = contents[from];
        if (random.PerMille(600))
        {
            Remove(from);
        }

        bool HasCopy(int name) => contents.Count(content => content == contents[name]) > 1;

        void Remove(int name)
        {
            Assert.Equal(Errno.Ok, drive.Wait(holder.Files.UnlinkAsync(s_root, home, Bytes($"n{name}"))));
            contents[name] = null;
        }
    }
}
