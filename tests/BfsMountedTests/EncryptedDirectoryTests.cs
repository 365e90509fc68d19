namespace BfsTests.Mounted;

/// <summary>The commands for encrypted directories, through the kernel. scripts/privacy-trial.sh does more.</summary>
[Collection("Operating")]
public sealed class EncryptedDirectoryTests : ClusterTest
{
    [Fact]
    [Trait("Category", "Slow")]
    public void A_directory_is_encrypted_granted_revoked_unlocked_and_replaced()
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
        Assert.Contains("needs --fingerprint",
            Cluster.Work(top, $"{ClusterFixture.Program} encryption grant . {other} < /dev/null || true"));
        Cluster.Grant(top, other);
        Cluster.Work(seen, "seq 3000 | cmp - list");

        Bfs("encryption", "revoke", top, other);
        Bfs("rewrite", top);
        Assert.Matches("^C[-_0-9A-Za-z]{64}\n$", Cluster.Work(seen, "ls"));
        Cluster.Work(seen, $"echo {recoveryKey} | {ClusterFixture.Program} encryption unlock .");
        Cluster.Work(seen, "seq 3000 | cmp - list; rm list");

        Assert.Contains("below the encrypted directory /private",
            Cluster.Bfs("client", "invite", "--subdir", "private/name").Error);
        Assert.Contains("started a new key for /private", Bfs("client", "revoke", other));
        Assert.DoesNotContain("former client", Bfs("encryption", "list", top));
        Assert.Contains("no grant", Bfs("encryption", "revoke", top, other));
        Assert.Contains("last grant for /private", Cluster.Bfs("client", "revoke", "1024").Error);

        Cluster.Work(first, "mv private moved; mkdir private");
        Assert.Contains("Required key not available", Cluster.Work(top, "touch new || true"));
        Assert.Contains("it knows /moved, /private", Cluster.Bfs("encryption", "accept", $"{top}s").Error);
        Bfs("encryption", "accept", top);
        Cluster.Work(top, "touch new");
    }
}
