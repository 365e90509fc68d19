using System.Text.Json;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>Limits on a real drive, with programs of an ordinary user and of root.</summary>
[Collection("Mounted")]
public sealed class QuotaTests : ClusterTest
{
    /// <summary>The user with a quota: an otherwise unused ID.</summary>
    private const string User = "54321";

    private const string AsUser = $"setpriv --reuid={User} --regid={User} --clear-groups";

    private const string Options = "allow_other";

    private readonly List<string[]> _limited = [];
    private string _drive = "";

    public QuotaTests() => SkipUnlessRoot("sets limits");

    private protected override void CleanUp() => _limited.ForEach(whom => Cluster.Bfs(["quota", "clear", .. whom]));

    private void Use(string drive)
    {
        _drive = drive;
        Work($"chmod 755 ..; mkdir home; chown {User}:{User} home");
    }

    private void Limit(params string[] arguments)
    {
        _limited.Add([.. arguments.TakeWhile(word => word is not ("--space" or "--files"))]);
        Bfs(["quota", "set", .. arguments]);
        ClusterFixture.WaitFor(() => Quotas().All(q => q.GetProperty("isCounted").GetBoolean()));
    }

    private List<JsonElement> Quotas() =>
        [.. JsonElement.Parse(Bfs("quota", "list", _drive, "--json"))
            .EnumerateArray()];

    private (long Bytes, long Files) Taken()
    {
        JsonElement quota = Quotas()[0];
        return (quota.GetProperty("bytes").GetInt64(), quota.GetProperty("files").GetInt64());
    }

    private string Work(string script) => Cluster.Work(_drive, script).Trim();

    /// <summary>A script of the limited user, in its directory.</summary>
    private string UserWork(string script) => Work($"cd home; {AsUser} bash -eu -o pipefail <<'END'\n{script}\nEND");

