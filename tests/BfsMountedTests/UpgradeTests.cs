using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Replicas;
using BfsCore.Hosting.Storage;

namespace BfsTests.Mounted;

/// <summary>
/// A new version comes one replica after the other, while the drive is in use (docs/internals/membership.md,
/// "Versions").
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
public sealed class UpgradeTests : IDisposable
{
    /// <summary>A version that no build supports yet.</summary>
    private static readonly int Later = ProtocolVersion.Latest + 1;

    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    /// <summary>When <see cref="ProtocolVersion.Latest"/> goes up, add the last release before that.</summary>
    [Theory]
    [InlineData("8c01875", 7)]
    [InlineData("e3d3de78", 8)]
    public void Replicas_of_a_release_are_replaced_one_after_the_other_while_a_program_writes(string release,
        int version)
    {
        Build(release);
        if (version < 8)
        {
            RequireRefusalOfACrashOnlyCluster();
        }
        Earlier("cluster", "init", "--size", "64M", "--port", $"{_cluster.Port}");
        _cluster.SetWatchdog(0);
        Earlier("cluster", "start");
        string drive = _cluster.NewMountPoint("drive"), elsewhere = _cluster.NewMountPoint("elsewhere");
        Earlier("mount", drive);
        using Process writer = _cluster.Launch("bash", "-c", Scripts.WriteUntilEnough(drive));
        WriteLarge(drive, atMegabytes: 0);
        for (int replica = 0; replica < 4; replica++)
        {
            Assert.InRange(Version() ?? version, 0, version);
            Earlier("replica", "stop", $"{replica}");
            _cluster.Bfs("replica", "start", $"{replica}").Succeeded();
            _cluster.Bfs("status", "--wait", "120").Succeeded();
            if (replica == 1)
            {
                // Two of each, and mounts of both: all have the same state.
                _cluster.Bfs("mount", elsewhere, "-o", Environment.IsPrivilegedProcess ? "allow_other" : "rw")
                    .Succeeded();
                Assert.Equal(version >= 8, GenerationsFollowClock(elsewhere));
                if (version >= 8)
                {
                    // Without reservations, which two of the replicas do not know.
                    _cluster.Bfs("cluster", "resize", "96M").Succeeded();
                }
                WriteLarge(elsewhere, atMegabytes: 3);
                _cluster.PassCheckpoint(elsewhere);
            }
        }
        ClusterFixture.WaitFor(() => Version() == ProtocolVersion.Latest);
        Assert.All(_cluster.Status().GetProperty("replicas").EnumerateArray(),
            r => Assert.Equal(ProtocolVersion.Latest, r.GetProperty("speaksVersion").GetInt32()));
        // Inodes that were reserved before keep their generations.
        ClusterFixture.WaitFor(() => GenerationsFollowClock(elsewhere));
        _cluster.Bfs("cluster", "resize", "128M").Succeeded();
        WriteLarge(elsewhere, atMegabytes: 1);
        Assert.True(File.Exists(Path.Combine(_cluster.Files.Replica(new ReplicaId(0)), ImageRegions.Name)));
        _cluster.PassCheckpoint(elsewhere);

        _cluster.Work(drive, "touch enough");
        int last = int.Parse(writer.StandardOutput.ReadToEnd(), CultureInfo.InvariantCulture);
        writer.WaitForExit();
        Assert.Equal(0, writer.ExitCode);
        _cluster.Work(elsewhere, $"for i in $(seq {Math.Max(1, last - 49)} {last}); do "
            + "[ \"$(cat file$((i % 50)))\" = $i ]; done");
        _cluster.Work(drive, $"cmp large {_cluster.PathOf("large")}");
    }

