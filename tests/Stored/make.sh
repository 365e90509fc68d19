#!/usr/bin/env bash
# Makes the archives that StoredClusterTests opens. See usage below.
set -euo pipefail
export LC_ALL=C
umask 022

here=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
BFS_ROOT=$(cd "$here/../.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'CUT'
Usage: tests/Stored/make.sh COMMIT KIND...

Builds a release from the project's history, fills a drive with it, and packs the cluster's directory as
COMMIT-KIND.tar.xz, without programs and text logs. Run it as root. An archive that exists is never made again.

  clean      the cluster was stopped
  killed     its replicas were killed
  bulk       e3d3de78: killed while a large file was only in the log, the spool and strays of the image
  diverged   8c01875: a client was added and one revoked, and log replay has since stopped the cluster
  stranded   the same, and then it was stopped, which discards the batches that follow the image
  unrevoked  8c01875: members/ holds a revocation that a power failure has undone

From 1fe59353 on, these are killed with delegations, recalls and Changes in their logs:

  features   snapshots, a running restore, quotas, copies and coded chunks, encryption, and guests in the registry
  crashes    a crash-only cluster
  pk         BFT-PK
  norep      NO-REP

BFS_BUILT names a directory in which that commit is built already.
CUT
}

release() { "$runtime" "$program" "$@" >/dev/null; }

# attach OPTION...: with -o sync every operation is a batch of its own.
attach() { release mount "$drive" -o sync "$@"; }

# batches N: a checkpoint takes 128.
batches() { for _ in $(seq "$1"); do touch "$drive/empty"; done; }

# pass_checkpoint: and wait until its image is saved, so that what follows is in the log alone.
pass_checkpoint() { batches 135; sleep 8; }

# fill: what StoredClusterTests.AssertWhole expects, half of it in the image.
fill() {
  mkdir -m 775 "$drive/folder"
  mkdir "$drive/empty"
  seq 20000 >"$drive/numbers"
  for i in {1..30}; do echo "$i" >"$drive/folder/$i"; done
  pass_checkpoint
  for i in {31..50}; do echo "$i" >"$drive/folder/$i"; done
  rm "$drive"/folder/1?
  chmod 664 "$drive/numbers"
  truncate -s 1M "$drive/sparse"
  echo "größer 漢字" >"$drive/Übung 漢字.txt"
  echo "what people stored" >"$drive/folder/file"
  ln "$drive/folder/file" "$drive/hard"
  ln -s folder/file "$drive/link"
  sync "$drive/hard"
}

# kill_replicas: monitors, key holders and replicas have their directory among their arguments. It must be quick, as
# idle replicas save an image.
kill_replicas() { kill_naming "$BFS_HOME/replica-"; }

