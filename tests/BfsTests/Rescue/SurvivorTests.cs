using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.Hosting;
using BfsCore.Hosting.Recovery;
using BfsCore.Hosting.Replicas;
using BfsCore.Replication;
using BfsReplica.Offline;
using BfsReplica.Snfsd;
using BfsTests.Hosting.Files;
using BfsTests.Mounted;
using BfsTests.Snfsd;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Rescue;

/// <summary>Three replicas' disks are destroyed; the fourth's directory gives back every synced file.</summary>
public sealed class SurvivorTests(SurvivorTests.Cluster cluster) : IClassFixture<SurvivorTests.Cluster>, IDisposable
{
    private const int Count = 12;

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
    public void A_torn_record_at_the_end_takes_nothing()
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
        foreach (string path in System.IO.Directory.GetFiles(directory, "votes.?"))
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
        private readonly List<(RunningReplica Replica, Task Running)> _replicas = [];
        private readonly Control[] _controls = new Control[4];

        public string Survivor => _directory.File("survivor");

        /// <summary>The survivor after it has voted for one more batch, left its view, and been restarted.</summary>
        public string Restarted => _directory.File("restarted");

        /// <summary>A check of another replica while it ran, through the survivor's last batch.</summary>
        internal BfsReplica.Commands.Report Running { get; private set; } = null!;

        public async ValueTask InitializeAsync()
        {
            using var ports = new PortRange();
            var home = new ClusterDirectory(_directory.File("home"));
            ClusterConfig config = ClusterFounder.Create(home,
                new ClusterPlan { BasePort = ports.First, Clients = 1, ServiceStateBytes = 4 << 20 });
            ClusterFile.Write(home.ClusterFile, config with { CheckpointPeriod = 8, LogSize = 128 });
            try
            {
                // The stop saves an image. What follows is in the log alone.
                await WriteAsync(home, 0, Count - 3);
                await StopAsync();
                await WriteAsync(home, Count - 3, Count);
                // A sync needs only three replicas, so the survivor may still be behind.
                ClusterFixture.WaitFor(() => new Rescued(home.Replica(new(3))).Entries.ContainsKey("end"));
                Shell.Run(home.Path, $"cp -r --sparse=always replica-3 '{Survivor}'");
                SeqNum last = Rescued.Check(Survivor).Seq!.Value;
                ClusterFixture.WaitFor(() => (Running = Rescued.Check(home.Replica(new(0)))).Seq >= last);
                Running = Running.Seq == last ? Running : Rescued.Check(home.Replica(new(0)), last.Value);
                await RunOnAloneAsync(home);
            }
            finally
            {
                await StopAsync();
            }
            System.IO.Directory.Delete(home.Path, recursive: true);
        }

        public ValueTask DisposeAsync()
        {
            _directory.Dispose();
            return default;
        }

        private void Start(ClusterDirectory home, int id)
        {
            var replica = new RunningReplica(home, new(id), new ServiceDefinition(null, c => new FileService(c)),
                NullLogger.Instance, _controls[id] = new Control(), new ReplicaStart { HoldsKey = true });
            _replicas.Add((replica, Task.Factory.StartNew(replica.Run, CancellationToken.None,
                TaskCreationOptions.LongRunning, TaskScheduler.Default)));
        }

        private async Task WriteAsync(ClusterDirectory home, int first, int end)
        {
            for (int id = 0; id < 4; id++)
            {
                Start(home, id);
            }
            await using ServiceClient client = await ServiceClient.ConnectAsync(home.Path);
            using var files = new TestVolume(1 << 20);
            files.Instead = operation =>
            {
                byte[] result = client.InvokeDurableAsync(operation).WaitAsync(TimeSpan.FromMinutes(2)).Result;
                return new Reply((Errno)BitConverter.ToInt32(result), result[sizeof(int)..]);
            };
            for (int i = first; i < end; i++)
            {
                FileHandle file = files.NewFile(FileHandle.Root, $"{i}");
                Assert.Equal(Errno.Ok, files.Write(file, 0, TestVolume.Bytes(ContentOf(i))).Status);
            }
            files.NewFile(FileHandle.Root, end == Count ? "end" : "middle");
        }

        /// <summary>The survivor and the primary are too few for a batch to prepare.</summary>
        private async Task RunOnAloneAsync(ClusterDirectory home)
        {
            string survivor = home.Replica(new(3));
            await using (ServiceClient client = await ServiceClient.ConnectAsync(home.Path))
            {
                using var files = new TestVolume(1 << 20);
                // Makes the client's keys known.
                await client.InvokeDurableAsync(files.Encode(() => files.Mkdir(FileHandle.Root, "decided")))
                    .WaitAsync(TimeSpan.FromMinutes(2));
                ClusterFixture.WaitFor(() => new Rescued(survivor).Entries.ContainsKey("decided/"));
                long view = Headers(survivor).Max(record => record.View.Value), primary = view % 4;
                await StopAsync(id => id != 3 && id != primary % 3);
                _ = client.InvokeDurableAsync(files.Encode(() => files.Mkdir(FileHandle.Root, "undecided")));
                ClusterFixture.WaitFor(() => new Rescued(survivor).Entries.ContainsKey("undecided/"));
                _controls[primary].HandOverAndStop();
                ClusterFixture.WaitFor(() => Headers(survivor).Any(record =>
                    record.Kind == VoteRecordKind.Left && record.View.Value > view));
            }
            await StopAsync();
            Start(home, 3);
            await StopAsync();
            System.IO.Directory.Move(survivor, Restarted);
        }

        private static List<(VoteRecordKind Kind, View View)> Headers(string directory)
        {
            using var files = ReplicaFiles.Open(directory);
            return [.. new SavedLog(files, isCopy: true, []).Current.Select(place =>
                VoteRecord.TryParse(place.Read(), out VoteRecord record) ? (record.Kind, record.View) : default)];
        }

        private async Task StopAsync(Predicate<int>? isStopped = null)
        {
            var stopped = _replicas.Where((_, id) => isStopped?.Invoke(id) != false).ToList();
            stopped.ForEach(running => running.Replica.Stop());
            await Task.WhenAll(stopped.Select(running => running.Running));
            stopped.ForEach(running => running.Replica.Dispose());
            _replicas.RemoveAll(stopped.Contains);
        }
    }

    /// <summary>In place of a replica's recovery monitor.</summary>
    private sealed class Control : IControlChannel
    {
        public Action HandOverAndStop { get; private set; } = null!;

        public void Attach(EventLoop loop, Action<ControlLine> onLine) =>
            HandOverAndStop = () => loop.Post(() => onLine(new ControlLine { Kind = ControlLine.Save }));

        public void Send(ControlLine line) { }
    }
}
