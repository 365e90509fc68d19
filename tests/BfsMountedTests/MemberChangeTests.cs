using System.Diagnostics;
using System.Globalization;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>Machines are replaced and clients come and go while a program writes to the drive.</summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
public sealed class MemberChangeTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    [Trait("Category", "Long")]
    public void Half_of_the_machines_are_replaced_and_clients_come_and_go()
    {
        string drive = _cluster.Start("--size", "64M").Mount();
        using Process writer = _cluster.Launch("bash", "-c", Scripts.WriteUntilEnough(drive));
        Replace(1);
        Replace(2);
        // Replica 0's monitor started before the replacements, and must reach the new machines.
        _cluster.Bfs("recover", "0").Succeeded();

        string laptop = CopyOfCluster("laptop");
        Assert.Contains("client 1032", _cluster.Bfs("client", "add", "--name", "laptop").Succeeded().Output,
            StringComparison.Ordinal);
        CopyMembers(laptop);
        File.Move(_cluster.Files.ClientKey(new ClientId(1032)),
            new ClusterDirectory(laptop).ClientKey(new ClientId(1032)));
        string elsewhere = _cluster.NewMountPoint("elsewhere");
        _cluster.Bfs("mount", elsewhere, "--cluster", laptop).Succeeded();
        _cluster.Work(elsewhere, "echo hello > greeting; cat file1");
        _cluster.Bfs("client", "revoke", "1032").Succeeded();
        Assert.Contains("Permission denied", _cluster.Work(drive,
            $"cat greeting; cat {elsewhere}/greeting || true"), StringComparison.Ordinal);
        Assert.Contains("was revoked", _cluster.Bfs("client", "list").Succeeded().Output, StringComparison.Ordinal);

        _cluster.Work(drive, "touch enough");
        Assert.True(int.Parse(writer.StandardOutput.ReadToEnd(), CultureInfo.InvariantCulture) > 0);
        writer.WaitForExit();
        Assert.Equal(0, writer.ExitCode);
        // Whoever mounts the drive now knows the new machines.
        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Bfs("mount", drive).Succeeded();
        Assert.Equal("hello\n", _cluster.Work(drive, "cat greeting"));
    }

    /// <summary>With the commands as they stand, one after the other.</summary>
    [Fact]
    public void A_replica_gets_another_key_on_the_same_machine_and_root_mounts_for_a_user()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "only root can mount for another user");
        string drive = _cluster.Start("--size", "64M").Mount();
        _cluster.Work(drive, "echo hello > greeting; mkdir of-user; chown 1000 of-user");
        int port = ClusterFile.Read(_cluster.Files.ClusterFile).Replicas[2].Port;
        _cluster.Bfs("replica", "replace", "2", "--host", "localhost", "--port", $"{port + 50}").Succeeded();
        _cluster.Bfs("replica", "start", "2").Succeeded();
        _cluster.Bfs("status", "--wait", "120").Succeeded();

        _cluster.Bfs("client", "add", "--name", "laptop", "--uid", "1000", "--gid", "1000", "--gid", "50")
            .Succeeded();
        Assert.Contains("in groups 1000, 50", _cluster.Bfs("client", "list").Succeeded().Output,
            StringComparison.Ordinal);
        string laptop = CopyOfCluster("laptop"), elsewhere = _cluster.NewMountPoint("elsewhere");
        File.Move(_cluster.Files.ClientKey(new ClientId(1032)),
            new ClusterDirectory(laptop).ClientKey(new ClientId(1032)));
        _cluster.Bfs("mount", elsewhere, "--cluster", laptop, "-o", "allow_other").Succeeded();
        _cluster.Work(_cluster.PathOf(""), "chmod 711 .");
        Assert.Equal("hello\n1000\n", _cluster.Work(drive, $"setpriv --reuid 1000 --clear-groups sh -c '"
            + $"cat {elsewhere}/greeting; echo new > {elsewhere}/of-user/file'; stat -c %u of-user/file"));

        // The laptop's kernel lets the user into both groups; the replicas only into the one that was granted.
        _cluster.Work(drive, "for g in 50 60; do echo $g > of-$g; chgrp $g of-$g; chmod 640 of-$g; done");
        Assert.Equal("50\nrefused\n1000\n", _cluster.Work(drive, "setpriv --reuid 1000 --regid 60 --groups 50 sh -c '"
            + $"cd {elsewhere}; cat of-50; cat of-60 2> /dev/null || echo refused; : > of-user/grouped'; "
            + "stat -c %g of-user/grouped"));
    }

    /// <summary>As when the replica learns of its replacement just before it is told to stop.</summary>
    [Fact]
    public void A_replica_that_ends_without_saving_is_replaced_all_the_same()
    {
        _cluster.Start("--size", "64M");
        int port = ClusterFile.Read(_cluster.Files.ClusterFile).Replicas[2].Port;
        _cluster.Work("/", $$"""
            replica={{_cluster.PidOf(2)}} bfs='dotnet {{ClusterFixture.Program}}'
            kill -STOP $replica
            $bfs replica replace 2 --host localhost --port {{port + 50}} &
            until grep -q '^ShdPnd:.*4000$' /proc/$replica/status; do sleep 0.05; done # SIGTERM
            kill -KILL $replica
            wait $!
            $bfs replica start 2
            $bfs status --wait 120
            """);
    }

    /// <summary>The replica's directory is lost with its key, and another one takes its place.</summary>
    private void Replace(int replica)
    {
        var id = new ReplicaId(replica);
        _cluster.Bfs("replica", "stop", $"{replica}").Succeeded();
        Directory.Delete(_cluster.Files.Replica(id), recursive: true);
        // One of the new machines has the address of the one before.
        int port = ClusterFile.Read(_cluster.Files.ClusterFile).Replicas[replica].Port - (replica == 2 ? 50 : 0);
        _cluster.Bfs("replica", "replace", $"{replica}", "--host", "127.0.0.1", "--port", $"{port + 50}").Succeeded();
        string machine = CopyOfCluster($"machine{replica}");
        File.Move(_cluster.Files.ReplicaKey(id), new ClusterDirectory(machine).ReplicaKey(id));
        _cluster.Bfs("replica", "start", $"{replica}", "--cluster", machine).Succeeded();
        _cluster.Bfs("status", "--wait", "120").Succeeded();
    }

    private string CopyOfCluster(string name)
    {
        var copy = new ClusterDirectory(_cluster.PathOf(name));
        Directory.CreateDirectory(copy.Keys);
        File.Copy(_cluster.Files.ClusterFile, copy.ClusterFile);
        CopyMembers(copy.Path);
        return copy.Path;
    }

    private void CopyMembers(string directory)
    {
        string members = Directory.CreateDirectory(new ClusterDirectory(directory).Members).FullName;
        foreach (string file in Directory.GetFiles(_cluster.Files.Members))
        {
            File.Copy(file, Path.Combine(members, Path.GetFileName(file)), overwrite: true);
        }
    }
}
