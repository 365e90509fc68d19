using BfsClient.Commands.Status;

namespace BfsTests.Mounted;

/// <summary>Large files are written in requests of 1 MiB.</summary>
[Collection("Restarting")]
public sealed class BulkDriveTests : ClusterTest
{
    [Fact]
    public void A_large_file_takes_few_requests_and_outlives_the_primary_and_a_crash_of_all()
    {
        string drive = Cluster.Start("--size", "256M").Mount(), local = Cluster.PathOf("local");
        long before = RequestsExecuted();
        Cluster.Work(drive, $"head -c 24000001 /dev/urandom > {local}; dd if={local} of=large bs=1M conv=fsync");
        // Ordinary writes would take 390.
        Assert.InRange(RequestsExecuted() - before, 23, 200);

        KillReplica(0);
        Cluster.Work(drive, $"""
            head -c 6000000 /dev/urandom | dd of={local} bs=1M seek=12345 oflag=seek_bytes conv=notrunc
            dd if={local} of=large bs=1M count=8 conv=notrunc,fsync
            """);
        Bfs("unmount", drive);
        Cluster.KillAll();
        Cluster.StartReplicas(TestedCluster.All);
        Bfs("mount", drive);
        Cluster.Work(drive, $"cmp large {local}");
    }

    private long RequestsExecuted() => StatusSample.TakeWithoutProbe(Cluster.Files,
        Cluster.Config, null, TimeSpan.Zero).Answers.Max(a => a?.RequestsExecuted ?? 0);
}
