using BfsClient.Commands.Machine;
using BfsClient.Commands.Mounts;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>sync(2), which names no file and concerns the whole machine.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class SyncTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [HearsOfSyncFact]
    public void It_waits_for_the_replicas_and_for_no_relay_that_has_nothing_new_or_is_dead()
    {
        string drive = _cluster.Start("--size", "64M").Mount();
        int relay = ProcessLock.HolderOf(_cluster.Files.ClientLock(new ClientId(Limits.FirstClientId)))!.Value;
        _cluster.Work(drive, $$"""
            python3 - <<'EOF'
            import glob, os, signal, threading, time

            def tell(what, *processes):
                for process in processes:
                    os.kill(process, what)

            def sync_behind_stopped_replicas():
                tell(signal.SIGSTOP, *replicas)
                os.write(file, bytes(4096))
                syncing = threading.Thread(target=os.sync, daemon=True)
                syncing.start()
                syncing.join(3)
                assert syncing.is_alive(), "sync has not waited"
                return syncing

            def link(path):
                try:
                    return os.readlink(path)
                except FileNotFoundError:
                    return ""

            def opened(start):
                return [path for path in map(link, glob.glob("/proc/{{relay}}/fd/*")) if path.startswith(start)]

            replicas = [{{_cluster.PidsOf(TestedCluster.TooMany, ", ")}}]
            file = os.open("file", os.O_WRONLY | os.O_CREAT)
            os.write(file, bytes(4096))
            try:
                syncing = sync_behind_stopped_replicas()
                tell(signal.SIGCONT, *replicas)
                syncing.join()

                # By itself it brings all to the disks, and then only the drive is left.
                while len(opened("/dev/fuse")) > 1:
                    time.sleep(0.1)

                syncing = sync_behind_stopped_replicas()
                tell(signal.SIGKILL, {{relay}})
                syncing.join()
            finally:
                tell(signal.SIGCONT, *replicas)
            EOF
            """);
        ClusterFixture.WaitFor(() => LinuxProcess.HasEnded(relay));
        Assert.DoesNotContain("sync ", File.ReadAllText(Path.Combine(_cluster.Files.Clients, MountCommand.LogName)),
            StringComparison.Ordinal);
    }
}

/// <summary>A test that needs a kernel which reports sync(2), and the right to listen for it.</summary>
internal sealed class HearsOfSyncFactAttribute : FactAttribute
{
    public HearsOfSyncFactAttribute() =>
        Skip = SyncListener.IsPossible ? LoopDisks.Unavailable : "needs root, and Linux 6.18 or later";
}
