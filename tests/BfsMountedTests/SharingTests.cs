using BfsCore;
using BfsCore.Platform;

namespace BfsTests.Mounted;

/// <summary>
/// Two mounts with usual options on the same files: what one does never takes anything away from the other.
/// </summary>
[Collection("Mounted")]
public sealed class SharingTests : ClusterTest
{
    [Fact]
    public void A_file_closed_on_one_mount_is_current_when_another_opens_it()
    {
        (string first, string second) = BorrowTwoDrives();
        string output = Cluster.Work(first, $"""
            for i in $(seq 50); do
              echo "version $i from the first" > shared; [ "$(cat {second}/shared)" = "version $i from the first" ]
              echo "version $i from the second" > {second}/shared; [ "$(cat shared)" = "version $i from the second" ]
            done
            mkdir directory; touch {second}/directory/file; rm directory/file
            # A name may be used without asking for a second.
            for i in $(seq 100); do [ -e {second}/directory/file ] || break; sleep 0.1; done
            [ ! -e {second}/directory/file ] && echo gone
            """);
        Assert.Equal("gone\n", output);
        Assert.NotEqual(ClientOf(first), ClientOf(second));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Names_and_sizes_are_current_and_open_files_outlive_their_names()
    {
        (string first, string second) = BorrowTwoDrives();
        string output = Cluster.Work(first, $$"""
            there={{second}}

            mkdir d; touch d/old; ls $there/d > /dev/null; sleep 1.2; ls -l $there/d > /dev/null
            rm -r d; mkdir d; touch d/new
            [ "$(ls $there/d)" = new ]
            rm -r d; mkdir d; mkdir $there/d/sub; ls d

            seq 1000000 > f; seq 1000000 > g; exec 5< $there/f 6< $there/g; read -r line <&5
            echo new > n; mv n f; rm g; sleep 1.2
            [ "$(tail -n 1 <&5) $(tail -n 1 <&6)" = "1000000 1000000" ]
            [ "$(cat $there/f)" = new ] && [ ! -e $there/g ]

            (for i in $(seq 200); do echo "version $i" > n; mv n f; done) & writer=$!
            while kill -0 $writer 2> /dev/null; do grep -q "version\|new" $there/f; done

            for side in . $there; do (for i in $(seq 200); do echo "line $i of $side" >> $side/log; done) & done; wait
            [ $(sort -u log | wc -l) = 400 ] && [ $(wc -l < $there/log) = 400 ]
            echo right
            """);
        Assert.Equal("sub\nright\n", output);
    }

    [Fact]
    public void Locks_count_on_all_machines_and_end_with_their_holder()
    {
        (string first, string second) = BorrowTwoDrives();
        string output = Cluster.Work(first, $$"""
            there={{second}}

            flock lock sleep 100 & holder=$!
            until [ -e $there/lock ] && ! flock -n $there/lock true; do sleep 0.01; done
            kill $holder $(pgrep -P $holder)
            flock -w 30 $there/lock echo free

            sqlite3 db 'create table lines(side text)'
            for side in . $there; do
              (for i in $(seq 10); do sqlite3 -cmd '.timeout 60000' $side/db "insert into lines values('$side')"; done) &
            done
            wait
            sqlite3 $there/db 'select count(*) from lines; pragma integrity_check'

            # A timer's signal restarts the calls.
            printf 000 > count
            for side in . $there; do python3 - $side/count <<'END' &
            import fcntl, os, signal, sys, time
            signal.signal(signal.SIGALRM, lambda *_: None)
            signal.siginterrupt(signal.SIGALRM, False)
            signal.setitimer(signal.ITIMER_REAL, 0.003, 0.003)
            file = os.open(sys.argv[1], os.O_RDWR)
            for _ in range(100):
                fcntl.flock(file, fcntl.LOCK_EX)
                count = int(os.pread(file, 3, 0))
                time.sleep(0.001)
                os.pwrite(file, b'%03d' % (count + 1), 0)
                fcntl.flock(file, fcntl.LOCK_UN)
                time.sleep(0.001)
            signal.setitimer(signal.ITIMER_REAL, 0)
            END
            done
            wait
            cat count
            """);
        Assert.Equal("free\n20\nok\n200", output);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void An_evicted_mount_frees_its_lock_is_fenced_and_mounts_again()
    {
        (string first, string second) = BorrowTwoDrives();
        ClusterFixture.WaitFor(() =>
            Cluster.Status().GetProperty("version").ToString() == $"{ProtocolVersion.Latest}");
        Cluster.Work(second, $$"""
            exec 3> {{first}}/lock; flock 3
            if flock -n lock true; then exit 1; fi
            {{ClusterFixture.Program}} client evict {{Limits.FirstClientId}}
            flock -n lock true
            if mkdir {{first}}/fenced; then exit 1; fi
            """);
        Bfs("unmount", first);
        Bfs("mount", first, "--client", $"{Limits.FirstClientId}");
        Cluster.Work(first, "mkdir fenced");
    }

    /// <summary>As services in sandboxes and containers have.</summary>
    [Fact]
    public void A_relay_ends_though_somebody_has_a_copy_of_the_mount_table()
    {
        string drive = BorrowDrive();
        string output = Cluster.Work("/", $$"""
            unshare -m --propagation private sleep 100 & copy=$!
            trap 'kill $copy' EXIT
            until [ "$(readlink /proc/$copy/ns/mnt)" != "$(readlink /proc/self/ns/mnt)" ]; do sleep 0.01; done
            echo kept > {{drive}}/file
            {{ClusterFixture.Program}} unmount {{drive}} > /dev/null
            echo ended
            """);
        Assert.Equal("ended\n", output);
        Assert.Null(ProcessLock.HolderOf(Cluster.Files.ClientLock(new ClientId(Limits.FirstClientId))));
    }

    private string ClientOf(string mountPoint) => Directory.GetFiles(Cluster.Files.Clients, "*.mount")
        .Single(f => File.ReadAllText(f).StartsWith(mountPoint + "\n", StringComparison.Ordinal));
}
