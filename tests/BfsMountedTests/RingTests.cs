using BfsClient.Commands.Machine;
using BfsClient.Mount.Fuse;

namespace BfsTests.Mounted;

/// <summary>Drives whose calls come over io_uring, through a queue for each processor.</summary>
[Collection("Rings")]
public sealed class RingTests : ClusterTest
{
    public RingTests()
    {
        Assert.SkipUnless(RingSwitch.IsOn, "FUSE over io_uring takes Linux 6.14, and root to switch it on");
        Assert.SkipUnless(File.ReadAllText("/proc/sys/kernel/io_uring_disabled") == "0\n", "io_uring is forbidden");
        Assert.SkipUnless(Processors.AllAreAllowed, "the tests may not run on all processors");
    }

    [Fact]
    public void Work_on_all_processors_is_seen_by_mounts_without_rings()
    {
        string drive = Mount();
        string plain = Cluster.Mount("plain", "-o", "nouring"), bound = Cluster.NewMountPoint("bound");
        Cluster.Work("/", $"taskset -c 0 {ClusterFixture.Program} mount {bound}");
        Assert.Equal(Environment.ProcessorCount > 1 ? 1 : 2, RelayLog.Split("calls come over io_uring").Length - 1);
        string output = Cluster.Work(Cluster.PathOf(""), $$"""
            mkdir tree; head -c 9000001 /dev/urandom > tree/large; ln -s large tree/link
            for i in $(seq 50); do seq $((i * i)) > tree/$i; done
            for i in $(seq 4); do cp -a tree {{drive}}/$i & done; wait
            sync {{drive}}
            for i in $(seq 4); do diff -r tree {{plain}}/$i; done
            cp -a tree {{bound}}/5; diff -r tree {{drive}}/5
            rm -r {{drive}}/[2-5]; ls {{plain}}
            """);
        Assert.Equal("1\n", output);
        Assert.Matches("""name":"write"[^}]*"totalCalls":[1-9]""", Cluster.Bfs("top", drive, "--json").Output);
        Assert.Equal("right\n", Cluster.Work("/", CoherenceTests.Python(drive, plain, CoherenceTests.Counters)));
        Bfs("unmount", drive);
    }

    /// <summary>All arrive while the relay does not run, and last the call that they wait for.</summary>
    [Fact]
    public void More_programs_wait_for_a_lock_than_a_queue_has_entries()
    {
        string output = Cluster.Work(Mount(), Python("""
            os.sched_setaffinity(0, {0})
            holder, *waiters = [open('lock', 'w') for _ in range(41)]
            fcntl.flock(holder, fcntl.LOCK_EX)
            halt()
            threads = [call(fcntl.flock, file, fcntl.LOCK_SH) for file in waiters]
            threads.append(call(fcntl.flock, holder, fcntl.LOCK_UN))
            os.kill(relay, signal.SIGCONT)
            for thread in threads: thread.join()
            print('all have it')
            """));
        Assert.Equal("all have it\n", output);
    }

    [Fact]
    public void A_signal_that_comes_before_the_relay_has_the_request_ends_the_wait_for_a_lock()
    {
        string output = Cluster.Work(Mount(), Python("""
            holder, waiter = open('lock', 'w'), open('lock', 'w')
            fcntl.flock(holder, fcntl.LOCK_EX)
            signal.signal(signal.SIGUSR1, lambda *_: None)
            libc = ctypes.CDLL(None, use_errno=True)
            halt()
            thread = call(lambda: print(libc.flock(waiter.fileno(), fcntl.LOCK_EX), os.strerror(ctypes.get_errno())))
            signal.pthread_kill(thread.ident, signal.SIGUSR1)
            wait_for(lambda: 'State:\tD' in open(f'/proc/{thread.native_id}/status').read())
            os.kill(relay, signal.SIGCONT)
            thread.join()
            """));
        Assert.Equal("-1 Interrupted system call\n", output);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_lock_is_free_on_another_processor_as_soon_as_its_file_is_closed()
    {
        string output = Cluster.Work(Mount(), Python("""
            for turn in range(2000):
                holder, waiter = open('lock', 'w'), open('lock', 'w')
                fcntl.flock(holder, fcntl.LOCK_EX)
                # A socket lets go of it without a call that would wait for the relay.
                kept = socket.socketpair()
                socket.send_fds(kept[0], [b'.'], [holder.fileno()])
                holder.close()
                os.sched_setaffinity(0, {turn % 2 * last})
                halt()
                for end in kept: end.close()
                os.sched_setaffinity(0, {(turn + 1) % 2 * last})
                thread = call(fcntl.flock, waiter, fcntl.LOCK_EX | fcntl.LOCK_NB)
                os.kill(relay, signal.SIGCONT)
                thread.join()
                waiter.close()
            print('always free')
            """));
        Assert.Equal("always free\n", output);
    }

    [Fact]
    public void Calls_end_when_the_relay_is_killed_and_the_drive_can_be_mounted_again()
    {
        string drive = Mount();
        int relay = Relay();
        string output = Cluster.Work(drive, "echo kept > file; sync file\n" + Python("""
            holder, waiter = open('file'), open('file')
            fcntl.flock(holder, fcntl.LOCK_EX)
            libc = ctypes.CDLL(None)
            thread = call(lambda: print(libc.flock(waiter.fileno(), fcntl.LOCK_EX)))
            os.kill(relay, signal.SIGKILL)
            thread.join()
            """));
        Assert.Equal("-1\n", output);
        ClusterFixture.WaitFor(() => LinuxProcess.HasEnded(relay));
        Bfs("mount", drive);
        Assert.Equal("kept\n", Cluster.Work(drive, "cat file"));
    }

    private string Mount()
    {
        string drive = BorrowDrive();
        Assert.Contains("calls come over io_uring", RelayLog);
        return drive;
    }

    /// <summary>A script that runs a program which can suspend the relay, and resumes the relay at the end.</summary>
    private string Python(string program) => $$"""
        trap 'kill -CONT {{Relay()}} 2> /dev/null || true' EXIT
        python3 -I - <<'END'
        import ctypes, fcntl, glob, os, signal, socket, threading, time
        relay, last = {{Relay()}}, max(os.sched_getaffinity(0))
        def wait_for(condition):
            while not condition(): time.sleep(0.001)
        def halt():
            os.kill(relay, signal.SIGSTOP)
            wait_for(lambda: all(map(is_still, glob.glob(f'/proc/{relay}/task/*/status'))))
        def is_still(status):
            try: return 'State:\tT' in open(status).read()
            except OSError: return True # The thread has ended.
        def call(function, *arguments):
            "Returns when the call waits for the drive."
            thread = threading.Thread(target=function, args=arguments)
            thread.start()
            waits_in = lambda: open(f'/proc/{thread.native_id}/wchan').read()
            wait_for(lambda: 'fuse' in waits_in() or 'request_wait' in waits_in())
            return thread
        {{program}}
        END
        """;
}
