using BfsClient.Commands.Mounts;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>
/// Two mounts with usual options on the same files: what one does never takes anything away from the other.
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class SharingTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    /// <summary>
    /// The relay is suspended while a program writes, a few milliseconds after the last of it was acknowledged; the
    /// other mount does not wait for it.
    /// </summary>
    [Fact]
    public void What_a_mount_sends_late_undoes_nothing_that_another_has_written()
    {
        string first = _cluster.Start("--size", "64M").Mount("first");
        string second = _cluster.Mount("second");
        int relay = ProcessLock.HolderOf(_cluster.Files.ClientLock(new ClientId(Limits.FirstClientId)))!.Value;
        string output = _cluster.Work(first, $$"""
            for i in $(seq 100); do echo old > f$i; done
            (for i in $(seq 100); do echo late > f$i; echo $i > {{_cluster.PathOf("last")}}; done) & writer=$!
            until [ -s {{_cluster.PathOf("last")}} ]; do sleep 0.01; done
            kill -STOP {{relay}}
            trap 'kill -CONT {{relay}}' EXIT
            disown $writer; kill -KILL $writer
            under_way=$(($(cat {{_cluster.PathOf("last")}}) + 1))
            for i in $(seq 100); do [ $i = $under_way ] || echo theirs > {{second}}/f$i; done
            kill -CONT {{relay}}
            for i in $(seq 100); do [ $i = $under_way ] || [ "$(cat f$i)$(cat {{second}}/f$i)" = theirstheirs ]; done
            echo all there
            """);
        Assert.Equal("all there\n", output);
        // The call waits for the results of all late changes.
        _cluster.Work(first, "sync . || true");
        bool hasLost = File.ReadAllText(Path.Combine(_cluster.Files.Clients, MountCommand.LogName))
            .Contains("change is lost", StringComparison.Ordinal);
        Assert.Equal(hasLost, _cluster.Work(first, "LC_ALL=C mkdir probe 2>&1 || true")
            .Contains("Read-only file system", StringComparison.Ordinal));
        _cluster.Bfs("resume", first).Succeeded();
        _cluster.Work(first, "rm f1");
        Assert.Equal(hasLost ? 1 : 0, _cluster.Bfs("unmount", first).ExitCode);
    }

    [Fact]
    public void Names_and_ends_of_files_are_those_of_now_and_open_files_stay()
    {
        string first = _cluster.Start("--size", "64M").Mount("first");
        string second = _cluster.Mount("second");
        string output = _cluster.Work(first, $$"""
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
        string first = _cluster.Start("--size", "64M").Mount("first");
        string second = _cluster.Mount("second");
        string output = _cluster.Work(first, $$"""
            there={{second}}

            flock lock sleep 100 & holder=$!
            until [ -e $there/lock ] && ! flock -n $there/lock true; do sleep 0.01; done
            kill $holder $(pgrep -P $holder)
            flock -w 10 $there/lock echo free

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
    public void An_evicted_mount_frees_its_lock_is_fenced_and_mounts_again()
    {
        string first = _cluster.Start("--size", "64M").Mount("first");
        string second = _cluster.Mount("second");
        ClusterFixture.WaitFor(() =>
            _cluster.Status().GetProperty("version").ToString() == $"{ProtocolVersion.Latest}");
        _cluster.Work(second, $$"""
            exec 3> {{first}}/lock; flock 3
            if flock -n lock true; then exit 1; fi
            dotnet {{ClusterFixture.Program}} client evict {{Limits.FirstClientId}}
            flock -n lock true
            if mkdir {{first}}/fenced; then exit 1; fi
            """);
        _cluster.Bfs("unmount", first).Succeeded();
        _cluster.Bfs("mount", first, "--client", $"{Limits.FirstClientId}").Succeeded();
        _cluster.Work(first, "mkdir fenced");
    }

    /// <summary>As services in sandboxes and containers have.</summary>
    [Fact]
    public void A_relay_ends_though_somebody_has_a_copy_of_the_mount_table()
    {
        string drive = _cluster.Start("--size", "64M").Mount();
        string output = _cluster.Work("/", $$"""
            unshare -m --propagation private sleep 100 & copy=$!
            trap 'kill $copy' EXIT
            until [ "$(readlink /proc/$copy/ns/mnt)" != "$(readlink /proc/self/ns/mnt)" ]; do sleep 0.01; done
            echo kept > {{drive}}/file
            dotnet {{ClusterFixture.Program}} unmount {{drive}} > /dev/null
            echo ended
            """);
        Assert.Equal("ended\n", output);
        Assert.Null(ProcessLock.HolderOf(_cluster.Files.ClientLock(new ClientId(Limits.FirstClientId))));
    }
}
