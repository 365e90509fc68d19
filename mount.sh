#!/usr/bin/env bash
# Mounts a BFS drive with one command: installs what is missing, builds, makes a cluster if there is none, starts its
# replicas and mounts it. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'END'
Usage: ./mount.sh [options] MOUNTPOINT
       ./mount.sh --unmount MOUNTPOINT

Mounts a BFS drive on MOUNTPOINT, which is made if it does not exist. The first time it makes a
cluster of replicas on this machine; later it takes up the same one with all its files.

  --cluster DIR    the cluster's directory (default: $BFS_HOME, or ~/.bfs)
  --tolerate crashes
                   a cluster of 2f+1 replicas, where one that lies can corrupt the drive
                   (default for a new cluster: byzantine, 3f+1 replicas of which f may lie)
  --replicas N     for a new cluster: how many replicas (default: 4, or 3 with --tolerate crashes)
  --size 16G       for a new cluster: the drive's size (default: 16G)
  --data coded     for a new cluster: store large files in half the space; a rescue then needs
                   2 of 4 replicas' directories (default: copies; or pages, like small files)
  --no-rep         one unreplicated server instead, in a directory of its own
  -o OPTIONS       mount options, as for bfs mount: see docs/guide/using.md
  --foreground     stay until the drive is unmounted; Ctrl-C unmounts
  --unmount        unmount, and stop the replicas that were started for it
  --help           this text

Examples:
  ./mount.sh ~/bfs
  ./mount.sh --tolerate crashes ~/bfs
  ./mount.sh -o snapshot=monday ~/monday
  ./mount.sh --unmount ~/bfs
  ./mount.sh --cluster /srv/bfs --replicas 7 --size 64G --data coded /mnt/bfs
END
}

need_fuse() {
  if ! command -v fusermount3 >/dev/null 2>&1; then
    install_packages fuse3 || [ "$(id -u)" = 0 ] ||
      die "fusermount3 is missing and cannot be installed from here; run: sudo apt-get install fuse3"
  fi
  if [ ! -e /dev/fuse ]; then
    as_root modprobe fuse 2>/dev/null || true
    [ -e /dev/fuse ] || die "/dev/fuse does not exist: load the kernel module (modprobe fuse), or pass the device to the container"
  fi
}

# mounted_source: what is mounted on the mount point, as "TYPE SOURCE"; nothing when nothing is.
mounted_source() {
  local source target type found=""
  while read -r source target type _; do
    # Blanks, line breaks and backslashes are written as a backslash and three octal digits.
    printf -v target '%b' "${target//\\/\\0}"
    [ "$target" != "$1" ] || printf -v found '%s %b' "$type" "${source//\\/\\0}"
  done </proc/self/mounts
  printf '%s' "$found"
}

stop_started() { run_bfs cluster stop --cluster "$cluster" --if-started-for-mount || true; }

# A fault model is never changed, and asking for the other one must not go unnoticed.
check_fault_model() {
  local made=byzantine
  ! grep -Eq '"tolerates" *: *"crashes"' "$cluster/cluster.json" || made=crashes
  ! grep -Eq '"mode" *: *"no-rep"' "$cluster/cluster.json" ||
    die "$cluster has an unreplicated server, which tolerates no fault; name another directory with --cluster"
  [ "$made" = "$tolerate" ] || die "the cluster in $cluster was made with --tolerate $made, which cannot be changed;" \
    "leave out --tolerate to mount it, or make another cluster with --cluster DIR"
}

# Only an administrator changes the layout of a drive, and asking for another one must not go unnoticed.
check_data() {
  local now
  now=$(run_bfs cluster set data --json --cluster "$cluster" | sed -En '1,/"value"/s/.*"value": "(.*)".*/\1/p')
  [ "$now" = "$data" ] || die "the cluster in $cluster has --data $now; leave out --data to mount it." \
    "To change the layout then, run: ./bfs cluster set data $data --cluster $cluster"
}

