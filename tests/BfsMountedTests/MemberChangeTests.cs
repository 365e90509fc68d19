using System.Diagnostics;
using System.Globalization;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>Machines are replaced and clients come and go while a program writes to the drive.</summary>
[Collection("Recovering")]
public sealed class MemberChangeTests : ClusterTest
{
    [Fact]
    [Trait("Category", "Long")]
    public void Half_of_the_machines_are_replaced_and_clients_come_and_go()
    {
        string drive = Cluster.Start("--size", "64M").Mount();
        using Process writer = Cluster.Launch("bash", "-c", Scripts.WriteUntilEnough(drive));
        Replace(1);
        Replace(2);
        // Replica 0's monitor started before the replacements, and must reach the new machines.
        Cluster.Recover(0).Succeeded();

        string laptop = CopyOfCluster("laptop");
        Assert.Contains("client 1032", Bfs("client", "add", "--name", "laptop"));
        CopyMembers(laptop);
        File.Move(Cluster.Files.ClientKey(new ClientId(1032)),
            new ClusterDirectory(laptop).ClientKey(new ClientId(1032)));
        string elsewhere = Cluster.NewMountPoint("elsewhere");
        Bfs("mount", elsewhere, "--cluster", laptop);
        Cluster.Work(elsewhere, "echo hello > greeting; cat file1");
        Bfs("client", "revoke", "1032");
        Assert.Contains("Permission denied", Cluster.Work(drive, $"cat greeting; cat {elsewhere}/greeting || true"));
        Assert.Contains("was revoked", Bfs("client", "list"));

        Cluster.Work(drive, "touch enough");
        Assert.True(int.Parse(writer.StandardOutput.ReadToEnd(), CultureInfo.InvariantCulture) > 0);
        writer.WaitForExit();
        Assert.Equal(0, writer.ExitCode);
        // Whoever mounts the drive now knows the new machines.
        Bfs("unmount", drive);
        Bfs("mount", drive);
        Assert.Equal("hello\n", Cluster.Work(drive, "cat greeting"));
    }

    [Fact]
    public void Replicas_get_new_keys_on_the_same_machine_and_root_mounts_for_a_user()
    {
        SkipUnlessRoot("can mount for another user");
        string drive = Cluster.Start("--size", "64M").Mount();
        Cluster.Work(drive, "echo hello > greeting; mkdir of-user; chown 1000 of-user");
        int port = Cluster.Config.Replicas[2].Port;
        Bfs("replica", "replace", "2", "--host", "localhost", "--port", $"{port + 50}");
        Bfs("replica", "start", "2");
        Cluster.AwaitCaughtUp();

        Bfs("client", "add", "--name", "laptop", "--uid", "1000", "--gid", "1000", "--gid", "50");
        Assert.Contains("in groups 1000, 50", Bfs("client", "list"));
        string laptop = CopyOfCluster("laptop"), elsewhere = Cluster.NewMountPoint("elsewhere");
        File.Move(Cluster.Files.ClientKey(new ClientId(1032)),
            new ClusterDirectory(laptop).ClientKey(new ClientId(1032)));
        Bfs("mount", elsewhere, "--cluster", laptop, "-o", "allow_other");
        Cluster.Work(Cluster.PathOf(""), "chmod 711 .");
        Assert.Equal("hello\n1000\n", Cluster.Work(drive, $"setpriv --reuid 1000 --clear-groups sh -c '"
            + $"cat {elsewhere}/greeting; echo new > {elsewhere}/of-user/file'; stat -c %u of-user/file"));

        // The laptop's kernel lets the user into both groups; the replicas only into the one that was granted.
        Cluster.Work(drive, "for g in 50 60; do echo $g > of-$g; chgrp $g of-$g; chmod 640 of-$g; done");
        Assert.Equal("50\nrefused\n1000\n", Cluster.Work(drive, "setpriv --reuid 1000 --regid 60 --groups 50 sh -c '"
            + $"cd {elsewhere}; cat of-50; cat of-60 2> /dev/null || echo refused; : > of-user/grouped'; "
            + "stat -c %g of-user/grouped"));
        ReplaceAReplicaThatEndsWithoutSaving(1);
    }

    /// <summary>As when the replica learns of its replacement just before it is told to stop.</summary>
    private void ReplaceAReplicaThatEndsWithoutSaving(int id)
    {
        int port = Cluster.Config.Replicas[id].Port;
        Cluster.Work("/", $$"""
            replica={{Cluster.PidOf(id)}} bfs='{{ClusterFixture.Program}}'
            kill -STOP $replica
            $bfs replica replace {{id}} --host localhost --port {{port + 50}} &
            until grep -q '^ShdPnd:.*4000$' /proc/$replica/status; do sleep 0.05; done # SIGTERM
            kill -KILL $replica
            wait $!
            """);
        Cluster.StartReplicas(id);
        Cluster.AwaitCaughtUp();
    }

    /// <summary>The replica's directory is lost with its key, and another one takes its place.</summary>
    private void Replace(int replica)
    {
        var id = new ReplicaId(replica);
        Bfs("replica", "stop", $"{replica}");
        Directory.Delete(Cluster.Files.Replica(id), recursive: true);
        // One of the new machines has the address of the one before.
        int port = Cluster.Config.Replicas[replica].Port - (replica == 2 ? 50 : 0);
        Bfs("replica", "replace", $"{replica}", "--host", "127.0.0.1", "--port", $"{port + 50}");
        string machine = CopyOfCluster($"machine{replica}");
        File.Move(Cluster.Files.ReplicaKey(id), new ClusterDirectory(machine).ReplicaKey(id));
        Bfs("replica", "start", $"{replica}", "--cluster", machine);
        Cluster.AwaitCaughtUp();
    }

    private string CopyOfCluster(string name)
    {
        var copy = new ClusterDirectory(Cluster.PathOf(name));
        Directory.CreateDirectory(copy.Keys);
        File.Copy(Cluster.Files.ClusterFile, copy.ClusterFile);
        CopyMembers(copy.Path);
        return copy.Path;
    }

    private void CopyMembers(string directory)
    {
        string members = Directory.CreateDirectory(new ClusterDirectory(directory).Members).FullName;
        foreach (string file in Directory.GetFiles(Cluster.Files.Members))
        {
            File.Copy(file, Path.Combine(members, Path.GetFileName(file)), overwrite: true);
        }
    }
}
