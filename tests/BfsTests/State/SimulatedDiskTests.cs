using BfsCore.Storage;
using BfsSim;
using BfsSim.Storage;
using OpenMode = BfsCore.Storage.OpenMode;

namespace BfsTests.State;

/// <summary>The simulated disk loses what a real one may, and nothing else.</summary>
public sealed class SimulatedDiskTests
{
    private const int Sector = SimFile.SectorBytes;

    [Fact]
    public void Unsynced_sectors_survive_in_every_combination_and_synced_ones_always()
    {
        HashSet<string> found = Outcomes(machine =>
        {
            using IStorageFile file = machine.Start().Open("file", OpenMode.Create);
            file.Write(0, Sectors("aaaa"));
            machine.Files.SyncAll();
            file.Write(Sector, Sectors("bbb"));
        });
        Assert.Equal(["aaaa", "aaab", "aaba", "aabb", "abaa", "abab", "abba", "abbb"], found.Order());
    }

    [Fact]
    public void A_name_is_durable_only_when_its_directory_was_synced()
    {
        Assert.Equal(["a", "missing"], Outcomes(machine => Create(machine.Start())).Order());
        Assert.Equal(["a"], Outcomes(machine => Create(machine.Start()).SyncDirectory("")));

        static SimProcess Create(SimProcess process)
        {
            using IStorageFile file = process.Open("file", OpenMode.Create);
            file.Write(0, Sectors("a"));
            file.Sync();
            return process;
        }
    }

    [Fact]
    public void A_lying_disk_goes_back_to_any_moment_since_it_began_to_lie()
    {
        HashSet<string> found = Outcomes(machine =>
        {
            using IStorageFile file = machine.Start().Open("file", OpenMode.Create);
            file.Write(0, Sectors("aa"));
            machine.Files.SyncAll();
            machine.Files.Lies = true;
            file.Write(0, Sectors("b"));
            file.Sync();
            file.Write(Sector, Sectors("c"));
            file.Sync();
        });
        Assert.Equal(["aa", "ba", "bc"], found.Order());
    }

    [Fact]
    public void A_sync_in_the_background_covers_only_what_was_written_before_it_was_requested()
    {
        var events = new EventQueue();
        var files = new SimFileSystem(new SimRandom(1));
        var process = new SimProcess(files, events, new SimRandom(1), slowestSyncMicros: 1000);
        using IStorageFile file = process.Open("file", OpenMode.Create);
        process.SyncDirectory("");
        using IBackgroundWorker worker = process.StartWorker("sync", file.Sync);
        file.Write(0, Sectors("a"));
        worker.Wake();
        file.Write(Sector, Sectors("b"));
        Assert.True(events.TryNext(long.MaxValue, out SimEvent round));
        round.Action!();
        files.FailPower(PowerLoss.All);
        Assert.Equal("a", Content(files));
    }

    [Fact]
    public void A_full_disk_takes_writes_only_where_space_was_reserved()
    {
        var machine = new SimulatedMachine(1);
        using IStorageFile file = machine.Start().Open("file", OpenMode.Create);
        file.Reserve(SimFile.PageBytes);
        machine.Files.FreeBytes = 0;
        file.Write(0, Sectors("a"));
        Assert.True(DurableFile.IsDiskFull(
            Assert.Throws<IOException>(() => file.Write(SimFile.PageBytes, Sectors("b")))));
    }

    private static byte[] Sectors(string letters) => [.. letters.SelectMany(c => Enumerable.Repeat((byte)c, Sector))];

    private static string Content(SimFileSystem files)
    {
        var bytes = new byte[SimFile.PageBytes];
        return files.Find("file") is not { } file ? "missing"
            : string.Concat(bytes.Take(file.Read(0, bytes)).Chunk(Sector).Select(s => (char)s.Distinct().Single()));
    }

    private static HashSet<string> Outcomes(Action<SimulatedMachine> write)
    {
        var found = new HashSet<string>();
        for (int seed = 0; seed < 500; seed++)
        {
            var machine = new SimulatedMachine(seed);
            write(machine);
            machine.FailPower(PowerLoss.Some);
            found.Add(Content(machine.Files));
        }
        return found;
    }
}