mountpoint="" cluster="" data="" tolerate="" replicas="" size="" no_rep="" foreground="" unmount="" options="" last=""
while [ $# -gt 0 ]; do
  # The unit in "--size 500 MB" joins its number, unless it is the only word that can be the mount point.
  if [ "$last" = size ] && [[ ${1^^} =~ ^[KMGTP]I?B?$ ]] && { [ -n "$mountpoint" ] || [ $# -gt 1 ]; }; then
    size+=" $1" last=""
    shift
    continue
  fi
  last=""
  case "$1" in
    --cluster | --replicas | --size)
      [ $# -ge 2 ] || misused "$1 needs a value"
      last=${1#--}
      declare "$last=$2"
      shift
      ;;
    --cluster=* | --replicas=* | --size=*) declare "${1#--}"; last=${1#--}; last=${last%%=*} ;;
    --tolerate | --tolerate=*)
      if [ "$1" = --tolerate ]; then
        [ $# -ge 2 ] || misused "$1 needs a value: crashes or byzantine"
        shift
      fi
      tolerate=${1#--tolerate=}
      [[ $tolerate =~ ^(crashes|byzantine)$ ]] || misused "--tolerate takes crashes or byzantine, not '$tolerate'"
      ;;
    --data | --data=*)
      if [ "$1" = --data ]; then
        [ $# -ge 2 ] || misused "$1 needs a value: copies, coded or pages"
        shift
      fi
      data=${1#--data=}
      [[ $data =~ ^(copies|coded|pages)$ ]] || misused "--data takes copies, coded or pages, not '$data'"
      ;;
    -o | --options)
      [ $# -ge 2 ] || misused "$1 needs a value"
      options+=${options:+,}$2
      shift
      ;;
    --options=*) options+=${options:+,}${1#*=} ;;
    --no-rep) no_rep=1 ;;
    --foreground) foreground=1 ;;
    --unmount) unmount=1 ;;
    -h | --help) usage; exit 0 ;;
    -*) misused "unknown option '$1'" ;;
    *)
      [ -z "$mountpoint" ] || misused "one mount point, please: '$mountpoint' or '$1'"
      mountpoint=$1
      ;;
  esac
  shift
done
[ -n "$mountpoint" ] || misused "which mount point?"
[ -z "$no_rep" ] || [ -z "$tolerate" ] ||
  misused "--no-rep is one server, which tolerates no fault: leave out --no-rep or --tolerate"
# The shell leaves a tilde alone after "=".
case "$cluster" in "~" | "~/"*) cluster=$HOME${cluster#"~"} ;; esac

if [ -n "$unmount" ]; then
  build_if_needed
  arguments=(unmount "$mountpoint" --stop-started)
  [ -z "$cluster" ] || arguments+=(--cluster "$cluster")
  exec "$BFS_PROGRAM" "${arguments[@]}"
fi

if [ -z "$cluster" ]; then
  cluster=${BFS_HOME:-$HOME/.bfs}${no_rep:+-no-rep}
fi
[[ ,$options != *,snapshot=* ]] || [ -e "$cluster/cluster.json" ] ||
  die "there is no cluster in $cluster, and so no snapshot; name the cluster's directory with --cluster"
[ -z "$tolerate" ] || [ ! -e "$cluster/cluster.json" ] || check_fault_model
mkdir -p -m 700 "$cluster"
cluster=$(cd "$cluster" && pwd -P)

[ ! -e "$mountpoint" ] || [ -d "$mountpoint" ] || die "$mountpoint is not a directory"
need_fuse
build_if_needed
[ -z "$data" ] || [ ! -e "$cluster/cluster.json" ] || check_data

# A stale mount, which cannot be looked at, is left to bfs: it clears it.
absolute=$(realpath -m -- "$mountpoint" 2>/dev/null || printf '%s' "$mountpoint")
if [ "$(mounted_source "$absolute")" = "fuse.bfs bfs:$cluster" ] && stat -- "$absolute" >/dev/null 2>&1; then
  [ -z "$options" ] || die "$absolute is mounted already; to change its options, first run: $0 --unmount $mountpoint"
  say "$absolute is mounted already; unmount with: $0 --unmount $mountpoint"
  exit 0
fi
[ -n "$(mounted_source "$absolute")" ] || mkdir -p -- "$mountpoint" || die "cannot make the mount point $mountpoint"

if [ ! -e "$cluster/cluster.json" ]; then
  arguments=(cluster init --cluster "$cluster")
  [ -z "$replicas" ] || arguments+=(--replicas "$replicas")
  [ -z "$tolerate" ] || arguments+=(--tolerate "$tolerate")
  [ -z "$data" ] || arguments+=(--data "$data")
  [ -z "$size" ] || arguments+=(--size "$size")
  [ -z "$no_rep" ] || arguments+=(--no-rep)
  run_bfs "${arguments[@]}"
elif [ -n "$replicas$size" ]; then
  say "the cluster in $cluster exists: --replicas and --size have no effect on it"
fi

run_bfs cluster start --cluster "$cluster" --for-mount
if [ -n "$foreground" ]; then
  # Ctrl-C is for the drive; this script goes on to stop the replicas.
  trap ':' INT TERM
  code=0
  run_bfs mount "$mountpoint" --cluster "$cluster" ${options:+-o "$options"} --foreground || code=$?
  stop_started
  exit "$code"
fi
code=0
run_bfs mount "$mountpoint" --cluster "$cluster" ${options:+-o "$options"} || code=$?
if [ "$code" != 0 ]; then
  stop_started
  exit "$code"
fi
say "how the replicas are:     ./bfs status --cluster $cluster"
say "unmount and stop them:    ./mount.sh --unmount $mountpoint"
