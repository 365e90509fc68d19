using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsReplica.Commands;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>Reserve and Attach depend on the setting "data", which a directory may have lost.</summary>
public sealed class LoggedChunkTests : IDisposable
{
    private static readonly byte[] s_content = TestVolume.Bytes(new string('a', 9000) + new string('b', 9000));

    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_chunk_that_is_only_in_the_log_comes_back_also_without_a_cluster_file()
    {
        string survivor = _directory.File("survivor");
        string[] stores = [.. Enumerable.Range(0, 4).Select(id => _directory.File($"store-{id}"))];
        await using (var replicas = new ReplicaThreads(_directory.File("home"), checkpointPeriod: 8, DataLayout.Coded))
        {
            // The stop saves an image. What follows is in the log alone.
            await WriteAsync(replicas, files =>
                Array.ForEach([.. Enumerable.Range(0, 9)], i => files.NewFile(FileHandle.Root, $"{i}")));
            ClusterFixture.WaitFor(() => new Rescued(replicas.Home.Replica(new(3))).Entries.ContainsKey("8"));
            await replicas.StopAsync();
            await WriteAsync(replicas, files =>
            {
                new StoredChunks(files, stores).Write(files.NewFile(FileHandle.Root, "file"), 0, s_content);
                files.NewFile(FileHandle.Root, "end");
            });
            replicas.CopySurvivor("end", survivor);
        }
        Shell.Run(_directory.Path, "cp -r store-3/chunks survivor");
        Report known = Rescued.Check(survivor);
        Assert.Equal((false, 1, 2), (known.IsDamaged, known.Chunks.Intact, known.Chunks.DataFragments));

        File.Delete(Path.Combine(survivor, "state.cluster.json"));
        var rescued = new Rescued([survivor, stores[0]]);
        Assert.Equal(s_content, rescued.Content("file"));
        Assert.Equal(known.Digest, rescued.Report.Digest);

        // Without any fragment the file is still known, and named.
        Shell.Run(survivor, "rm -r chunks");
        Assert.Equal("/file", Assert.Single(new Rescued(survivor).Report.DamagedFiles).Path);
    }

    private static async Task WriteAsync(ReplicaThreads replicas, Action<TestVolume> write)
    {
        replicas.Start(0, 1, 2, 3);
        await using ServiceClient client = await ServiceClient.ConnectAsync(replicas.Home.Path);
        using TestVolume files = ReplicaThreads.FilesOf(client);
        write(files);
    }
}
