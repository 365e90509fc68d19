#!/usr/bin/env bash
# A drive whose machines have IPv4 and IPv6 addresses, with one replica behind NAT. See usage below.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<CUT
Usage: scripts/address-trial.sh

Runs four replicas and a mount in network namespaces of their own. Replica 2 is behind a router that forwards one port
and does not loop it back; it is restarted and recovered. Replica 0 moves to another address of its machine,
replica 1 to another machine, and both move back. Then IPv4 fails between the others, and a replica hears from 10 000
IPv6 source ports. Needs root, ip and nft. Everything is removed at the end.

The exit code is 0 only if the drive works after each step.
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
  scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-address-XXXXXX")
  trap 'rm -rf "$scratch"' EXIT
  # Processes, mounts and networks end with these namespaces.
  timeout -k 5 600 unshare --mount --net --pid --fork --kill-child --mount-proc "$0" --inside "$scratch"
  exit
fi
scratch=$2

on() { nsenter --net="/run/netns/$1" "${@:2}"; }
bfs_on() { on "$1" dotnet "$BFS_DLL" "${@:2}" --cluster "$scratch/$1"; }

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
  on "$1" ip address add "2001:db8::$2/64" dev eth0 nodad
  on "$1" ip link set eth0 up
}

# works WHAT: writes a file through the mount and syncs it.
works() {
  local begin
  begin=$(now)
  timeout 60 dd if=/dev/urandom of="$scratch/drive/file" bs=64k count=4 conv=fsync status=none || die "no write $1"
  say "the drive works $1 ($((($(now) - begin) / 1000)) ms)"
}

all_answer() { bfs_on client status --wait 120 >/dev/null || die "not all replicas take part"; }

mkdir -p /run/netns
mount -t tmpfs none /run/netns
ip link add public type bridge
ip link set public up
connect r0 10
connect r1 11
connect router 12
connect r3 13
connect client 20
machine r2
on router ip link add inside type veth peer name eth0 netns r2
on router ip address add 10.0.0.1/24 dev inside
on router ip link set inside up
on router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
on router nft -f - <<CUT
table ip nat {
  chain in { type nat hook prerouting priority dstnat; iifname eth0 udp dport 7002 dnat to 10.0.0.2:7100; }
  chain out { type nat hook postrouting priority srcnat; oifname eth0 masquerade random; }
}
CUT
on r2 ip address add 10.0.0.2/24 dev eth0
on r2 ip link set eth0 up
on r2 ip route add default via 10.0.0.1
{
  echo "127.0.0.1 localhost"
  echo "198.51.100.12 r2.test"
  for i in 0 1 3; do printf '%s\n' "2001:db8::1$i r$i.test" "198.51.100.1$i r$i.test"; done
} >"$scratch/hosts"
mount --bind "$scratch/hosts" /etc/hosts

bfs_on client cluster init --size 1G --port 7000 --host r0.test,r1.test,r2.test,r3.test >/dev/null
BFS_HOME=$scratch/client set_watchdog 0
for i in 0 1 2 3; do
  mkdir -p "$scratch/r$i/keys"
  cp "$scratch/client/cluster.json" "$scratch/r$i"
  mv "$scratch/client/replica-$i" "$scratch/r$i"
  mv "$scratch/client/keys/replica-$i.key" "$scratch/r$i/keys"
done
refusal=$(bfs_on r2 cluster start 2>&1) && die "replica 2 started without a listen address"
[[ $refusal == *"bfs replica listen"* ]] || die "the error names no remedy: $refusal"
bfs_on r2 replica listen 2 0.0.0.0:7100
for i in 0 1 2 3; do bfs_on "r$i" cluster start >/dev/null; done
all_answer
mkdir "$scratch/drive"
bfs_on client mount "$scratch/drive" >/dev/null
works "with a replica behind NAT"

bfs_on r2 replica stop 2 >/dev/null
bfs_on r2 replica start 2 >/dev/null
all_answer
bfs_on r2 recover 2 >/dev/null
all_answer
bfs_on r3 replica stop 3 >/dev/null
works "without replica 3, after a restart and a recovery behind NAT"
bfs_on r3 replica start 3 >/dev/null
all_answer

# needs WHAT: the drive works without replica 3, and so with each of the others.
needs() {
  all_answer
  bfs_on r3 replica stop 3 >/dev/null
  works "$1"
  bfs_on r3 replica start 3 >/dev/null
  all_answer
}

# relocate FROM TO HOST: moves replica 1 to another machine, as docs/reference/configuration.md says.
relocate() {
  bfs_on client replica move 1 --host "$3"
  timeout 60 sh -c "while [ -e '$scratch/$1/replica-1/monitor.sock' ]; do sleep 0.2; done" || die "replica 1 stays"
  mkdir -p "$scratch/$2/keys"
  cp -r "$scratch/$1/cluster.json" "$scratch/$1/members" "$scratch/$2"
  mv "$scratch/$1/keys/replica-1.key" "$scratch/$2/keys"
  mv "$scratch/$1/replica-1" "$scratch/$2"
  bfs_on "$2" replica start 1 >/dev/null
}

mkdir "$scratch/absent"
cp "$scratch/client/cluster.json" "$scratch/absent"
connect absent 21
connect spare 14
on r0 ip address add 198.51.100.30/24 dev eth0
bfs_on client replica move 0 --host 198.51.100.30
needs "after replica 0 has restarted at another address"
relocate r1 spare 198.51.100.14
needs "after replica 1 has moved to another machine"
bfs_on absent status --wait 60 >/dev/null || die "a machine that was offline does not find the replicas"
relocate spare r1 r1.test
all_answer
bfs_on client replica move 0 --host r0.test
all_answer

for name in r0 r1 r3; do
  on "$name" nft -f - <<CUT
table ip filter { chain in { type filter hook input priority 0; iifname eth0 ip saddr != 198.51.100.12 drop; }; }
CUT
done
works "when IPv4 fails"
bfs_on r2 replica stop 2 --force >/dev/null
works "by IPv6 alone"
{ bfs_on client doctor || true; } | grep "but not at" || die "bfs doctor names no silent address"

on client bash -c 'for _ in $(seq 10000); do echo >/dev/udp/2001:db8::10/7000; done'
bfs_on client unmount "$scratch/drive" >/dev/null
bfs_on client mount "$scratch/drive" >/dev/null
works "for a new mount, after 10 000 IPv6 source ports"