    [Fact]
    public void A_build_that_does_not_speak_the_version_of_the_others_says_so_and_a_later_one_goes_on()
    {
        _cluster.Variables[RunningReplica.TestVersionVariable] = $"{Later}";
        _cluster.Start("--size", "64M", "--tolerate", "byzantine");
        string drive = _cluster.Mount();
        ClusterFixture.WaitFor(() => Version() == Later);
        _cluster.Bfs("replica", "stop", "3").Succeeded();
        _cluster.Work(drive, "echo written > meanwhile");

        _cluster.Variables.Clear();
        CommandResult start = _cluster.Bfs("replica", "start", "3");
        Assert.Equal(1, start.ExitCode);
        Assert.Contains($"use version {Later} of the protocol", start.Error, StringComparison.Ordinal);
        JsonElement replica = _cluster.Status().GetProperty("replicas")[3];
        Assert.Contains("install a later one", replica.GetProperty("problem").GetString(), StringComparison.Ordinal);

        _cluster.Bfs("replica", "stop", "3");
        _cluster.Variables[RunningReplica.TestVersionVariable] = $"{Later}";
        _cluster.Bfs("replica", "start", "3").Succeeded();
        _cluster.Bfs("status", "--wait", "120").Succeeded();
        // Now it is needed.
        _cluster.Bfs("replica", "stop", "2").Succeeded();
        Assert.Equal("written\n", _cluster.Work(drive, "echo more > more; cat meanwhile"));
    }

    [Fact]
    public void Who_asks_for_what_an_earlier_version_lacks_is_told_why()
    {
        _cluster.Variables[RunningReplica.TestVersionVariable] = "2";
        string drive = _cluster.Start("--size", "64M", "--tolerate", "byzantine").Mount();
        Assert.Contains("not all replicas know limits yet", _cluster.Bfs("quota", "list", drive).Error,
            StringComparison.Ordinal);
    }

    /// <summary>
    /// Before version 8 the generation in a new file's handle is a count of the files made so far, and so is small.
    /// </summary>
    private bool GenerationsFollowClock(string drive) => long.Parse(_cluster.Work(drive, """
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
    private void WriteLarge(string drive, int atMegabytes) => _cluster.Work(drive, $"""
        head -c 6000000 /dev/urandom > {_cluster.PathOf("data")}
        for file in large {_cluster.PathOf("large")}; do
          dd if={_cluster.PathOf("data")} of=$file bs=1M seek={atMegabytes} conv=notrunc,fsync
        done
        """);

    /// <summary>The version in force; null while too few replicas report it.</summary>
    private int? Version() =>
        _cluster.Status().GetProperty("version") is { ValueKind: JsonValueKind.Number } version
            ? version.GetInt32() : null;

    /// <summary>Seven replicas could be taken for a Byzantine cluster.</summary>
    private void RequireRefusalOfACrashOnlyCluster()
    {
        string other = _cluster.PathOf("crash-only");
        ClusterFounder.Create(new ClusterDirectory(other),
            new ClusterPlan { Tolerates = FaultModel.Crashes, Replicas = 7, BasePort = _cluster.Port });
        CommandResult status =
            _cluster.Run(Path.Combine(_cluster.PathOf("before"), "bfs"), "status", "--cluster", other);
        Assert.Contains("tolerates", status.Error, StringComparison.Ordinal);
    }

    private void Earlier(params string[] arguments) =>
        _cluster.Run(Path.Combine(_cluster.PathOf("before"), "bfs"), arguments).Succeeded();

    private void Build(string release)
    {
        string sources = Directory.CreateDirectory(_cluster.PathOf("before")).FullName;
        if (_cluster.Run("git", "-C", Repository.Root, "cat-file", "-e", release + "^{tree}").ExitCode != 0)
        {
            Assert.Skip($"release {release} is not in the project's history here: git fetch --unshallow");
        }
        // The build shares the processors with all other tests.
        _cluster.RunWithin(20 * 60_000, "bash", "-c", $"""
            set -euo pipefail; exec 2>&1; cd '{sources}'
            git -C '{Repository.Root}' archive {release} | tar x
            dotnet build scripts/run.slnf -c Release -v quiet -p:RunAnalyzers=false -p:CompileAhead=false -nodeReuse:false
            touch BfsClient/bin/Release/.built
            """).Succeeded();
    }
}