# kill_naming PATH: the processes that have this path of the scratch directory among their arguments.
kill_naming() {
  local all
  mapfile -t all < <(grep -l -s -a -F -f <(say "$1") /proc/[0-9]*/cmdline | cut -d/ -f3)
  [ ${#all[@]} = 0 ] || kill -9 "${all[@]}" 2>/dev/null || true
  sleep 1
}

make_clean() { release unmount "$drive"; release cluster stop; }

make_killed() { kill_replicas; release unmount --lazy "$drive"; }

# The image gets a hole below its last page in use. The large file begins beyond that page, and wraps into the hole.
make_bulk() {
  release unmount "$drive"
  release mount "$drive"
  head -c 54M <(yes) | dd of="$drive/first" bs=1M iflag=fullblock status=none
  head -c 1M <(yes second) | dd of="$drive/second" bs=1M iflag=fullblock conv=fsync status=none
  rm "$drive/first"
  release unmount "$drive"
  attach
  pass_checkpoint
  release unmount "$drive"
  release mount "$drive"
  head -c 12M <(yes 'a large file') | dd of="$drive/large" bs=1M iflag=fullblock conv=fsync status=none
  make_killed
}

# The added client's root is squashed: its files belong to nobody. Replay with the founding members gives them to root.
diverge() {
  local status
  mkdir -m 777 "$drive/shared"
  release client add --name laptop --root-squash
  release client revoke 1025
  pass_checkpoint
  release unmount "$drive"
  attach --client 1032
  mkdir "$drive"/shared/{1..150}
  sync "$drive/shared"
  kill_replicas
  release unmount --lazy "$drive"
  release cluster start 2>/dev/null || true
  sleep 10
  status=$("$runtime" "$program" status || true)
  [ "$(grep -c diverged <<<"$status")" -ge 3 ] || die "the replicas saved an image too soon to diverge; try again
$status"
}

make_diverged() { diverge; kill_replicas; }

make_stranded() { diverge; release cluster stop --force; }

# The power failure is made by hand: the logs go back to before the revocation, and are of another boot.
make_unrevoked() {
  release unmount "$drive"
  sleep 2
  (cd "$BFS_HOME" && cp --parents replica-?/votes.? "$scratch")
  release client revoke 1025
  kill_replicas
  (cd "$scratch" && cp --parents replica-?/votes.? "$BFS_HOME")
  for log in "$BFS_HOME"/replica-?/votes.?; do
    dd if=/dev/urandom of="$log" bs=16 seek=1 count=1 conv=notrunc status=none
  done
  release cluster start
  attach --client 1026
  batches 3
  make_clean
}

# begin_log: mounts with delegations. The replicas are not idle from now on, so they save no image.
begin_log() {
  release unmount "$drive"
  release mount "$drive" -o xattr
  while touch "$drive/empty" 2>/dev/null && [ ! -e "$scratch/end" ]; do sleep 0.5; done &
}

# share MOUNT_OPTION...: the first mount holds the whole drive, a second one recalls it, and then each holds a part.
share() {
  mkdir "$drive/first" "$drive/second"
  for i in {1..20}; do echo "$i" >"$drive/first/$i"; done
  setfattr -n user.colour -v blue "$drive/first/1"
  release mount "$second" "$@"
  cat "$second"/first/* >/dev/null
  for i in {1..20}; do echo "$i" >"$second/second/$i"; done
  sleep 3
  for i in {21..40}; do echo "$i" | tee "$drive/first/$i" >"$second/second/$i"; done
  flock "$second/first/40" mv "$second/second/40" "$second/second/last"
  sync "$drive/first" "$second/second"
}

# kill_all: the mounts too, which would wait for the replicas.
kill_all() {
  kill_replicas
  touch "$scratch/end"
  kill_naming "$scratch/"
  umount -l "$drive" "$second" 2>/dev/null || true
  wait
  rm "$scratch/end"
}

make_crashes() { begin_log; share; kill_all; }

make_pk() { make_crashes; }

make_norep() { make_crashes; }

# large NAME: three chunks, which compress well.
large() { head -c 3M <(yes "$1") | dd of="$drive/$1" bs=1M iflag=fullblock conv=fsync status=none; }

# Each feature is in the image, and is used again in the log.
make_features() {
  local invitation restored
  release unmount "$drive"
  release mount "$drive"
  mkdir "$drive"/{limited,private,many}
  release quota set "$drive/limited" --files 10
  release encryption enable "$drive/private"
  echo "an early secret" >"$drive/private/early"
  large copied
  touch "$drive"/many/{1..1500}
  echo before >"$drive/limited/changed"
  release snapshot create early
  rm -r "$drive/many"
  echo after >"$drive/limited/changed"
  invitation=$("$runtime" "$program" client invite --name guest --uses 3 | grep -o 'bfs-invitation-[^ ]*')
  release join --cluster "$scratch/early" "$invitation"
  release unmount "$drive"
  attach
  pass_checkpoint

  begin_log
  release cluster set data coded
  large coded
  cp "$drive/copied" "$drive/cloned"
  printf patched | dd of="$drive/cloned" bs=1 seek=2000000 conv=notrunc status=none
  seq 2000 >"$drive/private/late"
  release quota set "$drive" --user 1000 --space 5M
  touch "$drive"/limited/{1..3}
  release join --cluster "$scratch/late" "$invitation"
  share --cluster "$scratch/late"
  release snapshot create late
  release snapshot restore early many 2>/dev/null &
  until [ -d "$drive/many" ]; do sleep 0.05; done
  kill_all
  restored=$("$runtime" "$program" rescue --output - "$BFS_HOME/replica-"{0..3} | tar -t | grep -c many/)
  [ "$restored" -le 1500 ] || die "the restore ended too soon; try again"
}

pack() {
  tar -C "$BFS_HOME" --sort=name --sparse --hole-detection=raw --numeric-owner -cf "$scratch/archive.tar" \
    --exclude={'*.log','*.pid','*.lock','*.mount','*.sock',monitor,'program*',run} .
  ! grep -q -a -F -e "$scratch" -e "$built" "$scratch/archive.tar" || die "the archive names a path of this machine"
  xz <"$scratch/archive.tar" >"$1"
}

clean_up() {
  umount -l "$drive" "$second" 2>/dev/null || true
  kill_naming "$scratch/"
  rm -rf -- "$scratch"
}

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
[ $# -ge 2 ] || misused "a commit and a kind are needed"
commit=$1
shift
for kind in "$@"; do
  declare -F "make_$kind" >/dev/null || misused "unknown kind '$kind'"
  [ ! -e "$here/$commit-$kind.tar.xz" ] || die "$commit-$kind.tar.xz exists"
done

require_sdk
scratch=$(realpath "$(mktemp -d "${TMPDIR:-/tmp}/bfs-stored-XXXXXX")")
export BFS_HOME=$scratch/home
drive=$scratch/drive second=$scratch/second built=${BFS_BUILT:-$scratch/built}
trap clean_up EXIT
trap 'exit 130' INT TERM
mkdir "$drive" "$second"
if [ -z "${BFS_BUILT:-}" ]; then
  unpack_release "$commit" "$built"
  (cd "$built" && run_sdk build scripts/run.slnf -c Release -v quiet)
fi
program=$(echo "$built"/BfsClient/bin/Release/net*/bfs.dll)
runtime=dotnet
[[ $program != */net10.0/* ]] || runtime=$(release_dotnet)

for kind in "$@"; do
  say "making $commit-$kind.tar.xz ..."
  rm -rf -- "$BFS_HOME"
  case $kind in
    features) release cluster init --size 256M ;;
    crashes) release cluster init --size 256M --tolerate crashes ;;
    pk) release cluster init --size 256M --bft-pk ;;
    norep) release cluster init --size 256M --no-rep ;;
    *) release cluster init --size 64M ;;
  esac
  set_watchdog 0
  release cluster start
  attach
  fill
  "make_$kind"
  pack "$here/$commit-$kind.tar.xz"
done
