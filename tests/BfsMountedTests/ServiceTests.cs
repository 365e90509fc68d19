using System.Diagnostics;
using System.Net.Sockets;
using System.Text;
using BfsBench;
using BfsClient.Commands.Machine;

namespace BfsTests.Mounted;

/// <summary>
/// The commands of the units for systemd, run as it runs them; systemd itself is not there where tests run.
/// </summary>
[Collection("Mounted")]
public sealed class ServiceTests : ClusterTest
{
    private const string Start = "ExecStart=", Stop = "ExecStop=-";
    private const int ReadyMillis = 60_000;

    private readonly Socket _notified = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
    private readonly List<Process> _services = [];

    private protected override void CleanUp()
    {
        foreach (Process service in _services)
        {
            service.Kill();
            service.Dispose();
        }
        _notified.Dispose();
    }

    [MountedFact]
    public void Services_say_when_they_are_ready_go_on_after_failures_and_stop_in_order()
    {
        _notified.Bind(new UnixDomainSocketEndPoint(Cluster.PathOf("notify")));
        _notified.ReceiveTimeout = ReadyMillis;
        Cluster.Init("--size", "64M");
        string drive = Cluster.NewMountPoint("my drive");
        Assert.Equal(2, Cluster.Bfs("service", "install", "--dry-run", "--metrics", "70000").ExitCode);
        int port = FreePorts.Find(1);
        string[] units = Bfs("service", "install", "--dry-run", "--mount", drive, "--metrics", $"{port}").Split('\n');
        string[] commands = [.. units.Where(line => line.StartsWith(Start, StringComparison.Ordinal))
            .Select(line => line[Start.Length..])];

        Process replicas = Serve(commands[0]), mount = Serve(commands[1]), metrics = Serve(commands[2]);
        Cluster.Work(drive, "echo written > file");

        // One that was killed comes back, one that was stopped does not.
        Bfs("replica", "stop", "1");
        KillReplica(2);
        ClusterFixture.WaitFor(() => Cluster.PidOf(2) is not null);
        Assert.Null(Cluster.PidOf(1));

        using (var client = new HttpClient { BaseAddress = new Uri($"http://localhost:{port}") })
        {
            ClusterFixture.WaitFor(() => Get(client, "/health")
                .StartsWith($"{TestedCluster.N - 1} of {TestedCluster.N} ", StringComparison.Ordinal));
            Assert.Contains("\nbfs_replica_reachable{replica=\"1\"} 0\n", Get(client, "/metrics"));
            Assert.Contains("<td data-name=\"is\">unreachable</td>", Get(client, "/"));
        }
        End(metrics);

        string stop = Assert.Single(units, line => line.StartsWith(Stop, StringComparison.Ordinal))[Stop.Length..];
        Cluster.Work("/", stop);
        End(mount);
        End(replicas);
        Assert.Empty(Cluster.Processes());
    }

    /// <summary>A full pipe holds the relay at its last line.</summary>
    [MountedFact]
    public void A_signal_after_the_unmount_leaves_the_relay_its_exit_code()
    {
        Borrow();
        string drive = Cluster.NewMountPoint("drive");
        string output = Cluster.Work(Cluster.PathOf(""), $"""
            export BFS_HOME={Cluster.Home}
            mkfifo output; exec 3<>output
            {ClusterFixture.Program} mount {drive} --foreground >&3 2>&1 & relay=$!
            read -r -t 60 <&3
            ! dd if=/dev/zero of=output bs=1 oflag=nonblock 2>/dev/null
            {ClusterFixture.Program} unmount {drive} >/dev/null
            kill -TERM $relay; sleep 0.5
            head -c 8192 <&3 >/dev/null
            wait $relay && echo succeeded
            """);
        Assert.Equal("succeeded\n", output);
    }

