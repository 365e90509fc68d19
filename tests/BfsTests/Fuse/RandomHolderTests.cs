using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using BfsSim;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>Mounts that stray from their own directories, also with replicas that delegate only the drive.</summary>
public sealed class RandomHolderTests
{
    private static readonly Caller s_root = LoopMount.Root;

    /// <summary>Calls do not overlap, so each must see all before it, whichever mount has them queued.</summary>
    [Theory]
    [InlineData(1, 20)]
    [InlineData(2, 100)]
    [InlineData(3, 400)]
    [InlineData(4, 100)]
    public void Random_calls_see_each_other_and_none_is_mispredicted(ulong seed, int strayPerMille)
    {
        using PartialHolders holders = new();
        (TestDrive drive, TimedMount[] mounts, FileHandle[] homes) = (holders.Drive, holders.Mounts, holders.Homes);
        SimRandom random = new(seed);
        Dictionary<(FileHandle Directory, string Name), string[]> model = [];
        for (int step = 1000; step < 3000; step++)
        {
            int index = random.Below(mounts.Length);
            (FileHandle Directory, string Name) Draw() =>
                (homes[random.PerMille(strayPerMille) ? random.Below(homes.Length) : index], $"{random.Below(6)}");
            (TimedMount mount, var one, var two) = (mounts[index], Draw(), Draw());
            string[]? content = model.GetValueOrDefault(one);
            Assert.Equal(content?[0], Load(mount, one.Directory, one.Name));
            Assert.Equal(!model.ContainsKey(two), mount.Find(two.Name, two.Directory).Failed);
            switch (content is null ? 0 : random.Below(4))
            {
                case 0:
                    holders.Save(mount, one.Directory, one.Name, $"{step}");
                    (model[one] = content ?? [""])[0] = $"{step}";
                    break;
                case 1:
                    Assert.Equal(Errno.Ok,
                        drive.Wait(mount.Files.UnlinkAsync(s_root, one.Directory, Bytes(one.Name))));
                    model.Remove(one);
                    break;
                case 2 when content != model.GetValueOrDefault(two):
                    Assert.Equal(Errno.Ok, drive.Wait(mount.Files.RenameAsync(s_root, one.Directory, Bytes(one.Name),
                        two.Directory, Bytes(two.Name), RenameFlags.None)));
                    model.Remove(one);
                    model[two] = content!;
                    break;
                case 3 when model.TryAdd(two, content!):
                    FileHandle file = mount.Find(one.Name, one.Directory).Value.Handle;
                    Assert.False(
                        drive.Wait(mount.Files.LinkAsync(s_root, file, two.Directory, Bytes(two.Name))).Failed);
                    break;
            }
            drive.Pass(TimeSpan.FromMilliseconds(random.Choose(0, 0, 0, 1, 200)));
        }
        holders.AssertNoLoss();
        Assert.InRange(mounts.Sum(mount => mount.Mutator.Predicted), 40, 5000);
    }
}
