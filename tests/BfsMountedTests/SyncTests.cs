using BfsClient.Commands.Machine;
using BfsClient.Mount.Fuse;

namespace BfsTests.Mounted;

/// <summary>sync(2), which names no file and concerns the whole machine.</summary>
[Collection("Mounted")]
public sealed class SyncTests : ClusterTest
{
    [HearsOfSyncFact]
    public void Sync_waits_for_the_replicas_but_not_for_an_idle_or_dead_relay()
    {
        string drive = BorrowDrive();
        int relay = Relay();
        Cluster.Work(drive, $$"""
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

            replicas = [{{Cluster.PidsOf(TestedCluster.TooMany, ", ")}}]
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
        Assert.DoesNotContain("sync ", RelayLog);
    }
}

/// <summary>A test that needs a kernel which reports sync(2), and the right to listen for it.</summary>
internal sealed class HearsOfSyncFactAttribute : FactAttribute
{
    public HearsOfSyncFactAttribute() =>
        Skip = SyncListener.IsPossible ? LoopDisks.Unavailable : "needs root, and Linux 6.18 or later";
}
