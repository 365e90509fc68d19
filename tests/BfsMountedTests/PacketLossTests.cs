using System.Globalization;

namespace BfsTests.Mounted;

/// <summary>The kernel drops datagrams at random on their way to the replicas and to the mount.</summary>
[Collection("Operating")]
public sealed class PacketLossTests : ClusterTest
{
    /// <summary>
    /// Runs its first argument while the UDP sockets of the processes in the others have a filter that drops one
    /// datagram in twenty. Prints how many were dropped.
    /// </summary>
    private const string WithLoss = """
        import ctypes, os, socket, struct, subprocess, sys
        PIDFD_GETFD, SO_ATTACH_FILTER, SO_DETACH_FILTER, SO_MEMINFO = 438, 26, 27, 55
        # Load a random number; if it is below the bound drop the datagram, else keep it.
        code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *instruction) for instruction in
            [(0x20, 0, 0, 0xfffff038), (0x35, 1, 0, 2 ** 32 // 20), (6, 0, 0, 0), (6, 0, 0, 0xffffffff)]))
        sockets = []
        for pid in sys.argv[2:]:
            process = os.pidfd_open(int(pid))
            for number in os.listdir(f'/proc/{pid}/fd'):
                try: own = socket.socket(fileno=ctypes.CDLL(None).syscall(PIDFD_GETFD, process, int(number), 0))
                except (OSError, ValueError): continue # No socket, or closed meanwhile.
                if own.proto == socket.IPPROTO_UDP: sockets.append(own)
        def dropped():
            return sum(struct.unpack('9I', s.getsockopt(socket.SOL_SOCKET, SO_MEMINFO, 36))[8] for s in sockets)
        before = dropped()
        program = struct.pack('HP', 4, ctypes.addressof(code))
        for s in sockets: s.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
        subprocess.run(['bash', '-euc', sys.argv[1]], check=True)
        for s in sockets: s.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
        print(dropped() - before)
        """;

    [Fact]
    public void Synced_files_are_whole_although_one_datagram_in_twenty_is_lost()
    {
        SkipUnlessRoot("reaches the sockets of other processes");
        string drive = BorrowDrive();
        string work = $"cd '{drive}'; for i in $(seq 40); do seq $((i * i * 9)) > $i; sync $i; done";

        CommandResult result = Cluster.Run("python3",
            ["-I", "-c", WithLoss, work, $"{Relay()}", .. Cluster.PidsOf(TestedCluster.All).Split(' ')]).Succeeded();

        Assert.InRange(int.Parse(result.Output, CultureInfo.InvariantCulture), 1, int.MaxValue);
        Cluster.AwaitCaughtUp();
        Cluster.Work(Cluster.Mount("other"), "for i in $(seq 40); do cmp $i <(seq $((i * i * 9))); done");
    }
}
