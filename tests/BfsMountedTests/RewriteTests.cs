using System.Diagnostics;

namespace BfsTests.Mounted;

/// <summary>Changing the layout of a drive, converting its files, and comparing them with snapshots.</summary>
[Collection("Operating")]
public sealed class RewriteTests : ClusterTest
{
    private const string Describe = "find . -type f -print0 | sort -z | xargs -0 stat -c '%n %s %y %a'; "
        + "find . -type f -print0 | sort -z | xargs -0 cat | md5sum";

    [Fact]
    [Trait("Category", "Slow")]
    public void Files_are_converted_without_a_change_of_their_content()
    {
        Cluster.Start("--size", "256M", "--data", "pages");
        string drive = Cluster.Mount(), other = Cluster.Mount("other");
        Cluster.Work(drive, """
            mkdir sub; echo small > small; ln -s /dev/zero link; mkfifo fifo
            head -c 2500K /dev/urandom > large; chmod 4555 large
            head -c 1M /dev/urandom > sub/$'caf\351'
            truncate -s 9M sparse; echo a | dd of=sparse bs=1M seek=5 conv=notrunc status=none
            """);
        string before = Cluster.Work(drive, Describe), sparse = Cluster.Work(drive, "stat -c %b sparse");
        Assert.Contains("keeps new data in pages", Cluster.Bfs("rewrite", drive).Error);
        Assert.Contains("is not on a drive", Cluster.Bfs("rewrite", Cluster.Home).Error);
        Bfs("snapshot", "create", "pages");

        Assert.Contains("data is copies from now on; it was pages\nthis holds for new writes",
            Bfs("cluster", "set", "data", "copies"));
        Assert.Contains("is in a snapshot", Cluster.Bfs("rewrite", $"{drive}/.snapshots/pages").Error);
        Assert.Contains("of 2 files as copies", Bfs("rewrite", drive));
        Assert.Contains("nothing was rewritten", Bfs("rewrite", drive));
        if (!TestedCluster.IsCrashOnly)
        {
            Bfs("cluster", "set", "data", "coded");
            Assert.Contains("of 2 files coded", Bfs("rewrite", $"{drive}/large", $"{drive}/sub"));
        }
        Assert.Equal(before, Cluster.Work(other, Describe));
        Assert.Equal(sparse, Cluster.Work(other, "stat -c %b sparse"));

        RequireDifferences(drive, other);
        RequireThatNoWriteIsUndone(Cluster.Mount(), Cluster.Mount("other"));
        RequireThatNamesNeedNotBeUtf8(drive);
    }

    private void RequireThatNamesNeedNotBeUtf8(string drive)
    {
        string said = Cluster.Work(drive, $$"""
            bfs() { '{{ClusterFixture.Program}}' "$@" 2>&1; }
            mkdir legacy; cd legacy; mkdir $'\340' $'\341'
            for name in *; do head -c 1M /dev/urandom > "$name/file"; sync "$name/file"; done
            mkdir $'\342'; bfs encryption enable $'\342'
            bfs quota set $'\341' --files 9
            bfs cluster set data copies --cluster '{{Cluster.Home}}'
            bfs rewrite $'\340' $'\341'
            cd $'\340'; bfs cluster init --cluster new || true
            """);
        Assert.All([@"encrypted \342", @"limited \341", @"legacy/\340/new' is not UTF-8"],
            line => Assert.Contains(line, said));
        Assert.Contains(TestedCluster.IsCrashOnly ? "nothing was rewritten" : "of 2 files as copies", said);
    }

    /// <summary>Leaves the drive unmounted.</summary>
    private void RequireDifferences(string drive, string other)
    {
        Assert.Empty(Differences("pages"));
        Bfs("snapshot", "create", "chunks");
        Cluster.Work(drive, """
            chmod u+w large; printf changed | dd of=large bs=1 seek=2000000 conv=notrunc status=none
            dd if=$(echo sub/caf*) of=$(echo sub/caf*) bs=100 skip=700 seek=700 count=1 conv=notrunc status=none
            """);
        string[] expected = ["content /large", @"attributes /sub/caf\351"];
        Assert.Equal(expected, Differences("chunks"));
        Bfs("unmount", drive);
        Bfs("unmount", other);
        Assert.Equal(expected, Differences("pages"));
    }

    private void RequireThatNoWriteIsUndone(string drive, string other)
    {
        const int Writes = 60;
        using Process writer = Cluster.Launch("bash", "-c", $"""
            set -e; cd '{other}'
            for i in $(seq 0 {Writes - 1}); do
              printf %08d $i | dd of=large bs=8 seek=$i conv=notrunc status=none; sleep 0.0$((i % 10))
            done
            """);
        while (!writer.HasExited)
        {
            CommandResult rewrite = Cluster.Bfs("rewrite", $"{drive}/large");
            Assert.True(rewrite.ExitCode == 0 || rewrite.Error.Contains("it keeps changing"), rewrite.Error);
        }
        Assert.Equal(0, writer.ExitCode);
        Bfs("rewrite", drive);
        Assert.Equal(string.Concat(Enumerable.Range(0, Writes).Select(i => $"{i:D8}")),
            Cluster.Work(drive, $"head -c {8 * Writes} large"));
    }

    private string[] Differences(string snapshot) => [.. Bfs("snapshot", "diff", snapshot).Split('\n')
        .Where(line => line.Contains(" /")).Select(line => string.Join(' ', line.Split(' ').Where(w => w.Length > 0)))];
}
