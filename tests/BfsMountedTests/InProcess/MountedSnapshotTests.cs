namespace BfsTests.Mounted.InProcess;

/// <summary>Ordinary programs on snapshots, through the real kernel.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class MountedSnapshotTests : IDisposable
{
    /// <summary>Defines "refused ERROR COMMAND...".</summary>
    private const string Refused = """
        export LC_ALL=C
        refused() {
          if said=$("${@:2}" 2>&1) || [[ $said != *"$1"* ]]; then echo "${*:2}: $said"; exit 1; fi
        }

        """;

    private readonly TestDrive _service = new() { FollowsWallClock = true };

    public void Dispose() => _service.Dispose();

    [MountedFact]
    public void Programs_read_snapshots_and_cannot_change_them()
    {
        using MountedDrive live = new(_service[0]);
        live.Run("""
            mkdir -p t/d; echo old > t/f; ln t/f t/d/hard; ln -s f t/soft; chmod 640 t/f
            head -c 700000 /dev/urandom > t/big; cp /bin/echo t/echo; cp -a t expected; test ! -e .snapshots
            """);
        uint first = _service.TakeSnapshot("a");
        live.Run("echo new > t/f; rm t/big");
        _service.TakeSnapshot("b");
        live.Run(Refused + """
            s=.snapshots/a/t
            diff -r --no-dereference $s expected; test "$(ls -A | xargs)" = "expected t"
            refused differ diff -q $s/f t/f; refused differ diff -q $s/f .snapshots/b/t/f
            test "$(find .snapshots -name hard | sort | xargs)" = "$(echo .snapshots/{a,b}/{expected,t}/d/hard)"
            cp -a $s copy; mkdir untarred; tar -C $s -c . | tar -C untarred -xp
            for made in copy untarred; do
              diff -r --no-dereference $made expected; test $made/f -ef $made/d/hard; test $(stat -c %a $made/f) = 640
            done
            cp $s/f t/; test $(cat t/d/hard) = old
            test $($s/echo runs) = runs; flock -s $s/f true
            for change in "touch $s/f" "touch $s/new" "chmod 600 $s/f" "rm $s/f" "mv $s/f t/g" "mv t/f $s" "cp t/f $s/f"
            do refused Read-only $change; done
            refused cross-device ln $s/f t/g; refused exists mkdir .snapshots
            """);

        using MountedDrive backup = new(_service[1], "snapshot=a");
        backup.Run(Refused + $"""
            diff -r --no-dereference t expected; test "$(ls -a | xargs)" = ". .. expected t"; test ! -e .snapshots
            test $(stat -c %i t/f) = $(stat -c %i '{live.Directory}/t/f'); test ! -w t/f; refused Read-only touch t/f
            """);
        _service.DeleteSnapshot(first);
        MountedDrive.RunElsewhere(Refused
            + $"f='{backup.Directory}/t/f'; while cat $f > /dev/null 2>&1; do sleep 0.1; done; refused Stale cat $f");
        Assert.Equal("", backup.Unmount());
        Assert.Equal("the drive has no snapshot named 'a'; bfs snapshot list shows those that it has",
            Assert.Throws<InvalidOperationException>(() => new MountedDrive(_service[1], "snapshot=a",
                directory: backup.Directory)).Message);
    }

    [MountedFact]
    public void A_drive_that_snapshots_have_filled_refuses_changes_and_can_be_read()
    {
        using TestDrive small = new(16 << 20) { FollowsWallClock = true };
        string seen;
        using (MountedDrive drive = new(small[0]))
        {
            drive.Run("head -c 2000000 /dev/zero > zeros; echo small > small");
            small.TakeSnapshot("a");
            seen = drive.Run(Refused + """
                refused "No space" cp /dev/zero filler
                cat zeros > /dev/null
                refused "No space" dd if=/dev/urandom of=zeros bs=1M count=1 conv=notrunc
                cmp -n 2000000 /dev/zero .snapshots/a/zeros; cksum zeros
                """);
            Assert.Equal("", drive.Unmount());
        }
        using MountedDrive again = new(small[0]);
        // No cache has kept what was refused.
        Assert.Equal(seen, again.Run("cksum zeros"));
        again.Run("test $(cat small) = small; sync small; rm filler; chmod 600 small; echo more >> small");
    }
}