    /// <summary>Runs in private directories, with a systemctl that records its arguments.</summary>
    [RootFact]
    public void Services_are_installed_changed_shown_and_removed()
    {
        Cluster.Init("--size", "64M");
        string systemctl = Cluster.PathOf("systemctl");
        File.WriteAllText(systemctl, $"""
            #!/bin/sh
            [ "$1" = show ] && echo active || echo "$*" >>{Cluster.PathOf("told")}
            """);
        File.SetUnixFileMode(systemctl, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        string output = Cluster.Work("/", $"""
            export PATH={Cluster.PathOf("")}:$PATH BFS_HOME={Cluster.Home}
            unshare --mount bash -euc '
              for i in /run/systemd /etc/systemd /mnt /sbin; do mkdir -p $i; mount -t tmpfs none $i; done
              mkdir /run/systemd/system /etc/systemd/system
              bfs={Repository.Root}/bfs
              $bfs service install --mount /mnt/drive
              test -d /mnt/drive -a -x /sbin/mount.bfs
              $bfs service install --mount /mnt/drive -o allow_other
              [ ! -e /etc/fuse.conf ] || mount --bind /dev/null /etc/fuse.conf
              chown nobody $BFS_HOME
              ! $bfs service install --mount /mnt/drive -o allow_other 2>&1
              chown root $BFS_HOME
              $bfs service status
              $bfs service uninstall
              ls /etc/systemd/system | wc -l'
            """);
        Assert.Contains("needs the line 'user_allow_other' in /etc/fuse.conf, as nobody mounts the drive", output);
        Assert.Matches(@"bfs-mount-mnt-drive\.service +│ active", output);
        Assert.EndsWith("\n0\n", output);
        string[] told = File.ReadAllLines(Cluster.PathOf("told"));
        string[] install = ["daemon-reload", "enable", "restart"];
        Assert.Equal([.. install, .. install, "disable", "daemon-reload"], told.Select(line => line.Split(' ')[0]));
        Assert.Equal("restart -- bfs-mount-mnt-drive.service", told[5]);
    }

    /// <summary>By mount(8), whose helper only this test sees.</summary>
    [RootFact]
    public void A_drive_becomes_read_only_and_writable_again_while_it_is_mounted()
    {
        Cluster.Start("--no-rep", "--size", "64M");
        Cluster.Work(Cluster.Home, "chown nobody .");
        string drive = Cluster.Mount("drive", "-o", "allow_other"), helper = Cluster.PathOf("helper");
        // Root's mount leaves nothing that would keep the cluster's owner from mounting.
        Assert.Equal("", Cluster.Work(Cluster.Home, "find client ! -user nobody"));
        File.WriteAllText(helper, MountHelpers.Script([$"{Repository.Root}/bfs"], "mount-helper"));
        string output = Cluster.Work(drive, $"""
            echo 1 > file
            unshare --mount bash -euc '
              mount -t tmpfs none /sbin
              install {helper} /sbin/mount.fuse.bfs
              mount -o remount,ro {drive}
              ! touch file 2>&1
              mount -o remount,rw,noexec {drive}
              echo 2 >> file
              mount -o remount,noatime,exec {drive}
              findmnt -no VFS-OPTIONS {drive}
              exec 3>> file
              ! mount -o remount,ro {drive} 2>&1
              ! mount -o remount,sync {drive} 2>&1'
            cat file
            """);
        string[] lines = output.Split('\n');
        Assert.Contains("Read-only file system", lines[0]);
        Assert.Equal("rw,nosuid,nodev,relatime", lines[1]);
        Assert.Contains("open for writing", lines[2]);
        Assert.Contains("'sync': cannot change", lines[3]);
        Assert.EndsWith("\n1\n2\n", output);
    }

    private static string Get(HttpClient client, string path)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, path);
        using HttpResponseMessage response = client.Send(request);
        using var reader = new StreamReader(response.Content.ReadAsStream());
        return reader.ReadToEnd();
    }

    /// <summary>Starts a service, and waits until it says that it is ready.</summary>
    private Process Serve(string command)
    {
        Process service = Cluster.Launch("bash", "-c",
            $"NOTIFY_SOCKET='{Cluster.PathOf("notify")}' exec {command} 2>&1");
        _services.Add(service);
        byte[] message = new byte[100];
        int length = _notified.Receive(message);
        Assert.Equal("READY=1", Encoding.UTF8.GetString(message, 0, length));
        return service;
    }

    private static void End(Process service)
    {
        Process.Start("kill", ["-TERM", $"{service.Id}"]).WaitForExit();
        bool hasEnded = service.WaitForExit(ReadyMillis);
        Assert.True(hasEnded, "the service does not end");
        Assert.True(service.ExitCode == 0, service.StandardOutput.ReadToEnd());
    }
}
