namespace BfsTests.Mounted;

/// <summary>The commands of docs/operate/operating.md, "Several machines", in network namespaces.</summary>
[Trait("Category", "Mounted")]
[Trait("Category", "Long")]
[Collection("Operating")]
public sealed class JoinOverHostsTests : IDisposable
{
    /// <summary>Only printed lines pass between the hosts, and each runs at most two commands.</summary>
    private const string Script = """
        netns=$1 program=$2
        bfs_on() { nsenter --net="$1.net" "$program" "${@:2}" --cluster "$PWD/$1" | tee "$1.out"; }
        invitation() { until grep -so 'bfs-invitation-[a-z0-9]*' a.out; do sleep 0.1; done; }

        "$netns" switch
        echo 127.0.0.1 localhost >hosts
        mount --bind hosts /etc/hosts
        i=0
        for host in a b c d laptop; do
          "$netns" plug "$PWD/$host.net" "to-$host" "198.51.100.1$i/24"
          echo "198.51.100.1$i $host.example" >>hosts
          nsenter --net=$host.net nft "table ip filter { chain in { type filter hook input priority 0; policy drop
            iif lo accept; ct state established,related accept; udp dport $((7000 + i++)) accept; }; }
            table ip loss { chain in { type filter hook input priority -1; iif eth0 numgen random mod 10 0 drop; }; }"
        done

        bfs_on a cluster create --size 64M --hosts a.example,b.example,c.example,d.example & founders=($!)
        for host in b c d; do bfs_on $host join "$(invitation)" & founders+=($!); done
        for founder in "${founders[@]}"; do wait "$founder"; done
        [ "$(grep -h 'fingerprint is' [abcd].out | uniq -c | awk '{ print $1 }')" = 4 ]

        for host in a b c d laptop; do nsenter --net=$host.net nft delete table ip loss; done
        bfs_on a client invite --uid 1000
        grep 'still to sign: operator-1 (on b.example)' a.out
        bfs_on b sign "$(grep -o 'bfs-proposal-[a-z0-9]*' a.out)" </dev/null
        bfs_on laptop join "$(invitation)"
        mkdir drive
        chmod a+x .
        bfs_on laptop mount "$PWD/drive" -o allow_other
        head -c 2200000 /dev/urandom >data
        setpriv --reuid 1000 --regid 1000 --clear-groups sh -ec \
          'dd of=drive/file bs=64k conv=fsync; dd if=drive/file bs=64k iflag=direct' <data | cmp - data
        """;

    private readonly TempDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    /// <summary>Each host admits only its replica's UDP port, and loses a tenth of its packets at first.</summary>
    [RootFact]
    public void Founders_behind_firewalls_find_their_places_by_name_despite_packet_loss()
    {
        Assert.SkipUnless(File.Exists("/usr/sbin/nft"), "needs nft (package nftables)");
        File.WriteAllText(_directory.File("script"), Script);
        // Processes, mounts and networks end with these namespaces.
        Shell.Run(_directory.Path, "timeout -k 5 300 unshare --mount --net --pid --fork --kill-child --mount-proc "
            + $"bash -euxo pipefail script '{Repository.Root}/scripts/netns.sh' '{ClusterFixture.Program}'");
    }
}
