namespace BfsTests.Mounted;

/// <summary>
/// Several mounts that work on the same files, each with what it knows of them (docs/internals/leases.md, "Leases").
/// The kernel keeps no attributes and names here, so that each system call asks the relay.
/// </summary>
[Collection("Mounted")]
public sealed class SharedDriveTests : ClusterTest
{
    private const string Fresh = "attr_timeout=0,entry_timeout=0";

    [Fact]
    public void A_change_on_another_mount_is_seen_by_the_next_system_call()
    {
        (string first, string second) = BorrowTwoDrives(Fresh);
        string output = Cluster.Work(first, $$"""
            here={{first}} there={{second}}
            for i in $(seq {{TestSize.Of(8, longRun: 25)}}); do
              for side in here there; do
                mine=${!side}; [ $side = here ] && other=$there || other=$here
                name=f$((i % 7))
                [ ! -e $other/new$i$side ] && [ ! -e $mine/new$i$side ]
                echo "$i $side" > $mine/$name
                [ "$(cat $other/$name)" = "$i $side" ]
                touch $mine/new$i$side
                [ -e $other/new$i$side ]
                chmod 600 $mine/new$i$side
                [ $(stat -c %a $other/new$i$side) = 600 ]
                [ $(ls $other | grep -c "^new$i$side$") = 1 ]
                mv $other/new$i$side $other/old
                [ ! -e $mine/new$i$side ] && [ -e $mine/old ]
                rm $other/old
                [ ! -e $mine/old ]
              done
            done
            echo all seen
            """);
        Assert.Equal("all seen\n", output);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_mount_that_was_suspended_sees_what_changed_meanwhile_and_holds_nobody_up_for_long()
    {
        (string first, string second) = BorrowTwoDrives(Fresh);
        int relay = Relay(mount: 1);
        string output = Cluster.Work(first, $"""
            for i in $(seq 5); do
              echo old$i > file; ls -l {second} > /dev/null; [ "$(cat {second}/file)" = old$i ]
              kill -STOP {relay}
              trap 'kill -CONT {relay}' EXIT
              echo new$i > file
              kill -CONT {relay}
              [ "$(cat {second}/file)" = new$i ]
            done
            echo seen
            """);
        Assert.Equal("seen\n", output);
    }
}
