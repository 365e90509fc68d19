using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Hosting;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.Offline;
using BfsReplica.Succession;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>Three replicas' disks are destroyed; the fourth's directory gives back every synced file.</summary>
public sealed class SurvivorTests(SurvivorTests.Cluster cluster) : IClassFixture<SurvivorTests.Cluster>, IDisposable
{
    /// <summary>Four batches then follow the last checkpoint, which an idle replica may have saved.</summary>
    private const int Count = 13;

    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("true")]
    [InlineData("rm state.cluster.json")]
    [InlineData("for f in votes.?; do printf reboot | dd of=$f bs=1 seek=16 conv=notrunc; done")]
    public void Files_that_are_only_in_the_log_come_back(string script)
    {
        var rescued = new Rescued(Survivor(script));
        Assert.True(rescued.Report.Saved?.Value > 0 && rescued.Report.Seq > rescued.Report.Saved);
        AssertWhole(rescued);
    }

    [Fact]
    public void A_torn_record_at_the_end_loses_no_file()
    {
        string survivor = Survivor("true");
        RecordPlace last = Records(survivor)[^1];
        Overwrite(survivor, (last.Offset + last.Bytes + 7) & ~7, [200, 0, 0, 0, 1, 2, 3, 4, 4, 0, 0, 0, 0, 0, 0, 0, 9]);
        AssertWhole(new Rescued(survivor));
    }

    [Fact]
    public void A_damaged_record_in_the_middle_is_reported()
    {
        string survivor = Survivor("true");
        Overwrite(survivor, Records(survivor)[^12].Offset, [0xff]);
        var rescued = new Rescued(survivor);
        Assert.True(rescued.Report.IsDamaged);
        Assert.Equal(ContentOf(0), rescued.Text("0"));
    }

    [Fact]
    public void Replicas_have_one_digest_at_one_batch_even_if_they_run()
    {
        var survivor = Rescued.Check(Survivor("true"));
        Assert.Equal((false, 0), (survivor.IsDamaged, survivor.InconsistencyCount));
        Assert.Equal((false, survivor.Digest), (cluster.Running.IsDamaged, cluster.Running.Digest));
        Assert.NotEqual(survivor.Digest, Rescued.Check(_directory.File("copy"), survivor.Seq!.Value.Value - 1).Digest);
    }

    /// <summary>Each start and stop rotates its log, during a view change that never ends.</summary>
    [Fact]
    public void A_survivor_that_ran_on_alone_still_has_the_batches_that_it_only_voted_for()
    {
        var rescued = new Rescued(cluster.Restarted);
        AssertWhole(rescued);
        Assert.Contains("undecided/", rescued.Entries.Keys);
        Assert.InRange(rescued.Report.Uncommitted, 1, long.MaxValue);
    }

    [Fact]
    public void A_batch_that_only_one_of_all_replicas_has_voted_for_is_no_loss()
    {
        using var scratch = new ScratchSpace(Path.GetTempPath());
        var options = new OfflineOptions(cluster.Restarted, scratch) { Others = cluster.Others, KeepsDigests = true };
        using var survivors = new Survivors(options, new Progress());
        var choice = new StateChoice(survivors.All);

        Assert.True(choice.Chosen.Seq < survivors.All[0].Seq);
        Assert.Null(choice.Refusal(acceptsLoss: false));
        Assert.Contains(SuccessionText.List(survivors.All, choice), line => line.Contains("not known to have"));
    }

    [Fact]
    public void The_report_says_how_far_the_archive_goes()
    {
        var rescued = new Rescued(Survivor("true"));
        var time = DateTimeOffset.UnixEpoch.AddTicks(rescued.Report.TimeNanos!.Value / 100);
        Assert.InRange(time, rescued.Entries["end"].ModificationTime.AddTicks(-1), DateTimeOffset.UtcNow);
        Assert.StartsWith(FormattableString.Invariant(
            $"The archive has the drive as of {time:yyyy-MM-dd HH:mm:ss.fff} UTC (batch {rescued.Report.Seq?.Value})."),
            rescued.Report.Verdict);
    }

    private static string ContentOf(int file) => new((char)('a' + file), 100 + (3000 * file));

    private static void AssertWhole(Rescued rescued)
    {
        Assert.Equal((false, false), (rescued.Report.IsDamaged, rescued.Report.IsIncomplete));
        Assert.All(Enumerable.Range(0, Count), file => Assert.Equal(ContentOf(file), rescued.Text($"{file}")));
    }

    private static IReadOnlyList<RecordPlace> Records(string directory)
    {
        using var files = ReplicaFiles.Open(directory);
        return new SavedLog(files, isCopy: false, []).Current;
    }

    /// <summary>In both files of the log, of which one counts.</summary>
    private static void Overwrite(string directory, long offset, byte[] bytes)
    {
        foreach (string path in Directory.GetFiles(directory, "votes.?"))
        {
            using var file = File.OpenHandle(path, FileMode.Open, FileAccess.Write);
            RandomAccess.Write(file, bytes, offset);
        }
    }

    private string Survivor(string script)
    {
        Shell.Run(_directory.Path, $"cp -r --sparse=always '{cluster.Survivor}' copy; cd copy; {script}");
        return _directory.File("copy");
    }

    /// <summary>Writes files to four replicas in this process, and keeps one's directory as a kill leaves it.</summary>
    public sealed class Cluster : IAsyncLifetime
    {
        private readonly TempDirectory _directory = new();

        public string Survivor => _directory.File("survivor");

        /// <summary>The survivor after it has voted for one more batch, left its view, and been restarted.</summary>
        public string Restarted => _directory.File("restarted");

        /// <summary>The three other replicas, before that batch.</summary>
        public string[] Others => [.. Enumerable.Range(0, 3).Select(id => _directory.File($"replica-{id}"))];

        /// <summary>A check of another replica while it ran, through the survivor's last batch.</summary>
        internal Report Running { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            await using var replicas = new ReplicaThreads(_directory.File("home"), checkpointPeriod: 8);
            // The stop saves an image. What follows is in the log alone.
            await WriteAsync(replicas, 0, Count - 3);
            await replicas.StopAsync();
            await WriteAsync(replicas, Count - 3, Count);
            replicas.CopySurvivor("end", Survivor);
            (SeqNum last, string other) = (Rescued.Check(Survivor).Seq!.Value, replicas.Home.Replica(new(0)));
            ClusterFixture.WaitFor(() => (Running = Rescued.Check(other)).Seq >= last);
            if (Running.Seq != last)
            {
                Running = Rescued.Check(other, last.Value);
            }
            await RunOnAloneAsync(replicas);
        }

        public ValueTask DisposeAsync()
        {
            _directory.Dispose();
            return default;
        }

        private static async Task WriteAsync(ReplicaThreads replicas, int first, int end)
        {
            replicas.Start(0, 1, 2, 3);
            await using ServiceClient client = await ServiceClient.ConnectAsync(replicas.Home.Path);
            using TestVolume files = ReplicaThreads.FilesOf(client);
            for (int i = first; i < end; i++)
            {
                FileHandle file = files.NewFile(FileHandle.Root, $"{i}");
                Assert.Equal(Errno.Ok, files.Write(file, 0, TestVolume.Bytes(ContentOf(i))).Status);
            }
            files.NewFile(FileHandle.Root, end == Count ? "end" : "middle");
        }

        /// <summary>The survivor and the primary are too few for a batch to prepare.</summary>
        private async Task RunOnAloneAsync(ReplicaThreads replicas)
        {
            string survivor = replicas.Home.Replica(new(3));
            await using (ServiceClient client = await ServiceClient.ConnectAsync(replicas.Home.Path))
            {
                using TestVolume files = ReplicaThreads.FilesOf(client);
                // Makes the client's keys known.
                files.Mkdir(FileHandle.Root, "decided");
                ClusterFixture.WaitFor(() => new Rescued(survivor).Entries.ContainsKey("decided/"));
                long view = Headers(survivor).Max(record => record.View.Value), primary = view % 4;
                await replicas.StopAsync(id => id != 3 && id != primary % 3);
                Shell.Run(replicas.Home.Path, $"cp -r --sparse=always replica-[012] '{_directory.Path}'");
                _ = client.InvokeDurableAsync(files.Encode(() => files.Mkdir(FileHandle.Root, "undecided")));
                ClusterFixture.WaitFor(() => new Rescued(survivor).Entries.ContainsKey("undecided/"));
                replicas.HandOver((int)primary);
                ClusterFixture.WaitFor(() => Headers(survivor).Any(record =>
                    record.Kind == VoteRecordKind.Left && record.View.Value > view));
            }
            await replicas.StopAsync();
            replicas.Start(3);
            await replicas.StopAsync();
            Directory.Move(survivor, Restarted);
        }

        private static List<(VoteRecordKind Kind, View View)> Headers(string directory)
        {
            using var files = ReplicaFiles.Open(directory);
            return [.. new SavedLog(files, isCopy: true, []).Current.Select(place =>
                VoteRecord.TryParse(place.Read(), out VoteRecord record) ? (record.Kind, record.View) : default)];
        }
    }
}
