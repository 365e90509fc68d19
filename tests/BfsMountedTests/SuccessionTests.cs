using BfsCore.Platform;

namespace BfsTests.Mounted;

/// <summary>docs/operate/disasters.md: a new cluster on an old one's drive.</summary>
/// <remarks>scripts/succession-trial.sh does that on several hosts.</remarks>
[Collection("Restarting")]
public sealed class SuccessionTests : ClusterTest
{
    private const string Describe = "find . .snapshots/* -type f -printf '%i %m %T@ ' -exec sha256sum {} \\; | sort";

    [Fact]
    public void A_sealed_coded_drive_continues_on_three_crash_only_replicas_with_its_clients()
    {
        Cluster.Start("--size", "128M", "--clients", "1", "--tolerate", "byzantine", "--data", "coded");
        string drive = Cluster.Mount(), next = Cluster.PathOf("next"), client = Cluster.PathOf("client");
        Cluster.Work(drive, "mkdir tree; seq 500000 > tree/large; echo old > small; sync small");
        Bfs("quota", "set", $"{drive}/tree", "--space", "50M");
        Bfs("snapshot", "create", "one");
        string before = Cluster.Work(drive, $"echo new > small; {Describe}");
        Assert.Contains("Unmount them first", Cluster.Bfs("cluster", "seal").Error);
        Bfs("unmount", drive);
        Bfs("cluster", "seal", "--force");
        using var ports = new PortRange();
        string[] found =
            ["cluster", "init", "--cluster", next, "--port", $"{ports.First}", "--tolerate", "crashes", "--from"];

        using (ProcessLock.TryTake(Path.Combine(Directory.CreateDirectory(next).FullName, "origin.lock")))
        {
            // The lock excludes only other processes.
            CommandResult second = Cluster.Run(ClusterFixture.Program, [.. found, Cluster.Home]);
            Assert.Contains("is founding a cluster", second.Error);
        }
        Assert.Contains("runs, so its drive may change", Cluster.Bfs([.. found, Cluster.Home]).Error);
        Cluster.AwaitCaughtUp();
        Bfs("cluster", "stop");
        Assert.Contains("2 different replicas", Cluster.Bfs([.. found, Cluster.Files.Replica(new(0))]).Error);
        string refusal = Cluster.Bfs([.. found, Cluster.Home, "--size", "64M"]).Error;
        Assert.Contains("cannot shrink", refusal);
        Assert.Contains("it confirms the chosen state", refusal);
        // What a killed command leaves, and directories that have only their fragments.
        Cluster.Work(next, "mkdir -p replica-5/origin; echo x > replica-5/origin/state.image");
        Cluster.Work(Cluster.Home, "rm replica-{1,2,3}/{state.*,votes.*}");
        const string Stored = "find . -type f -printf '%p %s %T@\\n' | sort";
        string stored = Cluster.Work(Cluster.Home, Stored);
        Assert.Contains("was sealed", Bfs([.. found, Cluster.Home, "--keep-clients", "--size", "1G"]));
        Assert.Equal(stored, Cluster.Work(Cluster.Home, Stored));
        Assert.False(Directory.Exists($"{next}/replica-5/origin"));

        Bfs("cluster", "start", "--cluster", next);
        Cluster.Work(Cluster.Home, $"mkdir {client}; cp -r --parents cluster.json members keys/client-* {client}");
        Bfs("join", $"{next}/cluster.json", "--cluster", client);
        Bfs("mount", drive, "--cluster", client);
        Assert.Equal(before, Cluster.Work(drive, Describe));
        Assert.Contains("50 MiB", Bfs("quota", "list", drive));
        Cluster.Work(drive, "cp tree/large copy; sync copy");
        Bfs("unmount", drive, "--cluster", client);
        Bfs("cluster", "stop", "--cluster", next);
        // A rescue must not depend on the cluster file, which has the origin.
        Cluster.Work(next, "cp -a replica-1 ../alone; rm ../alone/state.cluster.json");
        Assert.False(Rescued.Check(Cluster.PathOf("alone")).IsDamaged);
    }
}
