using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>
/// What people have stored opens whole in every later version. The archives in Stored are cluster directories that the
/// first build of a format made, without programs and logs; they are never made anew.
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class StoredClusterTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData("format2-clean")]
    [InlineData("format2-killed")]
    public void A_drive_that_the_first_build_of_its_format_made_opens_whole(string stored)
    {
        Unpack(stored);
        _cluster.Bfs("cluster", "start").Succeeded();
        string drive = _cluster.Mount();
        AssertWhole(drive);
        _cluster.Work(drive, "echo new > new; echo more >> folder/file; rm folder/50");

        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Bfs("cluster", "stop").Succeeded();
        _cluster.Bfs("cluster", "start").Succeeded();
        _cluster.Bfs("mount", drive).Succeeded();
        Assert.Equal("new\nwhat people stored\nmore\n40\n",
            _cluster.Work(drive, "cat new hard; ls folder | wc -l"));
    }

    /// <summary>
    /// The last build before large files were freed by and by, and names were made on a full drive, was killed after it
    /// had refused and removed such: its log is executed as it did that.
    /// </summary>
    [Fact]
    public void What_an_earlier_build_logged_is_executed_as_that_did()
    {
        Unpack("rules1-killed");
        _cluster.Bfs("cluster", "start").Succeeded();
        string drive = _cluster.Mount();
        Assert.Equal("after\nfolder\nheld\nnumbers\ntail\nwider\nafter\nheld\n300\n", _cluster.Work(drive, """
            ls
            cat after held/file
            stat -c %s folder/50
            cmp numbers <(head -c 1000000 /dev/zero | tr '\0' n)
            cmp tail <(head -c 1M /dev/zero | tr '\0' t)
            cmp wider <(head -c 700000 /dev/zero | tr '\0' w)
            for i in {1..40}; do [ "$(cat folder/$i)" = $i ]; done
            rm tail wider
            """));
        _cluster.PassCheckpoint(drive);
    }

    private void AssertWhole(string drive)
    {
        Assert.Equal("""
            drwxrwxr-x 2 folder
            -rw-rw-r-- 1 numbers
            -rw-r--r-- 1 sparse
            -rw-r--r-- 1 Übung 漢字.txt
            drwxr-xr-x 2 empty
            -rw-r--r-- 2 hard
            lrwxrwxrwx 1 link

            """, _cluster.Work(drive, """
            for name in folder numbers sparse 'Übung 漢字.txt' empty hard link; do stat -c '%A %h %n' "$name"; done
            """));
        Assert.Equal("what people stored\ngrößer 漢字\n1048576\n41\n", _cluster.Work(drive, """
            cat link 'Übung 漢字.txt'
            cmp numbers <(seq 20000)
            cmp sparse <(head -c 1M /dev/zero)
            [ folder/file -ef hard ]
            stat -c %s sparse
            ls folder | wc -l
            for i in {1..9} {20..50}; do [ "$(cat folder/$i)" = $i ]; done
            """));
    }

    /// <summary>Its ports may be in use here, so that it gets others.</summary>
    private void Unpack(string stored)
    {
        _cluster.Bfs("cluster", "init").Succeeded();
        IReadOnlyList<ReplicaInfo> free = ClusterFile.Read(_cluster.Files.ClusterFile).Replicas;
        Directory.Delete(_cluster.Home, recursive: true);
        Directory.CreateDirectory(_cluster.Home);
        string archive =
            Path.Combine(ClusterFixture.Project, "tests", "BfsTests", "Mounted", "Stored", $"{stored}.tar.gz");
        _cluster.Work(_cluster.Home, $"tar -xzf '{archive}'");
        ClusterConfig config = ClusterFile.Read(_cluster.Files.ClusterFile);
        ClusterFile.Write(_cluster.Files.ClusterFile, config with
        {
            Replicas = [.. config.Replicas.Select((r, i) => r with { Port = free[i].Port })],
            WatchdogSeconds = 0,
        });
    }
}
