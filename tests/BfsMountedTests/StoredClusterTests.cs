using System.Text.Json;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>
/// What people have stored opens whole in every later version. The archives in Stored are cluster directories that
/// earlier builds made, without programs and text logs; they are never made again. tests/Stored/make.sh makes those of
/// releases.
/// </summary>
[Collection("Restarting")]
public sealed class StoredClusterTests : ClusterTest
{
    private static Guid ThisBoot => Guid.Parse(File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim());

    [Theory]
    [InlineData("format2-clean.tar.gz")]
    [InlineData("format2-killed.tar.gz")]
    [Trait("Category", "Long")]
    public void A_drive_that_the_first_build_of_its_format_made_opens_whole(string stored)
    {
        Unpack(stored);
        Bfs("cluster", "start");
        string drive = Cluster.Mount();
        AssertWhole(drive);
        Cluster.Work(drive, "echo new > new; echo more >> folder/file; rm folder/50");

        RestartEverything(drive);
        Assert.Equal("new\nwhat people stored\nmore\n40\n",
            Cluster.Work(drive, "cat new hard; ls folder | wc -l"));
    }

    [Theory]
    [InlineData("b27a0fb-killed.tar.xz", false)]
    [InlineData("8c01875-killed.tar.xz", false)]
    [InlineData("e3d3de78-killed.tar.xz", true)]
    public void A_drive_that_a_release_made_opens_whole(string stored, bool rebooted) => OpenWhole(stored, rebooted);

    /// <summary>Replica 0 is gone for good, and no client is needed to raise the version.</summary>
    [Theory]
    [InlineData("b27a0fb-killed.tar.xz")]
    [InlineData("8c01875-clean.tar.xz")]
    [InlineData("e3d3de78-killed.tar.xz")]
    [InlineData("1fe59353-crashes.tar.xz")]
    [Trait("Category", "Long")]
    public void A_release_is_upgraded_with_one_machine_lost(string stored)
    {
        Unpack(stored);
        int[] left = [.. Enumerable.Range(1, Cluster.Config.N - 1)];
        SetBoot(left, ThisBoot);
        Directory.Delete(Cluster.Files.Replica(new ReplicaId(0)), recursive: true);

        Cluster.StartReplicas(left);

        ClusterFixture.WaitFor(() =>
            Cluster.Status().GetProperty("version").ToString() == $"{ProtocolVersion.Generation}");
        string drive = Cluster.Mount();
        AssertWhole(drive);
        Cluster.Work(drive, "echo new > new; sync new");
    }

