using System.Runtime.InteropServices;
using BfsClient.Commands;
using BfsClient.Commands.Members;
using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Storage.Image;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsReplica.FileService.Storage;
using BfsReplica.Offline;
using BfsReplica.Succession;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>A survivor that has grown and taken snapshots, in its image and in its log. A sibling is last.</summary>
public sealed class SignedChangeTests(SignedChangeTests.Cluster cluster)
    : IClassFixture<SignedChangeTests.Cluster>, IDisposable
{
    /// <summary>More than the founding size holds.</summary>
    private const int Parts = 75, PartBytes = 60 << 10;

    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("true", false)]
    [InlineData("rm state.cluster.json", false)]
    [InlineData("rm state.digests", false)]
    [InlineData("rm state.meta", true)]
    [InlineData("rm state.meta state.cluster.json", true)]
    public void Resizes_and_snapshots_are_replayed_without_any_key(string script, bool isDamaged)
    {
        string survivor = Survivor(script);
        Report check = Rescued.Check(survivor);
        Assert.Equal((isDamaged, false, 0), (check.IsDamaged, check.IsIncomplete, check.InconsistencyCount));
        Assert.Equal(cluster.Digest, check.Digest);

        var rescued = new Rescued(survivor);
        Assert.Equal(["old", "new"], rescued.Report.Snapshots.Select(snapshot => snapshot.Name));
        AssertLive(rescued);
        Assert.Equal("old", new Rescued(survivor, snapshot: "old").Text("small"));
    }

    /// <summary>A faulty primary can order any change, and correct replicas then skip it.</summary>
    [Fact]
    public void Without_keys_a_change_that_is_only_in_a_batch_is_skipped_and_reported()
    {
        string survivor = Survivor("rm state.cluster.json votes.?");
        using (var files = ReplicaFiles.Open(cluster.Survivor))
        using (var log = VoteLogFile.Open(survivor))
        {
            foreach (byte[] record in new SavedLog(files, isCopy: false, []).Current.Select(place => place.Read())
                .Where(record => record[0] != (byte)VoteRecordKind.Member))
            {
                record.CopyTo(log.Reserve(record.Length));
                log.Append();
            }
        }
        var rescued = new Rescued(survivor);
        AssertLive(rescued);
        Assert.Equal(["old", "deleted", "new"], rescued.Report.Snapshots.Select(snapshot => snapshot.Name));
        Assert.Contains(rescued.Report.Findings,
            finding => finding.Severity == Severity.Incomplete && finding.Text.Contains("signatures"));
    }

    [Fact]
    public void A_log_that_fails_on_the_snapshots_tables_still_yields_the_live_files()
    {
        string survivor = Survivor("true");
        // Every page's copies form a cycle.
        var versions = new PageVersion[Volume.BlockBytes / 32];
        versions.AsSpan().Fill(new PageVersion { CopyBirth = 1, Copies = 1, Newer = 1 });
        Overwrite(survivor, MemoryMarshal.AsBytes(versions.AsSpan()),
            volume => volume.OffsetOf(volume.SystemMap(Reach.Wide).Find(volume.Super.Snapshots.Versions.Map, 0)));

        var rescued = new Rescued(survivor);
        AssertLive(rescued);
        Assert.Contains(rescued.Report.Findings, finding => finding.Text.Contains("executed without snapshots"));
    }

    [Fact]
    public void Without_the_record_of_the_size_files_beyond_the_founding_size_are_found()
    {
        string survivor = Survivor("rm votes.?; dd if=/dev/zero of=state.image bs=4096 count=1 conv=notrunc");
        var rescued = new Rescued(survivor);
        Assert.Equal((Large(), null), (rescued.Text("large"), rescued.Report.TimeNanos));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_new_cluster_keeps_no_client_that_a_later_signed_change_revokes(bool isSigned)
    {
        string survivor = Survivor(isSigned ? $"cp -r '{cluster.LaterMembers}' .." : $"""
            cp -r '{cluster.LaterMembers}' ..; last=../members/$(ls ../members | grep ^0 | tail -1)
            printf forged | dd of=$last bs=1 seek=$(($(stat -c %s $last) - 10)) conv=notrunc
            """);
        Shell.Run(survivor, "cp state.cluster.json ../cluster.json");
        using var scratch = new ScratchSpace(Path.GetTempPath());
        using var survivors = new Survivors(new OfflineOptions(survivor, scratch), new Progress());

        ClientInfo[] kept = KeptClients.Of(new StateChoice(survivors.All), survivors.All, notes: [])!;
        Assert.Equal(!isSigned, kept.Any(client => client.Name == "spare"));
        Assert.NotEmpty(kept);
    }

    private static string Large() =>
        string.Concat(Enumerable.Range(0, Parts).Select(part => new string((char)('!' + part), PartBytes)));

    private static void AssertLive(Rescued rescued)
    {
        Assert.Equal(["", "end", "large", "small"], rescued.Entries.Keys);
        Assert.Equal(("new", Large()), (rescued.Text("small"), rescued.Text("large")));
    }

    /// <param name="offsetIn">Finds the place in the image's volume.</param>
    private static void Overwrite(string survivor, ReadOnlySpan<byte> bytes, Func<Volume, long> offsetIn)
    {
        using var scratch = new ScratchSpace(Path.GetTempPath());
        var options = new OfflineOptions(survivor, scratch) { Through = Rescued.Check(survivor).Saved };
        long offset;
        using (var replica = new OpenedReplica(options, new Progress()))
        using (var drive = new OfflineDrive(replica, options, new Progress()))
        {
            offset = drive.RegionStart + offsetIn(drive.NewView().Volume);
        }
        using var image = File.OpenHandle(Path.Combine(survivor, "state.image"), FileMode.Open, FileAccess.Write);
        RandomAccess.Write(image, bytes, offset);
    }

    private string Survivor(string script)
    {
        Shell.Run(_directory.Path, $"cp -r --sparse=always '{cluster.Survivor}' copy; cd copy; {script}");
        return _directory.File("copy");
    }

    public sealed class Cluster : IAsyncLifetime
    {
        private const int CheckpointPeriod = 128;

        private readonly TempDirectory _directory = new();

        public string Survivor => _directory.File("survivor");

        /// <summary>The cluster's members/ after a revocation that the survivor has not seen.</summary>
        public string LaterMembers => _directory.File("members");

        /// <summary>Of another replica, with all of its cluster's files, at the survivor's last batch.</summary>
        internal Digest Digest { get; private set; }

        public async ValueTask InitializeAsync()
        {
            await using var replicas = new ReplicaThreads(_directory.File("home"), CheckpointPeriod);
            replicas.Start(0, 1, 2, 3);
            await using ServiceClient client = await ServiceClient.ConnectAsync(replicas.Home.Path);
            using TestVolume files = ReplicaThreads.FilesOf(client);
            FileHandle small = WriteImage(replicas, files);

            // This does not reach another checkpoint, so it is in the log alone.
            Bfs(replicas, "client add --name spare");
            Bfs(replicas, "cluster resize 70G");
            Bfs(replicas, "snapshot delete deleted");
            Assert.Equal(Errno.Ok, files.CreateSnapshot("new").Status);
            files.Write(small, 0, "new"u8.ToArray());
            await using (ServiceClient sibling = await ConnectSiblingAsync(replicas.Home))
            {
                using TestVolume siblings = ReplicaThreads.FilesOf(sibling);
                siblings.NewFile(FileHandle.Root, "end");
            }

            replicas.CopySurvivor("end", Survivor);
            (long last, string other) = (Rescued.Check(Survivor).Seq!.Value.Value, replicas.Home.Replica(new(0)));
            ClusterFixture.WaitFor(() => Rescued.Check(other).Seq?.Value >= last);
            Digest = Rescued.Check(other, last).Digest;
            Bfs(replicas, "client revoke spare");
            await replicas.StopAsync();
            Shell.Run(replicas.Home.Path, $"cp -r members '{LaterMembers}'");
        }

        public ValueTask DisposeAsync()
        {
            _directory.Dispose();
            return default;
        }

        /// <summary>Its requests execute only after its registration.</summary>
        private static async Task<ServiceClient> ConnectSiblingAsync(ClusterDirectory home)
        {
            File.Delete(home.ClientKey(new ClientId(Limits.FirstClientId + 1)));
            new FurtherPlace(home).Add(inUse: 1);
            return await ServiceClient.ConnectAsync(home.Path);
        }

        /// <summary>Each resize, here and in the log, adds a level to the partition tree.</summary>
        private static FileHandle WriteImage(ReplicaThreads replicas, TestVolume files)
        {
            FileHandle small = files.NewFile(FileHandle.Root, "small"), large = files.NewFile(FileHandle.Root, "large");
            files.Write(small, 0, "old"u8.ToArray());
            Bfs(replicas, "cluster resize 2G");
            Assert.Equal(Errno.Ok, files.CreateSnapshot("old").Status);
            Assert.Equal(Errno.Ok, files.CreateSnapshot("deleted").Status);
            foreach ((int part, byte[] bytes) in TestVolume.Bytes(Large()).Chunk(PartBytes).Index())
            {
                Assert.Equal(Errno.Ok, files.Write(large, (ulong)(part * PartBytes), bytes).Status);
            }
            for (int batch = Parts; batch < CheckpointPeriod; batch++)
            {
                files.Write(small, 0, "mid"u8.ToArray());
            }
            // An idle replica saves.
            ClusterFixture.WaitFor(() =>
                StateMeta.Decode(ReplicaFiles.ReadMeta(replicas.Home.Replica(new(3))))?.Checkpoint.Value > 0);
            return small;
        }

        private static void Bfs(ReplicaThreads replicas, string command)
        {
            using var error = new StringWriter();
            int status = CommandTree.Run([.. command.Split(' '), "--cluster", replicas.Home.Path], TextWriter.Null,
                error);
            Assert.True(status == 0, error.ToString());
        }
    }
}
