using BfsCore.State;
using BfsReplica.Offline;

namespace BfsTests.Rescue;

/// <summary>A directory of release 1.1.0 whose latest file data is in the image, ahead of the checkpoint.</summary>
public sealed class Release110Tests : IDisposable
{
    /// <summary>Without block counts, which grow when the file system writes back a file with many extents.</summary>
    private const string Listing = "find . -printf '%p %s %C@\\n' | sort";

    private readonly TempDirectory _directory = new();

    private string Replica => _directory.File("replica-1");

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void Bulk_data_outside_of_the_log_is_rescued_without_a_change_and_its_damage_is_reported()
    {
        string archive = Path.Combine(Repository.Root, "tests/Stored/e3d3de78-bulk.tar.xz");
        Shell.Run(_directory.Path, $"tar -xf '{archive}' --occurrence ./cluster.json ./replica-1");
        long placed = LastPlacedPage();
        foreach (string script in (string[])["true", "mv state.regions ..", "mv ../state.regions .; rm state.digests"])
        {
            string before = Shell.Run(Replica, $"{script}; {Listing}");
            var rescued = new Rescued(Replica);
            Assert.Equal((false, false), (rescued.Report.IsDamaged, rescued.Report.IsIncomplete));
            Assert.True(Lines("a large file", 12 << 20) == rescued.Text("large"));
            Assert.Equal(before, Shell.Run(Replica, Listing));
        }

        Shell.Run(Replica, "rm votes.spool; "
            + $"dd if=/dev/zero of=state.image bs={PagedState.PageBytes} seek={placed} count=1 conv=notrunc");
        // A reboot would explain the loss.
        Guid boot = Guid.Parse(File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim());
        foreach (string log in Directory.GetFiles(Replica, "votes.?"))
        {
            using FileStream file = File.OpenWrite(log);
            file.Position = 16;
            file.Write(boot.ToByteArray());
        }
        var damaged = new Rescued(Replica);
        Assert.True(damaged.Report.IsDamaged && Lines("second", 1 << 20) == damaged.Text("second"));
    }

    private static string Lines(string line, int bytes) =>
        string.Concat(Enumerable.Repeat(line + "\n", (bytes / line.Length) + 1))[..bytes];

    private long LastPlacedPage()
    {
        using var files = ReplicaFiles.Open(Replica);
        var image = new SavedImage(files, [], new(pool: null));
        IReadOnlyList<long> pages = new SavedLog(files, isCopy: false, [], image.Meta.Checkpoint).PlacedPages;
        Assert.Contains(pages, page => page < image.Meta.Used);
        return pages[^1];
    }
}