    /// <summary>Each feature is in the image and in the log, and a restore of "many" is under way.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void A_drive_with_every_feature_of_a_release_opens_whole()
    {
        string drive = OpenWhole("1fe59353-features.tar.xz", rebooted: true);
        AssertSharedWorkIsWhole(drive);
        ClusterFixture.WaitFor(() => JsonElement.Parse(Bfs("snapshot", "list", "--json")).GetProperty("restore")
            .GetProperty("state").GetString() is not ("waiting" or "running" or "paused"));
        Assert.Equal("1500\nan early secret\nbefore\nafter\nafter\n9\n", Cluster.Work(drive, """
            ls many | wc -l
            cat private/early .snapshots/{early,late}/limited/changed limited/changed
            cmp private/late <(seq 2000)
            for file in copied coded .snapshots/early/copied; do
              cmp $file <(head -c 3M <(yes ${file##*/} 2>/dev/null))
            done
            cmp cloned <(head -c 2000000 copied; printf patched; tail -c +2000008 copied)
            [ ! -e .snapshots/late/many ]
            for i in {4..20}; do touch limited/$i 2>/dev/null || true; done
            ls limited | wc -l
            """));
        Assert.Contains("5 MiB", Bfs("quota", "list", drive));
        Assert.Equal(2,
            Bfs("client", "list").Split('\n').Count(line => line.Contains("guest-", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("1fe59353-crashes.tar.xz", true)]
    [InlineData("1fe59353-pk.tar.xz", false)]
    [InlineData("1fe59353-norep.tar.xz", false)]
    [Trait("Category", "Long")]
    public void A_cluster_of_another_kind_that_a_release_made_opens_whole(string stored, bool rebooted) =>
        AssertSharedWorkIsWhole(OpenWhole(stored, rebooted));

    [Theory]
    [InlineData("b27a0fb-clean.tar.xz")]
    [InlineData("8c01875-clean.tar.xz")]
    [InlineData("e3d3de78-clean.tar.xz")]
    [Trait("Category", "Long")]
    public void A_drive_that_a_release_stopped_cleanly_opens_whole(string stored) => OpenWhole(stored, rebooted: true);

    [Theory]
    [InlineData("b27a0fb-killed.tar.xz")]
    [InlineData("8c01875-killed.tar.xz")]
    [Trait("Category", "Long")]
    public void A_drive_that_a_release_made_opens_after_a_reboot_and_grows(string stored)
    {
        string drive = OpenWhole(stored, rebooted: true);
        if (!Cluster.Config.HasAdministrators)
        {
            Assert.Contains("bfs cluster administrator", Cluster.Bfs("cluster", "resize", "2T").Error);
            string line = Bfs("cluster", "administrator").TrimEnd().Split('\n')[^1];
            Bfs("cluster", "stop", "--force");
            Cluster.Work(Cluster.Home, $"sed -i '1a {line}' cluster.json");
            Bfs("cluster", "start");
        }
        Bfs("cluster", "resize", "2T");
        Cluster.Work(drive, "head -c 70M <(yes) > large; sync large");
        RestartEverything(drive);
        AssertWhole(drive);
        Cluster.Work(drive, "cmp large <(head -c 70M <(yes))");
        Assert.InRange(Cluster.Status().GetProperty("usage").GetProperty("sizeBytes").GetInt64(), 1800L << 30,
            2048L << 30);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_drive_whose_bulk_data_a_release_kept_outside_of_the_log_opens_whole()
    {
        string drive = OpenWhole("e3d3de78-bulk.tar.xz", rebooted: false);
        RestartEverything(drive);
        Cluster.Work(drive, "cmp second <(head -c 1M <(yes second)); cmp large <(head -c 12M <(yes 'a large file'))");
        Assert.Empty(Directory.GetFiles(Cluster.Home, "state.regions", SearchOption.AllDirectories));
        Bfs("cluster", "stop", "--force");
        Assert.False(Rescued.Check(Cluster.Files.Replica(new(1))).IsDamaged);
    }

    /// <summary>
    /// The release replayed its log with the founding members, so that the added client's root was not squashed, and
    /// all replicas diverged.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Category", "Long")]
    public void A_cluster_that_log_replay_had_stopped_starts(bool rebooted)
    {
        string drive = Open("8c01875-diverged.tar.xz", rebooted, "--client", "1026");
        AssertWhole(drive);
        Assert.Equal("150 65534\n", Cluster.Work(drive, "stat -c %u shared/* | uniq -c | xargs"));
        Cluster.PassCheckpoint(drive);
    }

    /// <summary>
    /// Stopping such a cluster, the release discarded the batches that follow the image. The operator accepts that.
    /// </summary>
    [Fact]
    public void A_cluster_whose_logs_begin_above_its_images_goes_on_from_the_images()
    {
        Unpack("8c01875-stranded.tar.xz");
        Cluster.Work(Cluster.Home, "rm replica-?/votes.?");
        Bfs("cluster", "start", "--vote");
        string drive = Cluster.Mount("drive", "--client", "1026");
        AssertWhole(drive);
        Cluster.Work(drive, "echo new > new; sync new");
    }

    /// <summary>The release confirmed a revocation before it was durable, and then accepted no other change.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void A_revocation_that_a_power_failure_undid_is_ordered_again()
    {
        string drive = Open("8c01875-unrevoked.tar.xz", rebooted: true, "--client", "1026");
        AssertWhole(drive);
        Bfs("client", "revoke", "1027");
        Assert.Equal([1025, 1027],
            Cluster.Config.Changes.Select(change => change.Principal));
    }

    /// <summary>
    /// The last build before large files were freed lazily, and names were made on a full drive, was killed after it
    /// had refused and removed such: its log is executed as it did that.
    /// </summary>
    [Fact]
    public void A_log_of_an_earlier_build_is_executed_by_its_rules()
    {
        Unpack("rules1-killed.tar.gz");
        Bfs("cluster", "start");
        string drive = Cluster.Mount();
        Assert.Equal("after\nfolder\nheld\nnumbers\ntail\nwider\nafter\nheld\n300\n", Cluster.Work(drive, """
            ls
            cat after held/file
            stat -c %s folder/50
            cmp numbers <(head -c 1000000 /dev/zero | tr '\0' n)
            cmp tail <(head -c 1M /dev/zero | tr '\0' t)
            cmp wider <(head -c 700000 /dev/zero | tr '\0' w)
            for i in {1..40}; do [ "$(cat folder/$i)" = $i ]; done
            rm tail wider
            """));
        Cluster.PassCheckpoint(drive);
    }

    [Theory]
    [InlineData("b27a0fb-killed.tar.xz")]
    [InlineData("8c01875-clean.tar.xz")]
    [InlineData("e3d3de78-bulk.tar.xz")]
    [Trait("Category", "Long")]
    public void A_new_cluster_continues_the_drive_in_one_directory_of_a_release(string stored)
    {
        string old = Directory.CreateDirectory(Cluster.PathOf("old")).FullName;
        Cluster.Work(old, $"tar -xf '{Path.Combine(Repository.Root, "tests/Stored", stored)}'; rm -r keys");
        string drive = Cluster.Start("--from", $"{old}/replica-2").Mount();
        AssertWhole(drive);
        Cluster.Work(drive, "head -c 3M <(yes) > new; sync new");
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

            """, Cluster.Work(drive, """
            for name in folder numbers sparse 'Übung 漢字.txt' empty hard link; do stat -c '%A %h %n' "$name"; done
            """));
        Assert.Equal("what people stored\ngrößer 漢字\n1048576\n41\n", Cluster.Work(drive, """
            cat link 'Übung 漢字.txt'
            cmp numbers <(seq 20000)
            cmp sparse <(head -c 1M /dev/zero)
            [ folder/file -ef hard ]
            stat -c %s sparse
            ls folder | wc -l
            for i in {1..9} {20..50}; do [ "$(cat folder/$i)" = $i ]; done
            """));
    }

    /// <summary>Two mounts did this under delegations, which they held when they were killed.</summary>
    private void AssertSharedWorkIsWhole(string drive) => Cluster.Work(drive, """
        cmp <(cat first/{1..40}) <(seq 40)
        cmp <(cat second/{1..39} second/last) <(seq 40)
        [ "$(getfattr --only-values -n user.colour first/1)" = blue ]
        """);

    private string OpenWhole(string stored, bool rebooted)
    {
        string drive = Open(stored, rebooted);
        AssertWhole(drive);
        Cluster.Work(drive, "echo new > new; sync new");
        return drive;
    }

    /// <param name="rebooted">The machine has booted since, so the logs may have lost their ends.</param>
    private string Open(string stored, bool rebooted, params string[] mountOptions)
    {
        Unpack(stored);
        SetBoot([.. Cluster.Config.Replicas.Select(replica => replica.Id.Value)], rebooted ? Guid.NewGuid() : ThisBoot);
        Bfs("cluster", "start");
        return Cluster.Mount("drive", mountOptions);
    }

    /// <summary>Its ports may be in use here, so that it gets others.</summary>
    private void Unpack(string stored)
    {
        Directory.CreateDirectory(Cluster.Home);
        string archive = Path.Combine(Repository.Root, "tests/Stored", stored);
        Cluster.Work(Cluster.Home, $"tar -xf '{archive}'");
        Cluster.Configure(config => config with
        {
            Replicas = [.. config.Replicas.Select((r, i) => r with { Port = Cluster.Port + i })],
            WatchdogSeconds = 0,
        });
    }
}
