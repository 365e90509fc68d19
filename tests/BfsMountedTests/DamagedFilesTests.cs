using System.Text.Json;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>
/// A replica whose files were damaged while it was down reports what it repaired, fetches only what differs, and ends
/// in the same state as the others (§5.3.3).
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Recovering")]
public sealed class DamagedFilesTests : IDisposable
{
    private const int Victim = 2;

    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    /// <summary>A drive with 40 MB on it, of which every replica has an image on disk.</summary>
    private string Filled(int scrubPagesPerSecond = 500)
    {
        _cluster.Init("--size", "1G");
        ClusterFile.Write(_cluster.Files.ClusterFile, ClusterFile.Read(_cluster.Files.ClusterFile) with
        {
            WatchdogSeconds = 0,
            ScrubPagesPerSecond = scrubPagesPerSecond,
        });
        _cluster.Bfs("cluster", "start").Succeeded();
        string drive = _cluster.Mount();
        _cluster.Work(drive, "head -c 40000000 /dev/urandom | split -b 100000 - f; sync .");
        // Little is fetched that was not damaged: the image has all files.
        _cluster.PassCheckpoint(drive);
        _cluster.Bfs("replica", "stop", $"{Victim}").Succeeded();
        return drive;
    }

    private string FileOf(string name) => Path.Combine(_cluster.Files.Replica(new ReplicaId(Victim)), name);

    private static bool IsStateOrLog(string path) => Path.GetFileName(path).Split('.')[0] is "state" or "votes";

    private JsonElement Replica(int id) => _cluster.Status().GetProperty("replicas")[id];

    private (bool WereDamaged, long Checked, long Fetched) StateOf(int id)
    {
        JsonElement state = Replica(id).GetProperty("state");
        return (state.GetProperty("filesWereDamaged").GetBoolean(), state.GetProperty("pagesChecked").GetInt64(),
            state.GetProperty("pagesFetched").GetInt64());
    }

    /// <summary>Starts the victim, lets new checkpoints become stable, and compares all.</summary>
    private void StartAndCompare(string drive)
    {
        _cluster.Bfs("replica", "start", $"{Victim}").Succeeded();
        ClusterFixture.WaitFor(() => StateOf(Victim) is { Fetched: > 0 }
            && Replica(Victim).GetProperty("transfer").ValueKind == JsonValueKind.Null);
        _cluster.PassCheckpoint(drive);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_thousand_flipped_bits_are_repaired_by_fetching_the_pages_that_have_them()
    {
        string drive = Filled(scrubPagesPerSecond: 10_000);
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
        Assert.Contains("of the state is damaged, on disk or in memory; it is fetched", log, StringComparison.Ordinal);
        Assert.Contains("pages differed and were fetched", log, StringComparison.Ordinal);
        Assert.Contains("the state is repaired", log, StringComparison.Ordinal);
        // What was repaired is on disk.
        _cluster.Bfs("replica", "stop", $"{Victim}").Succeeded();
        _cluster.Bfs("replica", "start", $"{Victim}").Succeeded();
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("reachable").GetBoolean());
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("state").GetProperty("pagesScrubbed").GetInt64()
            > 11_000);
        Assert.Equal(0, Replica(Victim).GetProperty("state").GetProperty("pagesDamaged").GetInt64());
    }

    /// <summary>As with a bad sector under a page that was right when it was compared.</summary>
    [Fact]
    public void A_replica_that_cannot_read_its_memory_any_more_starts_again_and_repairs_itself()
    {
        string drive = Filled();
        _cluster.Bfs("replica", "start", $"{Victim}").Succeeded();
        int? before = _cluster.PidOf(Victim);
        // An access to a mapping beyond the end of its file raises the same signal.
        _cluster.Work(_cluster.Home, $"truncate -s 1M replica-{Victim}/state.image");
        ClusterFixture.WaitFor(() => _cluster.PidOf(Victim) is { } pid && pid != before);
        ClusterFixture.WaitFor(() => Replica(Victim).GetProperty("reachable").GetBoolean()
            && StateOf(Victim) is { Fetched: > 0 });
        _cluster.PassCheckpoint(drive);
        Assert.Contains("memory that could not be read", File.ReadAllText(FileOf("replica.log")),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_drive_is_started_with_the_three_replicas_that_are_well()
    {
        _cluster.Init();
        File.WriteAllText(_cluster.Files.ReplicaKey(new ReplicaId(Victim)), "not a key");
        CommandResult start = _cluster.Bfs("cluster", "start", "--for-mount").Succeeded();
        Assert.Contains($"replica {Victim} did not start", start.Error, StringComparison.Ordinal);
        Assert.Contains($"started replicas {string.Join(", ", TestedCluster.All.Except([Victim]))};", start.Output,
            StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Whatever_became_of_the_files_all_four_end_alike()
    {
        string drive = Filled();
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
            _cluster.Work(drive, "seq 700 | while read i; do echo $i > meanwhile$i; sync meanwhile$i; done");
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
        _cluster.Bfs("replica", "stop", $"{Victim}");
        damage();
        StartAndCompare(drive);
        Assert.Equal(wereDamaged, StateOf(Victim).WereDamaged);
        return StateOf(Victim).Fetched;
    }
}
