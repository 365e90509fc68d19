#!/usr/bin/env bash
# Follows docs/operate/disasters.md on hosts in network namespaces; as root. See usage below.
set -euo pipefail
export LC_ALL=C

script=$(readlink -f "${BASH_SOURCE[0]}")
BFS_ROOT=$(dirname "$(dirname "$script")")
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'CUT'
Usage: scripts/succession-trial.sh [--earlier BFS.DLL] [SCENARIO...]

Founds a new cluster on an old one's drive, and compares files, inode numbers, snapshots, schedule and quotas.

  disaster   three of four machines are destroyed
  grow       four replicas become seven, two of which then lie
  harden     three crash-only replicas become four Byzantine ones

With --earlier, that build makes the old cluster and its drive.
CUT
}

# on HOST CLUSTER COMMAND...: a host's directory for a cluster is HOST.CLUSTER. The laptop keeps one for both.
on() {
  local program=$BFS_PROGRAM directory=$PWD/$1.$2 runtime=()
  [ "$2" = new ] || program=$earlier
  [ "$1" != laptop ] || directory=$PWD/laptop
  [[ $program != *.dll ]] || runtime=(dotnet)
  BFS_HOME=$directory BFS_TEST_FAULTS=1 nsenter --net="$1.net" "${runtime[@]}" "$program" "${@:3}"
}

invitation() { until grep -so 'bfs-invitation-[a-z0-9]*' said; do kill -0 "$creator"; sleep 0.1; done; }

# found CLUSTER 'HOST...' OPTION...: the first host is the creator.
found() {
  local hosts host text joiners=()
  read -ra hosts <<<"$2"
  rm -f said
  on "${hosts[0]}" "$1" cluster create --hosts "$(printf '%s.example,' "${hosts[@]}")" "${@:3}" >said & creator=$!
  text=$(invitation)
  for host in "${hosts[@]:1}"; do on "$host" "$1" join "$text" >/dev/null & joiners+=($!); done
  for host in "$creator" "${joiners[@]}"; do wait "$host"; done
  grep -v bfs-invitation- said
}

# decide COMMAND...: changes the old cluster from a, with b's signature if that is needed.
decide() {
  local proposal
  on a old "$@" >said
  if proposal=$(grep -o 'bfs-proposal-[a-z0-9]*' said); then on b old sign "$proposal" --force </dev/null >/dev/null; fi
}

