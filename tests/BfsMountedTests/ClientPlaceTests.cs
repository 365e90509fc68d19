using System.Text.RegularExpressions;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>Clients that come and go, share a key, or are confined.</summary>
[Collection("Operating")]
public sealed partial class ClientPlaceTests : ClusterTest
{
    [Fact]
    public void A_confined_machine_mounts_twice_with_one_key_and_is_removed_after_its_silence()
    {
        string drive = Cluster.Start("--size", "64M", "--clients", "1").Mount(), home = Cluster.PathOf("runner");
        Cluster.Work(drive, "mkdir -p builds/sub; echo inside > builds/sub/file; echo outside > secret");
        Bfs("snapshot", "create", "one");
        Assert.Contains("has no directory /missing", Cluster.Bfs("mount", Cluster.NewMountPoint("typo"), "-o",
            "subdir=missing").Error);
        Bfs("join", Invite("--subdir", "/builds/"), "--cluster", home);

        string own = Cluster.Mount("own", "--cluster", home);
        string backup = Cluster.Mount("backup", "--cluster", home, "-o", "snapshot=one,subdir=sub");

        Assert.Equal("sub\ninside\n", Cluster.Work(own, $"ls -A; cat {backup}/file; echo made > made"));
        Assert.Equal("made\n", Cluster.Work(drive, "cat builds/made"));
        Assert.DoesNotContain("1024", Bfs("sessions", "--cluster", home).Replace(Cluster.PathOf(""), ""));

        Bfs("join", Invite("--ephemeral", "5s"), "--cluster", Cluster.PathOf("silent"));
        ClusterFixture.WaitFor(() => Bfs("client", "list").Contains("revoked", StringComparison.Ordinal));
        Assert.Contains("was revoked after its silence", Bfs("events"));
        Assert.Contains("revoked", Cluster.Bfs("mount", Cluster.NewMountPoint("late"), "--cluster",
            Cluster.PathOf("silent")).Error);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void A_restore_through_a_mount_of_a_subdirectory_changes_what_that_mount_shows()
    {
        const string Spoil = "for file in x a/x a/y b/x b/c/x; do echo new > $file; done";
        string drive = Cluster.Start("--size", "64M", "--clients", "2").Mount();
        Cluster.Work(drive, "mkdir -p a b/c; " + Spoil.Replace("new", "old", StringComparison.Ordinal));
        Bfs("snapshot", "create", "one");
        string part = Cluster.Mount("part", "-o", "subdir=a");
        Bfs("client", "add", "--name", "runner", "--subdir", "b");
        string client = $"{Cluster.Config.Clients.Single(one => one.IsConfined).Id.Value}";
        string confined = Cluster.Mount("confined", "--client", client);

        string Restored(params string[] arguments)
        {
            Cluster.Work(drive, Spoil);
            Bfs(["snapshot", "restore", "one", .. arguments]);
            return Cluster.Work(drive, "grep -l old x a/x a/y b/x b/c/x || true");
        }

        Assert.Equal("a/x\n", Restored($"{part}/x"));
        Assert.Equal("a/x\na/y\n", Restored(part));
        Assert.Equal("b/x\n", Restored($"{confined}/x", "--mount", confined));
        Assert.Contains(" /b/c/x\n", Bfs("snapshot", "diff", "one", "--mount", confined));

        Bfs("unmount", confined);
        string both = Cluster.Mount("both", "--client", client, "-o", "subdir=c");
        Assert.Equal("b/c/x\n", Restored($"{both}/x"));

        Cluster.Work(drive, "mv a moved; sync .");
        Assert.Contains("may show another directory now", Cluster.Bfs("snapshot", "restore", "one", part).Error);

        Cluster.Work(drive, $"mkdir a; sync .; while [ -n \"$(ls '{part}')\" ]; do sleep 0.2; done");
        Bfs("snapshot", "restore", "one", part);
        Assert.Equal("x\ny\n", Cluster.Work(drive, "ls a"));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Five_times_as_many_clients_as_places_join_write_and_leave_and_the_state_does_not_grow()
    {
        const int Places = 2;
        Cluster.Init("--size", "64M", "--clients", "1");
        Cluster.Configure(config => config with { Clients = [.. config.Clients.Take(Places)] });
        Bfs("cluster", "start");
        string drive = Cluster.NewMountPoint("drive"), invitation = Invite("--uses", $"{5 * Places}");
        List<long> used = [];
        for (int i = 1; i <= 5 * Places; i++)
        {
            string[] home = ["--cluster", Cluster.PathOf($"runner{i}")];
            Bfs(["join", invitation, .. home]);
            Bfs(["mount", drive, .. home]);
            Assert.Equal($"{i}\n", Cluster.Work(drive, $"echo {i} >> log; sync log; wc -l < log"));
            Bfs(["unmount", drive, .. home]);
            Bfs("client", "revoke", $"{Limits.FirstClientId + 1}", "--keep-invitation");
            used.Add(Cluster.Status().GetProperty("usage").GetProperty("usedBytes").GetInt64());
        }

        Assert.Single(used.Skip(1).Distinct());
        Assert.DoesNotContain(Cluster.Config.Changes, change => change.AdmitsClient);
        Assert.Contains("used already", Cluster.Bfs("join", invitation, "--cluster", Cluster.PathOf("late")).Error);
        Assert.Contains("revoked", Cluster.Bfs("mount", drive, "--cluster", Cluster.PathOf("runner1")).Error);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void A_revoked_guest_cannot_join_again_with_its_invitation()
    {
        Cluster.Start("--size", "64M");
        string[] join = ["join", Invite("--name", "runner", "--uses", "5"), "--cluster", Cluster.PathOf("runner")];
        Bfs(join);

        Assert.Contains("withdrew its invitation", Bfs("client", "revoke", $"{Cluster.Config.Clients[^1].Id.Value}"));

        Assert.Contains("withdrawn", Cluster.Bfs(join).Error);
    }

    private string Invite(params string[] terms) => Invitation().Match(Bfs(["client", "invite", .. terms])).Value;

    [GeneratedRegex("bfs-invitation-[a-z0-9]+")]
    private static partial Regex Invitation();
}
