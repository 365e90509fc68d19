namespace BfsTests.Mounted;

/// <summary>The commands for encrypted directories, through the kernel. scripts/privacy-trial.sh does more.</summary>
[Collection("Operating")]
public sealed class EncryptedDirectoryTests : ClusterTest
{
    [Fact]
    [Trait("Category", "Slow")]
    public void A_directory_is_encrypted_granted_revoked_and_unlocked()
    {
        string first = Cluster.Start("--size", "64M").Mount(), second = Cluster.Mount("other");
        string top = $"{first}/private", seen = $"{second}/private", other = "1025";
        Cluster.Work(first, "mkdir private; touch private/plain");
        Assert.Contains("is not empty", Cluster.Bfs("encryption", "enable", top).Error);
        Cluster.Work(top, "rm plain");
        string recoveryKey = Bfs("encryption", "enable", top).Trim();
        Cluster.Work(first, "seq 3000 > list; mv list private/");

        Assert.Matches("^B[-_0-9A-Za-z]{64}\n$", Cluster.Work(seen, "ls"));
        Assert.Contains("Required key not available", Cluster.Work(seen, "touch new || true"));
        Assert.Contains("no client", Cluster.Bfs("encryption", "grant", top, "nobody").Error);
        Cluster.Work(top, $"dotnet {ClusterFixture.Program} encryption grant . {other} < /dev/null");
        Cluster.Work(seen, "seq 3000 | cmp - list");

        Bfs("encryption", "revoke", top, other);
        Bfs("rewrite", top);
        Assert.Matches("^C[-_0-9A-Za-z]{64}\n$", Cluster.Work(seen, "ls"));
        Cluster.Work(seen, $"echo {recoveryKey} | dotnet {ClusterFixture.Program} encryption unlock .");
        Cluster.Work(seen, "seq 3000 | cmp - list; rm list");
    }
}
