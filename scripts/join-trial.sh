#!/usr/bin/env bash
# Sets up a drive on several machines as the manual says, without copying a file. See usage below.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<CUT
Usage: scripts/join-trial.sh

Runs the commands of docs/operate/operating.md, "Several machines", on four hosts and a client in network namespaces of their
own, with at most two commands on each. Only printed lines pass between them. User 1000 then writes and reads a file,
and a fifth host, behind NAT, replaces a replica by invitation. Needs root, ip and nft. Everything is removed at the
end.

The exit code is 0 only if the drive works after each step, and no private key is found on two machines.
CUT
}

case "${1:-}" in
  '' | --inside) ;;
  -h | --help) usage; exit 0 ;;
  *) misused "unknown argument '$1'" ;;
esac

find_dotnet || die "dotnet is not found; install the .NET 10 SDK"
if [ $# = 0 ]; then
  [ "$(id -u)" = 0 ] || die "run this as root"
  command -v nft >/dev/null || die "nft is not found; install nftables"
  build_if_needed
  scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-join-XXXXXX")
  trap 'rm -rf "$scratch"' EXIT
  # Processes, mounts and networks end with these namespaces.
  timeout -k 5 600 unshare --mount --net --pid --fork --kill-child --mount-proc "$0" --inside "$scratch"
  exit
fi
scratch=$2
drive=$scratch/drive

on() { nsenter --net="/run/netns/$1" "${@:2}"; }

# bfs_on MACHINE ARGUMENTS...: an operator's command. It is counted, and shown with its output when it ends.
bfs_on() {
  local code=0
  echo "$1" >>"$scratch/commands"
  BFS_HOME=$scratch/$1 on "$1" dotnet "$BFS_DLL" "${@:2}" >"$scratch/$1.out" 2>&1 || code=$?
  say "$1\$ bfs ${*:2}
$(sed 's/^/    /' "$scratch/$1.out")"
  return $code
}

# invitation_of MACHINE: the invitation that its last command has printed, as soon as it has.
invitation_of() {
  for _ in $(seq 600); do
    grep -so 'bfs-invitation-[a-z0-9]*' "$scratch/$1.out" && return
    sleep 0.1
  done
  die "$1 has printed no invitation"
}

# machine NAME: a network namespace.
machine() {
  ip netns add "$1"
  on "$1" ip link set lo up
}

# connect NAME NUMBER: puts a machine on the public network.
connect() {
  machine "$1"
  ip link add "to-$1" type veth peer name eth0 netns "$1"
  ip link set "to-$1" master public up
  on "$1" ip address add "198.51.100.$2/24" dev eth0
  on "$1" ip link set eth0 up
}

# works WHAT: user 1000 writes and syncs a new file; it is read back past the kernel's cache.
works() {
  local file=$drive/file-$RANDOM
  head -c 200000 /dev/urandom >"$scratch/data"
  timeout 60 setpriv --reuid 1000 --regid 1000 --clear-groups bash -c \
    "dd of='$file' bs=64k conv=fsync status=none && dd if='$file' bs=64k iflag=direct status=none" \
    <"$scratch/data" | cmp - "$scratch/data" || die "the drive does not work $1"
  say "== the drive works $1"
}

mkdir -p /run/netns
mount -t tmpfs none /run/netns
ip link add public type bridge
ip link set public up
echo "127.0.0.1 localhost" >"$scratch/hosts"
number=10
for name in a b c d laptop router; do
  connect $name $number
  echo "198.51.100.$((number++)) ${name/router/e}.example" >>"$scratch/hosts"
done
mount --bind "$scratch/hosts" /etc/hosts
machine e
on router ip link add inside type veth peer name eth0 netns e
on router ip address add 10.0.0.1/24 dev inside
on router ip link set inside up
on router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
on router nft -f - <<CUT
table ip nat {
  chain in { type nat hook prerouting priority dstnat; iifname eth0 udp dport 7003 dnat to 10.0.0.2; }
  chain out { type nat hook postrouting priority srcnat; oifname eth0 masquerade; }
}
CUT
on e ip address add 10.0.0.2/24 dev eth0
on e ip link set eth0 up
on e ip route add default via 10.0.0.1
# Each host admits only its replica's port, and loses a tenth of its datagrams while the cluster is founded.
port=7000
for name in a b c d; do
  on $name nft -f - <<CUT
table ip filter {
  chain in { type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept;
    udp dport $((port++)) accept; }
}
table ip loss { chain in { type filter hook input priority -1; iifname eth0 numgen random mod 10 0 drop; }; }
CUT
done

bfs_on a cluster create --hosts a.example,b.example,c.example,d.example &
founders=($!)
invitation=$(invitation_of a)
for name in b c d; do
  bfs_on $name join "$invitation" &
  founders+=($!)
done
for pid in "${founders[@]}"; do wait "$pid" || die "a founder has failed"; done
for name in a b c d; do on $name nft delete table ip loss; done
[ "$(cat "$scratch"/[abcd].out | grep "fingerprint is" | uniq -c | awk '{ print $1 }')" = 4 ] ||
  die "the founders show different fingerprints"

bfs_on a client invite --uid 1000
bfs_on laptop join "$(invitation_of a)"
mkdir "$drive"
chmod a+x "$scratch"
bfs_on laptop mount "$drive" -o allow_other
works "for user 1000"
most=$(sort "$scratch/commands" | uniq -c | sort -n | awk 'END { print $1 }')
[ "$most" -le 2 ] || die "a machine needed $most commands"
say "== at most $most commands on each machine"

bfs_on a replica invite 3 --host e.example
invitation=$(invitation_of a)
bfs_on b join "$invitation" && die "another host could use the invitation"
bfs_on e join "$invitation" --listen 0.0.0.0
bfs_on e status --wait 120
bfs_on c replica stop 2
works "with the new replica in place of two old ones"

# One line for each different private key on each machine.
for name in a b c d e laptop; do
  { grep -rhI -A2 'BEGIN PRIVATE KEY' "$scratch/$name" || true; } | grep -v -e '^-' | paste - - | sort -u
done >"$scratch/keys"
keys=$(wc -l <"$scratch/keys")
[ "$keys" = 7 ] || die "expected the keys of five replicas, a client and the administrator, and found $keys"
[ -z "$(sort "$scratch/keys" | uniq -d)" ] || die "a private key is on two machines"
say "== $keys private keys, each on one machine"
