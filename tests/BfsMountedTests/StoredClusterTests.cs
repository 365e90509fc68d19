using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>
/// What people have stored opens whole in every later version. The archives in Stored are cluster directories that
/// earlier builds made, without programs and text logs; they are never made again. tests/Stored/make.sh makes those of
/// releases.
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
public sealed class StoredClusterTests : IDisposable
{
    /// <summary>Where a vote log's header has the boot id of the system that wrote it.</summary>
    private const int BootIdAt = 16;

    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData("format2-clean.tar.gz")]
    [InlineData("format2-killed.tar.gz")]
    [Trait("Category", "Long")]
    public void A_drive_that_the_first_build_of_its_format_made_opens_whole(string stored)
    {
        Unpack(stored);
        _cluster.Bfs("cluster", "start").Succeeded();
        string drive = _cluster.Mount();
        AssertWhole(drive);
        _cluster.Work(drive, "echo new > new; echo more >> folder/file; rm folder/50");

        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Bfs("cluster", "stop").Succeeded();
        _cluster.Bfs("cluster", "start").Succeeded();
        _cluster.Bfs("mount", drive).Succeeded();
        Assert.Equal("new\nwhat people stored\nmore\n40\n",
            _cluster.Work(drive, "cat new hard; ls folder | wc -l"));
    }

    /// <param name="rebooted">The machine has booted since, so the logs may have lost their ends.</param>
    [Theory]
    [InlineData("b27a0fb-clean.tar.xz", true)]
    [InlineData("b27a0fb-killed.tar.xz", false)]
    [InlineData("b27a0fb-killed.tar.xz", true)]
    [InlineData("8c01875-clean.tar.xz", true)]
    [InlineData("8c01875-killed.tar.xz", false)]
    [InlineData("8c01875-killed.tar.xz", true)]
    public void A_drive_that_a_release_made_opens_whole(string stored, bool rebooted)
    {
        string drive = Open(stored, rebooted);
        AssertWhole(drive);
        _cluster.Work(drive, "echo new > new; sync new");
    }

    [Theory]
    [InlineData("b27a0fb-killed.tar.xz")]
    [InlineData("8c01875-killed.tar.xz")]
    [Trait("Category", "Long")]
    public void A_drive_that_a_release_made_grows(string stored)
    {
        string drive = Open(stored, rebooted: true);
        if (!ClusterFile.Read(_cluster.Files.ClusterFile).HasAdministrators)
        {
            Assert.Contains("bfs cluster administrator", _cluster.Bfs("cluster", "resize", "2T").Error);
            string line = _cluster.Bfs("cluster", "administrator").Succeeded().Output.TrimEnd().Split('\n')[^1];
            _cluster.Bfs("cluster", "stop", "--force").Succeeded();
            _cluster.Work(_cluster.Home, $"sed -i '1a {line}' cluster.json");
            _cluster.Bfs("cluster", "start").Succeeded();
        }
        _cluster.Bfs("cluster", "resize", "2T").Succeeded();
        _cluster.Work(drive, "head -c 70M <(yes) > large; sync large");
        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Bfs("cluster", "stop").Succeeded();
        _cluster.Bfs("cluster", "start").Succeeded();
        _cluster.Bfs("mount", drive).Succeeded();
        AssertWhole(drive);
        _cluster.Work(drive, "cmp large <(head -c 70M <(yes))");
        Assert.InRange(_cluster.Status().GetProperty("usage").GetProperty("sizeBytes").GetInt64(), 1800L << 30,
            2048L << 30);
    }

    /// <summary>
    /// The release replayed its log with the founding members, so that the added client's root was not squashed, and
    /// all replicas diverged.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_cluster_that_log_replay_had_stopped_starts(bool rebooted)
    {
        string drive = Open("8c01875-diverged.tar.xz", rebooted, "--client", "1026");
        AssertWhole(drive);
        Assert.Equal("150 65534\n", _cluster.Work(drive, "stat -c %u shared/* | uniq -c | xargs"));
        _cluster.PassCheckpoint(drive);
    }

    /// <summary>
    /// Stopping such a cluster, the release discarded the batches that follow the image. The operator accepts that.
    /// </summary>
    [Fact]
    public void A_cluster_whose_logs_begin_above_its_images_goes_on_from_the_images()
    {
        Unpack("8c01875-stranded.tar.xz");
        _cluster.Work(_cluster.Home, "rm replica-?/votes.?");
        _cluster.Bfs("cluster", "start", "--vote").Succeeded();
        string drive = _cluster.Mount("drive", "--client", "1026");
        AssertWhole(drive);
        _cluster.Work(drive, "echo new > new; sync new");
    }

    /// <summary>The release confirmed a revocation before it was durable, and then accepted no other change.</summary>
    [Fact]
    public void A_revocation_that_a_power_failure_undid_is_ordered_again()
    {
        string drive = Open("8c01875-unrevoked.tar.xz", rebooted: true, "--client", "1026");
        AssertWhole(drive);
        _cluster.Bfs("client", "revoke", "1027").Succeeded();
        Assert.Equal([1025, 1027],
            ClusterFile.Read(_cluster.Files.ClusterFile).Changes.Select(change => change.Principal));
    }

    /// <summary>
    /// The last build before large files were freed lazily, and names were made on a full drive, was killed after it
    /// had refused and removed such: its log is executed as it did that.
    /// </summary>
    [Fact]
    public void What_an_earlier_build_logged_is_executed_as_that_did()
    {
        Unpack("rules1-killed.tar.gz");
        _cluster.Bfs("cluster", "start").Succeeded();
        string drive = _cluster.Mount();
        Assert.Equal("after\nfolder\nheld\nnumbers\ntail\nwider\nafter\nheld\n300\n", _cluster.Work(drive, """
            ls
            cat after held/file
            stat -c %s folder/50
            cmp numbers <(head -c 1000000 /dev/zero | tr '\0' n)
            cmp tail <(head -c 1M /dev/zero | tr '\0' t)
            cmp wider <(head -c 700000 /dev/zero | tr '\0' w)
            for i in {1..40}; do [ "$(cat folder/$i)" = $i ]; done
            rm tail wider
            """));
        _cluster.PassCheckpoint(drive);
    }

    private void AssertWhole(string drive)
    {
        Assert.Equal("""
            drwxrwxr-x 2 folder
            -rw-rw-r-- 1 numbers
            -rw-r--r-- 1 sparse
            -rw-r--r-- 1 Übung 漢字.txt
            drwxr-xr-x 2 empty
            -rw-r--r-- 2 hard
            lrwxrwxrwx 1 link

            """, _cluster.Work(drive, """
            for name in folder numbers sparse 'Übung 漢字.txt' empty hard link; do stat -c '%A %h %n' "$name"; done
            """));
        Assert.Equal("what people stored\ngrößer 漢字\n1048576\n41\n", _cluster.Work(drive, """
            cat link 'Übung 漢字.txt'
            cmp numbers <(seq 20000)
            cmp sparse <(head -c 1M /dev/zero)
            [ folder/file -ef hard ]
            stat -c %s sparse
            ls folder | wc -l
            for i in {1..9} {20..50}; do [ "$(cat folder/$i)" = $i ]; done
            """));
    }

    private string Open(string stored, bool rebooted, params string[] mountOptions)
    {
        Unpack(stored);
        Guid boot = rebooted ? Guid.NewGuid() : Guid.Parse(File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim());
        foreach (string log in Directory.GetFiles(_cluster.Home, "votes.*", SearchOption.AllDirectories))
        {
            using FileStream file = File.Open(log, FileMode.Open, FileAccess.Write);
            file.Position = BootIdAt;
            file.Write(boot.ToByteArray());
        }
        _cluster.Bfs("cluster", "start").Succeeded();
        return _cluster.Mount("drive", mountOptions);
    }

    /// <summary>Its ports may be in use here, so that it gets others.</summary>
    private void Unpack(string stored)
    {
        Directory.CreateDirectory(_cluster.Home);
        string archive = Path.Combine(Repository.Root, "tests/Stored", stored);
        _cluster.Work(_cluster.Home, $"tar -xf '{archive}'");
        ClusterConfig config = ClusterFile.Read(_cluster.Files.ClusterFile);
        ClusterFile.Write(_cluster.Files.ClusterFile, config with
        {
            Replicas = [.. config.Replicas.Select((r, i) => r with { Port = _cluster.Port + i })],
            WatchdogSeconds = 0,
        });
    }
}
