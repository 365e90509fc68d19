using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Chunks;
using BfsCore.Hosting.Replicas;
using BfsCore.Hosting.Storage;

namespace BfsTests.Mounted;

/// <summary>
/// A new version comes one replica after the other, while the drive is in use (docs/internals/membership.md,
/// "Versions").
/// </summary>
[Collection("Restarting")]
public sealed class UpgradeTests : ClusterTest
{
    /// <summary>A version that no build supports yet.</summary>
    private static readonly int Later = ProtocolVersion.Latest + 1;

    private readonly List<Process> _largeWriters = [];
    private string _earlier = "", _dotnet = "";

    private protected override void CleanUp()
    {
        _largeWriters.ForEach(writer => writer.Kill(entireProcessTree: true));
        _largeWriters.ForEach(writer => writer.Dispose());
    }

    /// <summary>
    /// When <see cref="ProtocolVersion.Latest"/> goes up, add the last release before that. b27a0fb has no rolling
    /// upgrade: its cluster is stopped and started with this build, as in <see cref="StoredClusterTests"/>.
    /// </summary>
    [Theory]
    [InlineData("8c01875", 7)]
    [InlineData("e3d3de78", 8)]
    [Trait("Category", "Long")]
    public void Replicas_of_a_release_are_replaced_one_after_the_other_while_a_program_writes(string release,
        int version)
    {
        (_earlier, _dotnet) = (Release.ProgramOf(release), Release.Dotnet());
        if (version < 8)
        {
            RequireRefusalOfACrashOnlyCluster();
        }
        Earlier("cluster", "init", "--size", "64M", "--port", $"{Cluster.Port}");
        Cluster.Configure(config => config with { WatchdogSeconds = 0 });
        Earlier("cluster", "start");
        string drive = Cluster.NewMountPoint("drive"), elsewhere = Cluster.NewMountPoint("elsewhere");
        Earlier("mount", drive);
        using Process writer = Cluster.Launch("bash", "-c", Scripts.WriteUntilEnough(drive));
        WriteLarge(drive, atMegabytes: 0);
        StartLargeWriter(drive);
        for (int replica = 0; replica < 4; replica++)
        {
            Assert.InRange(Version() ?? version, 0, version);
            Earlier("replica", "stop", $"{replica}");
            Bfs("replica", "start", $"{replica}");
            Cluster.AwaitCaughtUp();
            if (replica == 1)
            {
                // Two of each: all have the same state.
                if (version >= 8)
                {
                    // Without reservations, which two of the replicas do not know.
                    Bfs("cluster", "resize", "96M");
                }
                WriteLarge(drive, atMegabytes: 3);
                if (version >= 8)
                {
                    GoBackAndForth("0");
                }
                Cluster.PassCheckpoint(drive);
            }
        }
        ClusterFixture.WaitFor(() => Version() == ProtocolVersion.Latest);
        Assert.All(Cluster.Replicas(),
            r => Assert.Equal(ProtocolVersion.Latest, r.GetProperty("speaksVersion").GetInt32()));
        Bfs("mount", elsewhere, "-o", Environment.IsPrivilegedProcess ? "allow_other" : "rw");
        StartLargeWriter(elsewhere);
        // Inodes that were reserved before keep their generations.
        ClusterFixture.WaitFor(() => GenerationsFollowClock(elsewhere));
        Bfs("cluster", "resize", "128M");
        WriteLarge(elsewhere, atMegabytes: 1);
        Assert.False(File.Exists(Path.Combine(Cluster.Files.Replica(new ReplicaId(0)), ImageRegions.Name)));
        Cluster.PassCheckpoint(elsewhere);

        Cluster.Work(drive, "touch enough");
        int last = int.Parse(writer.StandardOutput.ReadToEnd(), CultureInfo.InvariantCulture);
        writer.WaitForExit();
        Assert.Equal(0, writer.ExitCode);
        Cluster.Work(elsewhere, $"for i in $(seq {Math.Max(1, last - 49)} {last}); do "
            + "[ \"$(cat file$((i % 50)))\" = $i ]; done");
        Cluster.Work(drive, $"cmp large {Cluster.PathOf("large")}");
        foreach (Process large in _largeWriters)
        {
            string errors = large.StandardError.ReadToEnd();
            large.WaitForExit();
            Assert.True(large.ExitCode == 0, errors);
        }
        Assert.Empty(Directory.GetDirectories(Cluster.Home, FragmentLayout.DirectoryName, SearchOption.AllDirectories));
        if (version >= 8)
        {
            UseChunksBesideAnEarlierMount(drive, elsewhere);
        }
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_build_that_does_not_speak_the_version_of_the_others_says_so_and_a_later_one_goes_on()
    {
        Cluster.Variables[RunningReplica.TestVersionVariable] = $"{Later}";
        Cluster.Start("--size", "64M", "--tolerate", "byzantine");
        string drive = Cluster.Mount();
        ClusterFixture.WaitFor(() => Version() == Later);
        Bfs("replica", "stop", "3");
        Cluster.Work(drive, "echo written > meanwhile");

        Cluster.Variables.Clear();
        CommandResult start = Cluster.Bfs("replica", "start", "3");
        Assert.Equal(1, start.ExitCode);
        Assert.Contains($"use version {Later} of the protocol", start.Error);
        JsonElement replica = Cluster.Replicas()[3];
        Assert.Contains("install a later one", replica.GetProperty("problem").GetString());

        Cluster.Bfs("replica", "stop", "3");
        Cluster.Variables[RunningReplica.TestVersionVariable] = $"{Later}";
        Bfs("replica", "start", "3");
        Cluster.AwaitCaughtUp();
        // Now it is needed.
        Bfs("replica", "stop", "2");
        Assert.Equal("written\n", Cluster.Work(drive, "echo more > more; cat meanwhile"));
    }

    [Fact]
    public void A_request_that_the_protocol_version_lacks_is_refused_with_the_reason()
    {
        Cluster.Variables[RunningReplica.TestVersionVariable] = "2";
        string drive = Cluster.Start("--size", "64M", "--tolerate", "byzantine").Mount();
        Assert.Contains("not all replicas know limits yet", Cluster.Bfs("quota", "list", drive).Error);
    }

    /// <summary>Overwrites 2 MB and reads them back, until the drive has a file "enough".</summary>
    private void StartLargeWriter(string drive) => _largeWriters.Add(Cluster.Launch("bash", "-c", $"""
        set -eo pipefail; cd '{drive}'; local={Cluster.PathOf("")}/busy-$$
        until [ -e enough ]; do
          head -c 2200000 /dev/urandom > $local
          dd if=$local of=busy-$$ bs=1M conv=notrunc,fsync status=none
          dd if=busy-$$ bs=1M iflag=direct status=none | cmp - $local >&2
          sleep 0.5
        done
        """));

    /// <summary>The earlier mount cannot read chunks, but what it writes over them and behind them counts.</summary>
    private void UseChunksBesideAnEarlierMount(string earlier, string present)
    {
        string local = Cluster.PathOf("chunked");
        // A restarted replica learns a mount's host from its next beacon.
        ClusterFixture.WaitFor(() => Cluster.Bfs("cluster", "set", "data", "coded", "--dry-run").Error
            .Contains("is of a release before 1.2.0", StringComparison.Ordinal));
        Bfs("cluster", "set", "data", "coded", "--force");
        Bfs("unmount", present);
        Bfs("mount", present);
        Cluster.Work(present, $"head -c 3500000 /dev/urandom > {local}; dd if={local} of=chunked bs=1M conv=fsync");
        Cluster.AwaitCaughtUp();
        Assert.All(Enumerable.Range(0, 4), replica => Assert.InRange(Cluster.ChunkBytesOf(replica), 1 << 20, 2 << 20));
        Assert.Equal("", Cluster.Work(earlier, $"""
            for block in 0 300 600; do
              dd if=chunked bs=4K skip=$block count=1 2> /dev/null | base64 && echo "block $block was read" || true
            done
            if cp chunked copy 2> /dev/null; then cmp {present}/copy {local}; fi
            cmp large {Cluster.PathOf("large")}
            for file in chunked {local}; do
              seq 200000 | dd of=$file bs=64K seek=1000001 oflag=seek_bytes conv=notrunc status=none
              echo more >> $file
            done
            cp {local} whole; cmp whole {local}
            """));
        Cluster.Work(present, $"cmp chunked {local}; cmp whole {local}");
    }

    /// <summary>The earlier release starts from the files that this build has converted and written.</summary>
    private void GoBackAndForth(string replica)
    {
        Bfs("replica", "stop", replica);
        Earlier("replica", "start", replica);
        Cluster.AwaitCaughtUp();
        Earlier("replica", "stop", replica);
        Bfs("replica", "start", replica);
        Cluster.AwaitCaughtUp();
    }

    /// <summary>
    /// Before version 8 the generation in a new file's handle is a count of the files made so far, and so is small.
    /// </summary>
    private bool GenerationsFollowClock(string drive) => long.Parse(Cluster.Work(drive, """
        file=$(mktemp -p .)
        sync "$file"
        python3 - "$file" <<'END'
        import ctypes, sys
        # Its size and type; then FUSE's node id, in two words, and the generation.
        handle, mount = (ctypes.c_uint * 34)(128), ctypes.c_int()
        assert ctypes.CDLL(None).name_to_handle_at(-100, sys.argv[1].encode(), handle, ctypes.byref(mount), 0) == 0
        print(handle[4])
        END
        """), CultureInfo.InvariantCulture) > 1 << 20;

    /// <summary>Writes 6 MB into the file "large" on the drive, and into a local copy.</summary>
    private void WriteLarge(string drive, int atMegabytes) => Cluster.Work(drive, $"""
        head -c 6000000 /dev/urandom > {Cluster.PathOf("data")}
        for file in large {Cluster.PathOf("large")}; do
          dd if={Cluster.PathOf("data")} of=$file bs=1M seek={atMegabytes} conv=notrunc,fsync
        done
        """);

    /// <summary>The version in force; null while too few replicas report it.</summary>
    private int? Version() =>
        Cluster.Status().GetProperty("version") is { ValueKind: JsonValueKind.Number } version
            ? version.GetInt32() : null;

    /// <summary>Seven replicas could be taken for a Byzantine cluster.</summary>
    private void RequireRefusalOfACrashOnlyCluster()
    {
        string other = Cluster.PathOf("crash-only");
        ClusterFounder.Create(new ClusterDirectory(other),
            new ClusterPlan { Tolerates = FaultModel.Crashes, Replicas = 7, BasePort = Cluster.Port });
        Assert.Contains("tolerates", Cluster.Run(_dotnet, _earlier, "status", "--cluster", other).Error);
    }

    private void Earlier(params string[] arguments) => Cluster.Run(_dotnet, [_earlier, .. arguments]).Succeeded();
}
