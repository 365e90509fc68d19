using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>Large files on a coded drive, as its users and operators see them (docs/internals/chunks.md).</summary>
[Trait("Category", "Mounted")]
[Collection("Restarting")]
public sealed class ChunkTests(ChunkTests.Shared shared) : IClassFixture<ChunkTests.Shared>
{
    private const int DataBytes = 32 << 20;

    /// <summary>Files with whole chunks, a short last one, one that pages hide in part, and a truncated one.</summary>
    private const string MakeFiles = """
        for bytes in 9437184 1148577 700000; do head -c $bytes /dev/urandom > $LOCAL/$bytes; done
        cp $LOCAL/9437184 $LOCAL/changed; cp $LOCAL/* .; sync *
        for file in changed $LOCAL/changed; do
          seq 9000 | dd of=$file bs=64K seek=1040001 oflag=seek_bytes conv=notrunc status=none
          truncate -s 3000001 $file; truncate -s 3500000 $file
        done
        sync *
        """;

    private const string CompareFiles = "diff -r $LOCAL .";

    private ClusterFixture Cluster => shared.Cluster;

    [Fact]
    public void Coded_files_take_twice_their_size_until_the_last_copy_and_snapshot_is_gone() => UseSpace(copies: 2);

    [Fact]
    [Trait("Category", "Long")]
    public void Copied_files_take_four_times_their_size_until_the_last_copy_and_snapshot_is_gone()
    {
        Bfs("cluster", "set", "data", "copies");
        try
        {
            UseSpace(copies: 4);
        }
        finally
        {
            Bfs("cluster", "set", "data", "coded");
        }
    }

    [Fact]
    public void Files_outlive_a_destroyed_replica_and_then_any_other()
    {
        BeginWith(MakeFiles);
        int primary = Cluster.Status().GetProperty("primary").GetInt32(), other = (primary + 1) % 4;

        Destroy(primary);
        OnFreshMount(CompareFiles);
        Bfs("replica", "replace", $"{primary}", "--host", "localhost");
        Cluster.StartReplicas(primary);
        Cluster.AwaitCaughtUp();

        // The others' fragments would do, so the successor shows its own only if a second replica lies.
        Destroy(other);
        Bfs("fault", "lie", $"{(other + 1) % 4}", "fragments");
        OnFreshMount(CompareFiles);
        Bfs("fault", "heal", $"{(other + 1) % 4}");
        Cluster.StartReplicas(other);
        Cluster.AwaitCaughtUp();
    }

    [Fact]
    public void A_replica_that_falsifies_fragments_spoils_no_read_and_is_named()
    {
        BeginWith(MakeFiles);
        long before = FalseResultsOf(3);

        Bfs("fault", "lie", "3", "fragments");
        try
        {
            OnFreshMount(CompareFiles);
            ClusterFixture.WaitFor(() => FalseResultsOf(3) > before);
        }
        finally
        {
            Bfs("fault", "heal", "3");
        }
    }

    /// <summary>Another program has the replicas' TCP ports, and never answers.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Chunks_are_written_and_read_without_TCP()
    {
        Cluster.UnmountAllAndWait();
        Bfs("cluster", "stop");
        TcpListener[] others = [.. Cluster.Config.Replicas.Select(r => new TcpListener(IPAddress.Loopback, r.Port))];
        try
        {
            Array.ForEach(others, other => other.Start());
            Bfs("cluster", "start");
            BeginWith(MakeFiles);
            OnFreshMount(CompareFiles);

            // Plain datagrams are lost on a busy machine, and the data of a failed upload goes to pages.
            Assert.InRange(ChunkBytes(), 2 << 20, long.MaxValue);
            Assert.All(others, other => Assert.True(other.Pending()));
        }
        finally
        {
            Array.ForEach(others, other => other.Dispose());
        }
    }

    private void UseSpace(int copies)
    {
        BeginWith($"head -c {DataBytes} /dev/urandom > $LOCAL/data");
        long empty = DiskBytes(), most = (copies * DataBytes) + (DataBytes / 10);

        Work("dd if=$LOCAL/data of=data bs=1M conv=fsync status=none");
        Cluster.AwaitCaughtUp();
        long chunks = ChunkBytes();
        Assert.InRange(chunks, copies * DataBytes, most);
        Assert.InRange(DiskBytes() - empty, 0, most);

        Work("cp data copy; sync copy");
        Bfs("snapshot", "create", "kept");
        Work("rm data copy");
        Bfs("snapshot", "restore", "kept", Path.Combine(shared.Drive, "data"));
        Work("cp .snapshots/kept/copy copy; sync copy");
        Assert.InRange(ChunkBytes(), 0, chunks + (1 << 20));
        Assert.InRange(DiskBytes() - empty, 0, most);

        Bfs(["snapshot", "delete", .. JsonElement.Parse(Bfs("snapshot", "list", "--json")).GetProperty("snapshots")
            .EnumerateArray().Select(snapshot => snapshot.GetProperty("name").GetString()!)]);
        Work("cmp data $LOCAL/data; rm data");
        OnFreshMount("cmp copy $LOCAL/data; rm copy");
        AwaitNoChunks();
        Assert.InRange(DiskBytes(), 0, empty + (DataBytes / 10));
    }

    /// <summary>Empties the drive, runs a script on a fresh mount, and waits for all fragments.</summary>
    private void BeginWith(string script)
    {
        OnFreshMount("rm -rf * $LOCAL; mkdir $LOCAL");
        AwaitNoChunks();
        Work(script);
        Cluster.AwaitCaughtUp();
    }

    private void OnFreshMount(string script)
    {
        Cluster.UnmountAllAndWait();
        Cluster.Mount();
        Work(script);
    }

    private void Work(string script) => Cluster.Work(shared.Drive, $"LOCAL={Cluster.PathOf("local")}\n{script}");

    private string Bfs(params string[] arguments) => Cluster.Bfs(arguments).Succeeded().Output;

    private void Destroy(int replica)
    {
        Cluster.Stop(replica);
        Directory.Delete(Cluster.Files.Replica(new ReplicaId(replica)), recursive: true);
    }

    /// <summary>The indexes stay, and are smaller than any fragment.</summary>
    private void AwaitNoChunks() => ClusterFixture.WaitFor(() => ChunkBytes() < 200_000);

    private long ChunkBytes() => Enumerable.Range(0, 4).Sum(Cluster.ChunkBytesOf);

    private long DiskBytes() => long.Parse(Cluster.Work(Cluster.Home, "du -scB1 replica-? | tail -1 | cut -f1"),
        CultureInfo.InvariantCulture);

    private long FalseResultsOf(int replica) => Cluster.Status().GetProperty("misbehavior").EnumerateArray()
        .Where(charge => charge.GetProperty("replica").GetInt32() == replica
            && charge.GetProperty("kind").ValueEquals("bad_result"))
        .Sum(charge => charge.GetProperty("count").GetInt64());

    /// <summary>The cluster of this class's tests. It starts at its first use.</summary>
    public sealed class Shared : IDisposable
    {
        private readonly ClusterFixture _cluster = new() { TakesFaults = true };
        private readonly Lazy<ClusterFixture> _started;

        public Shared() =>
            _started = new(() => _cluster.Start("--size", "256M", "--tolerate", "byzantine", "--data", "coded"));

        internal ClusterFixture Cluster => _started.Value;

        internal string Drive => _cluster.PathOf("drive");

        public void Dispose() => _cluster.Dispose();
    }
}
