using System.Text.Json;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>All disks but one are destroyed, with all keys; the last one's directory gives back the drive.</summary>
[Collection("Operating")]
public sealed class LastReplicaTests : ClusterTest
{
    private const string Describe = """
        find . -printf '%p %y %m %U %G %n %T@ %l\n' | sort
        find . -type f -exec sha256sum {} + | sort
        getfattr -d -m - -e hex folder/numbers
        """;

    [Fact]
    public void Every_synced_file_comes_back_with_its_attributes_and_so_does_a_snapshot()
    {
        string drive = Cluster.Start("--size", "64M").Mount("drive");
        string expected = Cluster.Work(drive, $"""
            mkdir folder; seq 300000 > folder/numbers; ln folder/numbers hard; ln -s folder/numbers soft
            setfattr -n user.note -v text folder/numbers; setfacl -m u:1234:rw folder/numbers
            echo far | dd of=sparse bs=1M seek=5 status=none
            for i in $(seq 20); do echo $i > folder/$i; sync folder/$i; done
            sync . folder hard sparse
            {Describe}
            """);
        Bfs("snapshot", "create", "before");
        Bfs("cluster", "resize", "128M");
        string later = Cluster.Work(drive, $"""
            rm hard folder/1*; seq 7 > folder/numbers; sync . folder folder/numbers
            {Describe}
            """);
        DestroyAllButTheLastReplica();

        Assert.Equal(later, Extract(options: ""));
        Assert.Equal(expected, Extract("--snapshot before"));
    }

    private void DestroyAllButTheLastReplica()
    {
        // A sync needs only a quorum, so the last replica may still be behind, or lack fragments.
        Cluster.AwaitCaughtUp();
        long synced = Committed().Max();
        ClusterFixture.WaitFor(() => Committed()[^1] >= synced);
        Cluster.KillAll();
        Cluster.UnmountAll();
        Directory.Move(Cluster.Files.Replica(new ReplicaId(TestedCluster.Last)), Cluster.PathOf("survivor"));
        Directory.Delete(Cluster.Home, recursive: true);
    }

    private long[] Committed() => [.. Cluster.Replicas()
        .Select(replica => replica.GetProperty("lastCommitted"))
        .Select(seq => seq.ValueKind == JsonValueKind.Number ? seq.GetInt64() : -1)];

    private string Extract(string options) => Cluster.Work(Cluster.PathOf(""), $"""
        rm -rf restored drive.tar; mkdir restored
        '{ClusterFixture.Program}' rescue survivor --output drive.tar {options} >report 2>&1 || cat report
        tar -xpf drive.tar --numeric-owner --xattrs --xattrs-include='*' --warning=no-timestamp -C restored
        cd restored
        {Describe}
        """);
}
