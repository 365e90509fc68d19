using System.Text;
using System.Text.Json;
using BfsClient.Commands.Relays;
using BfsClient.Mount.WriteBack;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>A mount has acknowledged changes that no replica has got, and then it is unmounted or suspended.</summary>
[Collection("Restarting")]
public sealed class OfflineMountTests : ClusterTest
{
    /// <summary>
    /// Saves files while all replicas are stopped, and then kills those with the requests in their sockets. The mount
    /// acknowledges that only while its lease lasts, so it may take several attempts.
    /// </summary>
    private const string SaveOffline = """
        import glob, os, signal, sys, threading, time
        replicas, text, paths = [int(pid) for pid in sys.argv[1].split()], sys.argv[2], sys.argv[3:]
        def tell(what):
            for pid in replicas: os.kill(pid, what)
        def state(task):
            try: return open(task).read().rsplit(") ", 1)[1][0]
            except OSError: return "T"
        def are_stopped():
            return all(state(task) == "T" for pid in replicas for task in glob.glob(f"/proc/{pid}/task/*/stat"))
        def save(content, syncs=False):
            for path in paths:
                with open(path, "w") as file:
                    print(content, "of", os.path.basename(path), file=file, flush=True)
                    if syncs: os.fsync(file)
        for attempt in range(200):
            for _ in range(5): save("old", syncs=True)
            tell(signal.SIGSTOP)
            while not are_stopped(): time.sleep(0.001)
            saving = threading.Thread(target=save, args=[text])
            saving.start()
            saving.join(0.5)
            if not saving.is_alive():
                tell(signal.SIGKILL)
                sys.exit()
            tell(signal.SIGCONT)
            saving.join()
        sys.exit("the mount has acknowledged nothing ahead of the replicas")
        """;

    /// <summary>One story, because a cluster costs more than these checks.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void Undelivered_changes_outlast_an_unmount_and_a_contested_one_becomes_a_conflict_file()
    {
        string drive = Cluster.Start("--size", "64M").Mount();
        Cluster.Work(drive, "mkdir private");
        Bfs("encryption", "enable", $"{drive}/private");
        AnUnmountSavesThemForTheNextMount(drive);
        ASuspendedMountGetsConflictFiles(drive);
    }

    private void AnUnmountSavesThemForTheNextMount(string drive)
    {
        string file = ChangeFile.PathOf(Cluster.Files, new ClientId(Limits.FirstClientId));
        SaveWhileReplicasDie("unsent", $"{drive}/public", $"{drive}/private/secret");
        Assert.Contains("the next mount", Words(Cluster.Bfs("unmount", drive).Succeeded().Error));
        SavedChange[] saved = SavedChanges.Parse(File.ReadAllBytes(file)).Queued;
        string content = File.ReadAllText(file) + string.Concat(saved
            .SelectMany(change => change.Path.Select(step => step.Name).Append(change.Operation))
            .Select(bytes => Encoding.Latin1.GetString(bytes)));
        Assert.Contains("unsent of public", content);
        Assert.DoesNotContain("secret", content);

        Bfs("cluster", "start");
        Assert.Contains("has saved changes", Words(Cluster.Bfs("status").Output));
        Bfs("mount", drive, "--client", $"{Limits.FirstClientId + 1}");
        Assert.Equal("unsent of public\n", Cluster.Work(drive, "cat public"));
        Assert.False(File.Exists(file));
        Bfs("unmount", drive);
        Bfs("mount", drive);
        Assert.Equal("unsent of secret\n", Cluster.Work(drive, "cat private/secret"));
        Assert.Equal(0, Cluster.Status().GetProperty("conflicts").GetArrayLength());
    }

    private void ASuspendedMountGetsConflictFiles(string drive)
    {
        string other;
        SaveWhileReplicasDie("late", $"{drive}/public", $"{drive}/private/secret", $"{drive}/own");
        int relay = Relay();
        Cluster.Work("/", $"kill -STOP {relay}");
        try
        {
            Bfs("cluster", "start");
            other = Cluster.Mount("other");
            Cluster.Work(other, "echo theirs > public; rm private/*");
        }
        finally
        {
            Cluster.Work("/", $"kill -CONT {relay}");
        }

        Cluster.Work(drive, "echo writable > more; sync more");
        Assert.Equal("theirs\nlate of public\nlate of own\nwritable\n",
            Cluster.Work(other, "cat public public.conflict-* own more"));
        Assert.Equal("theirs\nlate of secret\n", Cluster.Work(drive, "cat public private/*"));
        string[] copies = Cluster.Work(drive, "ls *.conflict-* private/*").Split('\n')[..^1];
        Assert.Equal(2, copies.Length);
        JsonElement listed = Cluster.Status().GetProperty("conflicts");
        Assert.Equal(2, listed.GetArrayLength());
        string status = string.Concat(Cluster.Bfs("status").Output.Split());
        Assert.All(copies, copy =>
        {
            Assert.Matches(@"^(public|private/secret)\.conflict-.+-\d{8}-\d{6}$", copy);
            Assert.Contains(copy, RelayLog);
            Assert.Contains(copy, listed.ToString());
            Assert.Contains(copy, status);
        });
        Assert.DoesNotContain("saved", Cluster.Bfs("unmount", drive).Succeeded().Error);
    }

    private void SaveWhileReplicasDie(string text, params string[] paths)
    {
        int[] replicas = [.. TestedCluster.All.Select(id => Cluster.PidOf(id)!.Value)];
        Cluster.Run("python3", ["-I", "-c", SaveOffline, string.Join(' ', replicas), text, .. paths]).Succeeded();
        Array.ForEach(replicas, ClusterFixture.Kill);
    }

    /// <summary>Commands wrap their lines.</summary>
    private static string Words(string text) =>
        string.Join(' ', text.Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries));
}
