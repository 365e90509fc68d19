using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using BfsSim;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsTests.Snfsd;

/// <summary>
/// A confined client sends the same arbitrary requests to two drives that differ only outside its directory, and knows
/// the handles there. It learns nothing if all replies are equal; and the outside must stay as it was.
/// </summary>
public sealed class ConfinementFuzzTests
{
    private const string Top = "top";

    [Fact]
    public void A_confined_client_learns_and_changes_nothing_outside() =>
        FuzzSeeds.Run(TestSize.Of(4, longRun: 200), Fuzz);

    private static void Fuzz(ulong seed)
    {
        var random = new SimRandom(seed);
        // Only the larger drive has room for partial delegations.
        long size = seed % 2 == 0 ? 256 << 20 : 32 << 20;
        using TestVolume one = new(size), other = new(size);
        (FileHandle top, FileHandle[] files, FileHandle[] directories) = Fill(one, variant: 0);
        Fill(other, variant: 1);
        TreeNode before = one.Reader.Read(directories[0]);
        var operations = new RandomOperations(random, one, hasChunks: true);
        var guesses = new FileWorkload(SimOptions.Draw(random.Fork()) with { TellVersions = true, Keys = 6 }, random);
        var snapshots = new SnapshotWorkload(random.Fork());
        snapshots.Learn(SnapshotWorkload.List(), ResultOf(one.Execute(SnapshotWorkload.List())));
        int successes = 0;
        for (int step = 0; step < 3000; step++)
        {
            uint user = operations.Pick(0u, 0u, 1000u);
            one.AsConfined(Top).Uid = other.AsConfined(Top).Uid = user;
            if (step % 10 == 0)
            {
                operations.Prefer(random.Choose(files), isDirectory: false);
                operations.Prefer(random.Choose(directories), isDirectory: true);
                operations.Prefer(top, isDirectory: true);
                guesses.Remember(operations.Pick(top, operations.AnyFile(), operations.AnyDirectory()));
            }
            byte[] operation = random.Below(20) switch
            {
                < 11 => operations.Next(anyInode: true),
                < 13 => operations.OfHolder(TurnOf(one.Service.Volume)),
                < 16 => guesses.Next().Operation,
                < 19 => snapshots.InSnapshot(guesses.Next().Operation),
                _ => operations.Pick(SnapshotWorkload.List(), snapshots.Create(), snapshots.Restore()),
            };
            (Reply reply, Reply twin) = (one.Execute(operation), other.Execute(operation));
            var op = (FileOp)new WireReader(operation).U16();
            Assert.True(ResultOf(reply).SequenceEqual(ResultOf(twin)), $"{op} in step {step} shows the outside");
            if (reply.Status == Errno.Ok)
            {
                successes++;
                operations.Learn(op, operation, reply);
            }
            if (step % 50 == 0)
            {
                Assert.Equal(one.FinishBackgroundWork(), other.FinishBackgroundWork());
            }
        }
        one.Evict(client: 1);
        TreeComparison.RequireSame(before, one.AsRoot().Reader.Read(directories[0]), "the outside");
        Assert.Equal([".", "..", "outside", Top], one.ListAll(FileHandle.Root).Select(entry => entry.Name).Order());
        Assert.Equal("one", Assert.Single(one.Reader.Snapshots().Snapshots).Name);
        Assert.Empty(ConsistencyCheck.Run(one.Service));
        Assert.InRange(successes, 300, 3000);
    }

    private static byte[] ResultOf(Reply reply) => [.. BitConverter.GetBytes((int)reply.Status), .. reply.Body];

    private static ulong? TurnOf(Volume volume) =>
        volume.Super.Delegations.ActiveSlotOf(1) is >= 0 and var slot ? volume.GetDelegation(slot).Changes : null;

    /// <summary>The variants take the same space, whose total a confined client sees.</summary>
    private static (FileHandle Top, FileHandle[] Files, FileHandle[] Directories) Fill(TestVolume volume, int variant)
    {
        FileHandle top = volume.NewDirectory(FileHandle.Root, Top, 0x1ff);
        FileHandle outside = volume.NewDirectory(FileHandle.Root, "outside", variant == 0 ? 0x1ffu : 0x1c0u);
        FileHandle limited = volume.NewDirectory(outside, variant == 0 ? "e" : "f");
        volume.SetQuota(limited, user: null, (ulong)(1 + variant) << 20, files: 0);
        List<FileHandle> files = [];
        for (int i = 0; i < 3; i++)
        {
            FileHandle file = volume.NewFile(i == 0 ? limited : outside, $"{(char)('a' + i + variant)}",
                variant == 0 ? 0x1b6u : 0x180u);
            volume.Write(file, 0, [.. Enumerable.Repeat((byte)(1 + variant), 5000 + variant)]);
            volume.SetExtended(file, variant == 0 ? "user.a" : "user.b", [(byte)variant]);
            volume.LockBytes(file, 1 + variant);
            files.Add(file);
        }
        files.Add(volume.Symlink(outside, "link", $"target{variant}").Handle);
        volume.CreateSnapshot("one");
        volume.AsConfined(Top).FinishBackgroundWork();
        files.Add(volume.AsRoot().CreateUnnamed(outside).Handle);
        return (top, [.. files], [outside, limited]);
    }
}