describe() {
  local frozen=%i
  # Mounts of earlier releases derive other inode numbers for the files in .snapshots.
  [ "$earlier" = "$BFS_PROGRAM" ] || frozen=-
  (cd drive && find . -mindepth 1 -printf '%i %y %m %U %n %T@ %p\n' | sort -k7 &&
    find .snapshots/* -mindepth 1 -printf "$frozen %y %m %U %n %T@ %p\n" | sort -k7 &&
    find . .snapshots/* -type f -exec sha256sum {} + | sort -k2)
  on laptop "$1" snapshot schedule
  on laptop "$1" quota list "$PWD/drive"
}

fill() {
  decide client invite --name laptop
  on laptop old join "$(invitation)" >/dev/null
  on laptop old mount "$PWD/drive" >/dev/null
  cp -r "$BFS_ROOT/docs" drive/
  head -c 9M /dev/urandom >drive/large
  ln drive/large drive/docs/link
  on laptop old quota set "$PWD/drive/docs" --space 100M >/dev/null
  on laptop old quota set "$PWD/drive" --user 1000 --files 50 >/dev/null
  # Earlier releases need a client's key for the schedule.
  decide client add --name office
  decide snapshot schedule --weekly 2 --keep-at-least 1d --force
  on laptop old snapshot create first >/dev/null
  rm -r drive/docs/operate
  head -c 3M /dev/urandom | dd of=drive/large conv=notrunc status=none
  sync drive/large
  sleep 2
  describe old >before
}

planned_stop() {
  local host
  on laptop old unmount "$PWD/drive" >/dev/null
  [ "$earlier" != "$BFS_PROGRAM" ] || decide cluster seal
  on a old status --wait 60 >/dev/null
  for host; do on "$host" old cluster stop --force >/dev/null; done
}

follow() {
  on a new status --wait 120 >/dev/null
  rm -rf a.new/replica-0/seeds
  on laptop new join a.new/cluster.json
  on laptop new mount "$PWD/drive" >/dev/null
}

compare() {
  describe new | diff before -
  on a new snapshot delete first >said 2>&1 || true
  grep -q protected said || die "the snapshot has lost its protection"
  head -c 3M /dev/urandom | tee data | dd of=drive/later conv=fsync status=none
  dd if=drive/later bs=1M iflag=direct status=none | cmp - data
  on laptop new unmount "$PWD/drive" >/dev/null
}

# The processes in a host's network.
processes_of() { find -L /proc/[0-9]*/ns/net -maxdepth 0 -samefile "$1.net" 2>/dev/null | cut -d/ -f3; }

disaster() {
  local host pids
  found old 'a b c d' --size 256M
  fill
  for host in b c d; do
    mapfile -t pids < <(processes_of $host)
    kill -9 "${pids[@]}"
    rm -r $host.old
  done
  on laptop old unmount --lazy "$PWD/drive" >/dev/null
  on a old cluster stop --force >/dev/null
  found new 'a e f g' --from a.old --keep-clients
  if ! on laptop new join a.new/cluster.json 2>said; then
    eval "$(grep -o 'kill -9 [0-9]*' said)"
  fi
  follow
  compare
}

grow() {
  local coded=(--data coded)
  [ "$earlier" = "$BFS_PROGRAM" ] || coded=()
  found old 'a b c d' --size 256M "${coded[@]}"
  fill
  planned_stop a b c d
  cp -a --sparse=always b.old/replica-1 copy-of-b
  found new 'a b c d e f g' --from a.old copy-of-b --keep-clients --size 1G
  follow
  on a new fault lie 0
  on f new fault lie 5
  compare
}

harden() {
  found old 'a b c' --size 256M --tolerate crashes
  fill
  planned_stop a b c
  found new 'a b c d' --from a.old --keep-clients --data coded
  follow
  on b new fault lie 1
  compare
}

# Processes, mounts and networks end with the namespaces of a scenario.
if [ "${1:-}" = --inside ]; then
  earlier=$2 number=10
  "$BFS_ROOT/scripts/netns.sh" switch
  echo 127.0.0.1 localhost >hosts
  mount --bind hosts /etc/hosts
  for host in a b c d e f g laptop; do
    "$BFS_ROOT/scripts/netns.sh" plug "$PWD/$host.net" "to-$host" "198.51.100.$number/24"
    echo "198.51.100.$((number++)) $host.example" >>hosts
  done
  mkdir drive
  "$3"
  exit
fi

earlier=$BFS_PROGRAM
if [ "${1:-}" = --earlier ] && [ -f "${2:-}" ]; then earlier=$(readlink -f "$2"); shift 2; fi
[ $# -gt 0 ] || set -- disaster grow harden
for scenario; do [[ $scenario =~ ^(disaster|grow|harden)$ ]] || { usage >&2; exit 2; }; done
[ "$(id -u)" = 0 ] || die "network namespaces need root"
[ -f "$BFS_PROGRAM" ] || die "build first: ./bfs --version"
find_dotnet || die "dotnet is not found; install the .NET 11 SDK"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
for scenario; do
  say "== $scenario"
  mkdir "$scratch/$scenario"
  env -C "$scratch/$scenario" timeout -k 5 600 unshare --mount --net --pid --fork --kill-child --mount-proc \
    "$script" --inside "$earlier" "$scenario" || die "$scenario has failed"
  say "$scenario: passed"
done
