using System.Text.Json;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>
/// A replica whose files were damaged while it was down reports what it repaired, fetches only what differs, and ends
/// in the same state as the others (§5.3.3).
/// </summary>
[Collection("Recovering")]
public sealed class DamagedFilesTests : ClusterTest
{
    private const int Victim = 2;

    /// <summary>A drive with files on it, of which every replica has an image on disk.</summary>
    private string Filled(int bytes, int scrubPagesPerSecond = 500)
    {
        Cluster.Init("--size", "1G");
        Cluster.Configure(config => config with { ScrubPagesPerSecond = scrubPagesPerSecond });
        Bfs("cluster", "start");
        string drive = Cluster.Mount();
        Cluster.Work(drive, $"head -c {bytes} /dev/urandom | split -b 100000 - f; sync .");
        // Little is fetched that was not damaged: the image has all files.
        Cluster.PassCheckpoint(drive);
        Bfs("replica", "stop", $"{Victim}");
        return drive;
    }

    private string FileOf(string name) => Path.Combine(Cluster.Files.Replica(new ReplicaId(Victim)), name);

    private static bool IsStateOrLog(string path) => Path.GetFileName(path).Split('.')[0] is "state" or "votes";

    private JsonElement Replica(int id) => Cluster.Replicas()[id];

    private (bool WereDamaged, long Checked, long Fetched) StateOf(int id)
    {
        JsonElement state = Replica(id).GetProperty("state");
        return (state.GetProperty("filesWereDamaged").GetBoolean(), state.GetProperty("pagesChecked").GetInt64(),
            state.GetProperty("pagesFetched").GetInt64());
    }

    /// <summary>Starts the victim, lets new checkpoints become stable, and compares all.</summary>
    private void StartAndCompare(string drive)
    {
        Bfs("replica", "start", $"{Victim}");
        ClusterFixture.WaitFor(() => StateOf(Victim) is { Fetched: > 0 }
            && Replica(Victim).GetProperty("transfer").ValueKind == JsonValueKind.Null);
        Cluster.PassCheckpoint(drive);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_thousand_flipped_bits_are_repaired_by_fetching_the_pages_that_have_them()
    {
        string drive = Filled(bytes: 40_000_000, scrubPagesPerSecond: 10_000);
        var random = new Random(1);
        var pages = new HashSet<long>();
        using (FileStream image = File.Open(FileOf("state.image"), FileMode.Open, FileAccess.ReadWrite))
        {
            for (int i = 0; i < 1000; i++)
            {
                long position = random.NextInt64(image.Length);
                pages.Add(position / 4096);
                image.Position = position;
                int value = image.ReadByte();
                image.Position = position;
                image.WriteByte((byte)(value ^ (1 << random.Next(8))));
            }
        }
        StartAndCompare(drive);
        // They are found when they are needed, and at the latest when scrubbing has seen all of about 10 000 in use.
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("state").GetProperty("pagesScrubbed").GetInt64()
            > 11_000);
        (_, long checkedPages, long fetched) = StateOf(Victim);
        Assert.Equal(0, checkedPages);
        // Most flips hit unused pages, where they pass for remains of an interrupted save.
        Assert.InRange(fetched, 1, pages.Count / 4);
        string log = File.ReadAllText(FileOf("replica.log"));
        Assert.Contains("of the state is damaged, on disk or in memory; it is fetched", log);
        Assert.Contains("pages differed and were fetched", log);
        Assert.Contains("the state is repaired", log);
        // What was repaired is on disk.
        Bfs("replica", "stop", $"{Victim}");
        Bfs("replica", "start", $"{Victim}");
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("reachable").GetBoolean());
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("state").GetProperty("pagesScrubbed").GetInt64()
            > 11_000);
        Assert.Equal(0, Replica(Victim).GetProperty("state").GetProperty("pagesDamaged").GetInt64());
    }

    /// <summary>As with a bad sector under a page that was right when it was compared.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void A_replica_that_cannot_read_its_memory_any_more_starts_again_and_repairs_itself()
    {
        // Scrubbing would find the damage without touching the memory.
        string drive = Filled(bytes: 4_000_000, scrubPagesPerSecond: 0);
        Bfs("replica", "start", $"{Victim}");
        int? before = Cluster.PidOf(Victim);
        // An access to a mapping beyond the end of its file raises the same signal.
        Cluster.Work(Cluster.Home, $"truncate -s 1M replica-{Victim}/state.image");
        Cluster.Work(drive, "echo more > file; sync file");
        ClusterFixture.WaitFor(() => Cluster.PidOf(Victim) is { } pid && pid != before);
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("reachable").GetBoolean()
            && StateOf(Victim) is { Fetched: > 0 });
        Cluster.PassCheckpoint(drive);
        Assert.Contains("memory that could not be read", File.ReadAllText(FileOf("replica.log")));
    }

    [Fact]
    public void A_drive_is_started_with_the_three_replicas_that_are_well()
    {
        Cluster.Init("--size", "64M");
        File.WriteAllText(Cluster.Files.ReplicaKey(new ReplicaId(Victim)), "not a key");
        CommandResult start = Cluster.Bfs("cluster", "start", "--for-mount").Succeeded();
        Assert.Contains($"replica {Victim} did not start", start.Error);
        Assert.Contains($"started replicas {string.Join(", ", TestedCluster.All.Except([Victim]))};", start.Output);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_replica_with_deleted_truncated_or_changed_files_ends_like_the_others()
    {
        string drive = Filled(bytes: 40_000_000);
        Assert.True(FetchedAfter(drive, () => File.Delete(FileOf("state.image")), wereDamaged: true) > 8_000);
        Assert.True(FetchedAfter(drive, DeleteAll, wereDamaged: false) > 8_000);
        Assert.True(FetchedAfter(drive, TruncateImage, wereDamaged: true) > 8_000);
        // What the others wrote meanwhile, and up to 127 batches after the checkpoint of its image; of about 10 000 in
        // use.
        Assert.True(FetchedAfter(drive, FlipDescription, wereDamaged: true) < 3_000);

        void FlipDescription()
        {
            byte[] meta = File.ReadAllBytes(FileOf("state.meta"));
            meta[33] ^= 4;
            File.WriteAllBytes(FileOf("state.meta"), meta);
            // Something to fetch: more batches than the others remember. Each sync waits, so that there are as many.
            Cluster.Work(drive, "seq 700 | while read i; do echo $i > meanwhile$i; sync meanwhile$i; done");
        }
    }

    private void DeleteAll()
    {
        foreach (string path in Directory.GetFiles(Path.GetDirectoryName(FileOf("state.image"))!).Where(IsStateOrLog))
        {
            File.Delete(path);
        }
    }

    private void TruncateImage()
    {
        using FileStream image = File.OpenWrite(FileOf("state.image"));
        image.SetLength(image.Length / 50);
    }

    /// <summary>How many pages the victim fetches when it is started with files that were damaged so.</summary>
    private long FetchedAfter(string drive, Action damage, bool wereDamaged)
    {
        Cluster.Bfs("replica", "stop", $"{Victim}");
        damage();
        StartAndCompare(drive);
        Assert.Equal(wereDamaged, StateOf(Victim).WereDamaged);
        return StateOf(Victim).Fetched;
    }
}
