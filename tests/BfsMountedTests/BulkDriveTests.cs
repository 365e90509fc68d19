using BfsClient.Commands.Status;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>Large files are written in requests of 1 MiB.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class BulkDriveTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_large_file_takes_few_requests_and_outlives_the_primary_and_a_crash_of_all()
    {
        string drive = _cluster.Start("--size", "256M").Mount(), local = _cluster.PathOf("local");
        long before = RequestsExecuted();
        _cluster.Work(drive, $"head -c 24000001 /dev/urandom > {local}; dd if={local} of=large bs=1M conv=fsync");
        // Ordinary writes would take 390.
        Assert.InRange(RequestsExecuted() - before, 23, 200);

        ClusterFixture.Kill(_cluster.PidOf(0)!.Value);
        _cluster.Work(drive, $"""
            head -c 6000000 /dev/urandom | dd of={local} bs=1M seek=12345 oflag=seek_bytes conv=notrunc
            dd if={local} of=large bs=1M count=8 conv=notrunc,fsync
            """);
        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Processes().ForEach(ClusterFixture.Kill);
        _cluster.StartReplicas(TestedCluster.All);
        _cluster.Bfs("mount", drive).Succeeded();
        _cluster.Work(drive, $"cmp large {local}");
    }

    private long RequestsExecuted() => StatusSample.TakeWithoutProbe(_cluster.Files,
        ClusterFile.Read(_cluster.Files.ClusterFile), null, TimeSpan.Zero).Answers.Max(a => a?.RequestsExecuted ?? 0);
}
