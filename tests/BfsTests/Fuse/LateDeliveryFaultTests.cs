using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using BfsSim;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>
/// A holder moves data between names, in batches that overtake each other. A fault then hits each of its requests in
/// turn. In the end the drive must be exactly as its programs were told.
/// </summary>
public sealed class LateDeliveryFaultTests
{
    private const int Names = 6;
    private const int Steps = 6;

    private static readonly Caller s_root = LoopMount.Root;

    public enum Fault
    {
        PowerFailure,
        Eviction,

        /// <summary>The request executes, but the mount gets no result any more, and is unmounted.</summary>
        Unmount,
    }

    [Theory]
    [InlineData(Fault.PowerFailure, false)]
    [InlineData(Fault.PowerFailure, true)]
    [InlineData(Fault.Eviction, false)]
    [InlineData(Fault.Eviction, true)]
    [InlineData(Fault.Unmount, false)]
    [InlineData(Fault.Unmount, true)]
    public void A_fault_at_any_request_loses_and_repeats_nothing(Fault fault, bool isRevoked)
    {
        for (ulong seed = 1; seed <= 8; seed++)
        {
            int requests = 0;
            while (Run(fault, isRevoked, seed, requests))
            {
                requests++;
            }
            Assert.True(requests > 1, $"seed {seed} sent too few requests");
        }
    }

    /// <param name="requests">How many requests of the holder precede the fault.</param>
    /// <returns>Whether the holder has sent more than those.</returns>
    private static bool Run(Fault fault, bool isRevoked, ulong seed, int requests)
    {
        using PartialHolders holders = new();
        (TestDrive drive, TimedMount holder, FileHandle home) = (holders.Drive, holders.Mounts[0], holders.Homes[0]);
        SimRandom random = new(seed);
        string?[] contents = ["a", "b", "c", null, null, null];
        for (int i = 0; i < 3; i++)
        {
            holders.Save(holder, home, $"n{i}", contents[i]!);
        }
        for (int i = 0; i < Steps; i++)
        {
            // The first steps execute, but are not durable.
            drive[0].IsCutOff = i >= 2;
            Move(holders, contents, random);
            drive.Idle(random.PerMille(700) ? 0.01 : 0);
        }
        if (isRevoked)
        {
            holders.Save(holders.Mounts[1], home, "unrelated", "theirs");
        }
        int left = requests;
        drive[0].Executing = () =>
        {
            if (left-- == 0 && fault != Fault.Unmount)
            {
                (fault == Fault.Eviction ? () => drive.Evict(0) : (Action)drive.LosePower)();
            }
        };
        for (int i = 0; i < 500 && !(fault == Fault.Unmount && left < 0); i++)
        {
            drive.Pass(TimeSpan.FromMilliseconds(3));
            if (drive[0].Outstanding > 0)
            {
                drive[0].Advance(random);
            }
        }
        drive[0].Executing = null;
        if (fault == Fault.PowerFailure)
        {
            drive[0].Reconnect();
        }
        else
        {
            holder.EndOffline();
            holder = holder.MountAgain();
        }

        string?[] found = [.. Enumerable.Range(0, Names).Select(i => Load(holders.Mounts[2], home, $"n{i}"))];
        string context = $"seed {seed}, fault after {requests} requests: {string.Join(',', found)}";
        Assert.True(found.SequenceEqual(contents) && holder.Conflicts.Count == 0, context);
        return left < 0;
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
