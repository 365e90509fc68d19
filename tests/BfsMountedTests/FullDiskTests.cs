using System.Text.Json;
using BfsClient.Commands.Status;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>The disk under replicas fills up while programs write (docs/internals/durability.md, "Space").</summary>
[Trait("Category", "Mounted")]
[Collection("Recovering")]
public sealed class FullDiskTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();
    private LoopDisks? _disks;

    public void Dispose()
    {
        foreach (string replica in TestedCluster.All.Select(i => _cluster.Files.Replica(new ReplicaId(i))))
        {
            // Otherwise the cleanup would remove the link's target.
            _cluster.Bfs("replica", "stop", replica[^1..], "--force");
            if (new DirectoryInfo(replica).LinkTarget is not null)
            {
                File.Delete(replica);
            }
        }
        try
        {
            _disks?.Dispose();
        }
        finally
        {
            _cluster.Dispose();
        }
    }

    public static TheoryData<int> ReplicasOnTheDisk => [TestedCluster.F, TestedCluster.F + 1, TestedCluster.N];

    /// <summary>With f+1 on it programs get errors; with f they notice nothing.</summary>
    [LoopDisksTheory]
    [MemberData(nameof(ReplicasOnTheDisk))]
    public void Nothing_is_lost_and_all_goes_on_when_there_is_room(int replicas)
    {
        (string disk, string drive) = StartOnOneDisk(replicas);
        _cluster.Work(disk, $$"""
            # In steps, as btrfs only estimates what is free.
            touch ballast
            while sync -f .; more=$(($(df --output=avail -B1 . | tail -1) - {{24_000_000 * replicas}})); ((more > 99999))
            do fallocate -o $(stat -c %s ballast) -l $((more / 2)) ballast; done
            """);
        if (replicas > TestedCluster.F)
        {
            ClusterFixture.WaitFor(() => new DriveInfo(drive).AvailableFreeSpace < 30_000_000);
        }
        _cluster.AwaitCheck("disks", HealthLevel.Warning, "the disk of replica 0 has room for");
        string written = _cluster.Work(drive, """
            for i in $(seq 16); do head -c 3000000 /dev/urandom > f$i && md5sum f$i >> sums || { rm f$i; break; }; done
            touch new; mv new newer; rm newer; ls
            """);
        Assert.Equal(replicas > TestedCluster.F, written.Contains("No space left on device", StringComparison.Ordinal));
        Assert.Equal(replicas <= TestedCluster.F, written.Contains("f16", StringComparison.Ordinal));
        if (replicas > TestedCluster.F)
        {
            _cluster.Work(drive, "dd if=/dev/zero of=rest bs=64K conv=fsync 2> /dev/null || true");
            _cluster.AwaitCheck("disks", HealthLevel.Critical, "the replicas' disks are full");
        }
        GoOnWithRoom(disk, drive);
    }

    /// <summary>More is written over a file than the logs have room for, so saves have to succeed meanwhile.</summary>
    [LoopDisksFact]
    [Trait("Category", "Long")]
    public void Files_can_be_changed_when_others_have_taken_the_last_block()
    {
        (string disk, string drive) = StartOnOneDisk(TestedCluster.N);
        _cluster.PassCheckpoint(drive);
        LoopDisks.Fill(disk);
        ClusterFixture.WaitFor(() => new DriveInfo(drive).AvailableFreeSpace < 30_000_000);
        _cluster.Work(drive, $"""
            for i in $(seq 200); do
              dd if=/dev/urandom of=kept bs=256K count=1 conv=notrunc,fsync status=none
              dd if=/dev/zero bs=4K >> '{disk}'/ballast 2> /dev/null || true
            done
            md5sum kept | dd of=sums conv=notrunc status=none
            touch new; mv new newer; rm newer
            """);
        GoOnWithRoom(disk, drive);
    }

    /// <returns>The drive has a file "kept", and "sums" with its checksum.</returns>
    private (string Disk, string Drive) StartOnOneDisk(int replicas)
    {
        _cluster.Init("--size", "1G");
        _cluster.SetWatchdog(0);
        string disk = _cluster.PathOf("disk");
        _disks = new LoopDisks(_cluster.PathOf("images"), [disk], megabytes: 1000);
        _cluster.Work(_cluster.Home, $$"""
            for i in $(seq 0 {{replicas - 1}}); do
              mv replica-$i '{{disk}}'; ln -s '{{disk}}'/replica-$i replica-$i
            done
            """);
        _cluster.Bfs("cluster", "start").Succeeded();
        string drive = _cluster.Mount();
        _cluster.Work(drive, "head -c 3000000 /dev/urandom > kept; md5sum kept > sums; sync kept sums");
        return (disk, drive);
    }

    private void GoOnWithRoom(string disk, string drive)
    {
        File.Delete(Path.Combine(disk, "ballast"));
        ClusterFixture.WaitFor(() => _cluster.Status().GetProperty("replicas").EnumerateArray().All(replica =>
            replica.GetProperty("diskSpaceLeft") is { ValueKind: JsonValueKind.Number } left
            && left.GetInt64() > 30_000_000));
        // These disks are too small for the drive, so the warning stays.
        _cluster.AwaitCheck("disks", HealthLevel.Warning, "has room for");
        _cluster.Work(drive, "head -c 20000000 /dev/urandom > more; md5sum more >> sums; sync more sums");
        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Bfs("cluster", "stop").Succeeded();
        _cluster.Bfs("cluster", "start").Succeeded();
        _cluster.Bfs("mount", drive).Succeeded();
        _cluster.Work(drive, "md5sum --quiet -c sums");
    }
}