    [Fact]
    public void A_user_over_the_limit_is_told_by_each_program()
    {
        Use(BorrowDrive(Options));
        UserWork("mkdir old; seq 10 | split -l 1 - old/; head -c 1M /dev/zero > old/megabyte");
        Limit(_drive, "--user", User, "--space", "4M", "--files", "20");
        // With the directory in which they are.
        Assert.Equal(((1L << 20) + 4096, 13), Taken());

        // Close reports a failed background write; a write that comes after the failure is refused too.
        Assert.Equal("""
            dd: Disk quota exceeded
            fallocate: fallocate failed: Disk quota exceeded
            fits
            """, UserWork("""
            ! dd if=/dev/zero of=data bs=1M count=6 status=none 2>&1 | sed 's/: .*:/:/' | uniq
            rm data
            ! fallocate -l 6M room
            rm room
            truncate -s 1G holes
            cp --sparse=always holes copy
            head -c 2M /dev/zero > data; echo fits
            rm -r old holes copy data
            """));
        Assert.Equal((0L, 1L), Taken());
        Assert.Equal("touch: cannot touch '20': Disk quota exceeded\n19",
            UserWork("! touch $(seq 20); ls | wc -l; rm *"));
        Work("head -c 10M /dev/zero > home/by-root; chown 0 home; touch home/more");
        Assert.Equal((0L, 0L), Taken());
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Files_without_a_name_count_as_long_as_they_are_open()
    {
        Use(BorrowDrive(Options));
        Limit(_drive, "--user", User, "--space", "10M");
        string output = UserWork("""
            /usr/bin/env python3 - <<'PYTHON'
            import os
            unnamed = os.open(".", os.O_RDWR | os.O_TMPFILE, 0o600)
            removed = os.open("removed", os.O_RDWR | os.O_CREAT, 0o600)
            os.unlink("removed")
            for file in unnamed, removed:
                os.write(file, bytes(4 << 20))
                os.fsync(file)
            third = os.open("third", os.O_RDWR | os.O_CREAT, 0o600)
            try:
                os.write(third, bytes(4 << 20))
                os.fsync(third)
            except OSError as error:
                print(error.strerror)
            os.close(removed)
            os.ftruncate(third, 0)
            os.write(third, bytes(4 << 20))
            os.fsync(third)
            print("fits")
            PYTHON
            """);
        Assert.Equal("Disk quota exceeded\nfits", output);
        Assert.InRange(Taken().Bytes, 4 << 20, (4 << 20) + 20_000);
    }

    [Fact]
    public void A_limited_directory_shows_its_limit_and_survives_restarts()
    {
        Use(BorrowDrive(Options));
        Work("mkdir -p projects/one/deep; cp /etc/passwd projects/one/deep");
        Limit(Path.Combine(_drive, "projects", "one"), "--space", "8M", "--files", "50");
        Assert.Equal("/projects/one", Quotas()[0].GetProperty("directory").GetString());
        Assert.Equal((4096L, 3L), Taken());
        Assert.Equal("8192 4 8188 50",
            Work("df -k --output=size,used,avail,itotal projects/one/deep | tail -n 1 | xargs"));

        // Between limited directories programs copy.
        Assert.Equal("moved", Work("""
            head -c 1M /dev/urandom > outside; sum=$(md5sum < outside)
            ! ln outside projects/one/link 2> /dev/null
            mv outside projects/one/inside; [ "$(md5sum < projects/one/inside)" = "$sum" ]; echo moved
            """));
        Work("mkdir -p share/doc; seq 200 | split -l 1 - share/doc/");
        Assert.Contains("Disk quota exceeded", Work("! tar -cf - share/doc | tar -C projects/one -xf -"));

        long files = Taken().Files;
        Assert.InRange(files, 4, 50);
        Bfs("replica", "stop", "2");
        Work("rm -r projects/one/share; for i in $(seq 300); do echo $i > projects/one/$((i % 9)); done");
        (long Bytes, long Files) taken = Taken();
        Directory.Delete(Cluster.Files.Replica(new ReplicaId(2)), recursive: true);
        Bfs("replica", "start", "2");
        Cluster.AwaitCaughtUp();
        Cluster.PassCheckpoint(_drive);
        RestartEverything(_drive, "-o", Options);
        Assert.Equal(taken, Taken());
        Bfs("quota", "clear", Path.Combine(_drive, "projects", "one"));
        Assert.Empty(Quotas());
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_user_at_the_limit_blocks_no_other_and_a_dead_replica_changes_no_count()
    {
        Use(Cluster.Start("--size", "256M").Mount("drive", "-o", Options));
        Limit(_drive, "--user", User, "--files", "3");
        Limit(_drive, "--user", "54322", "--files", "100000");
        Work("mkdir other; chown 54322 other");
        string counts = Work($$"""
            (cd home; {{AsUser}} bash -c 'n=0; while [ ! -e ../enough ]; do : > $((n++)) || true; done; ls | wc -l' \
                2> /dev/null) &
            cd other
            setpriv --reuid=54322 --clear-groups bash -c 'for i in $(seq 1000); do echo $i > $i; done; ls | wc -l'
            touch ../enough; wait
            """);
        Assert.Equal("1000\n2", counts);
        KillReplica(0);
        UserWork("! touch a b c d");
        Assert.Equal(3, Quotas()[0].GetProperty("files").GetInt64());
        Assert.Equal(1001, Quotas()[1].GetProperty("files").GetInt64());
        Assert.DoesNotContain("lost", RelayLog);
        Assert.DoesNotContain("conflict", RelayLog);
    }

    [Fact]
    public void An_invalid_limit_is_refused_with_the_reason()
    {
        void Refused(string reason, params string[] arguments)
        {
            CommandResult result = Cluster.Bfs(["quota", .. arguments]);
            Assert.NotEqual(0, result.ExitCode);
            Assert.Contains(reason, result.Error);
        }
        Use(BorrowDrive(Options));
        string home = Path.Combine(_drive, "home");
        Refused("say how much", "set", home);
        Refused("no size", "set", home, "--space", "much");
        Refused("at least 1", "set", home, "--files", "0");
        Refused("root has no limits", "set", home, "--user", "root", "--files", "1");
        Refused("no user", "set", home, "--user", "who-is-that", "--files", "1");
        Refused("not on a drive", "set", "/", "--files", "1");
        Refused("no such limit", "clear", home);
        Limit(home, "--files", "10");
        Refused("do not nest", "set", _drive, "--files", "10");
        // The capability lets the user start the program from a checkout that only root can read.
        string asUser = Work($"{AsUser} --inh-caps +dac_override --ambient-caps +dac_override "
            + $"'{ClusterFixture.Program}' quota set home --files 5 || true");
        Assert.Contains("only root sets limits", asUser);
    }
}
