#!/usr/bin/env bash
# Runs pjdfstest or xfstests' fsstress on a temporary drive. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
workload=$BFS_ROOT/scripts/workload.sh

usage() {
  cat <<CUT
Usage: scripts/conformance-trial.sh pjdfstest|fsstress DIR [plain|encrypted|subdir]

Runs a public suite on a temporary coded drive, as root: in a plain directory, in an encrypted one, and in the top
directory of a subdirectory's mount. It ends with "bfs fsck".

  pjdfstest   DIR is its built source tree
  fsstress    DIR is a source tree of xfstests with ltp/fsstress built; another mount must then see the same tree

A third argument selects one of the three places.

The exit code is 0 only if nothing was wrong.
CUT
}

run_pjdfstest() { (cd "$1" && prove -r -Q "$sources/tests"); }

# run_fsstress DIR NAME: NAME is what the drive's root calls DIR.
run_fsstress() {
  local seed other=$scratch/other
  for seed in 1 2 3; do
    "$program" -p 4 -n 1000 -s $seed -d "$1/$seed"
  done
  sync -f "$1"
  mkdir -p "$other"
  run_bfs mount "$other" -o $options >/dev/null
  describe "$1" >"$scratch/written"
  describe "$other/$2" >"$scratch/read"
  run_bfs unmount "$other" >/dev/null
  diff "$scratch/written" "$scratch/read" || die "another mount sees another tree"
  say "another mount sees the same $(grep -c '^\.' "$scratch/read") names"
}

# describe DIR: the attributes and contents of everything below it.
describe() {
  (cd "$1" && find . -printf '%p %y %m %U %G %n %s %T@ %l\n' && find . -type f -exec cksum {} + &&
    getfattr -R -P -h -d . | awk -v RS= '{ gsub("\n", " "); print }') | sort
}

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  pjdfstest) program=pjdfstest ;;
  fsstress) program=ltp/fsstress ;;
  *) misused "name a suite: pjdfstest or fsstress" ;;
esac
[ -x "${2:-}/$program" ] || misused "the second argument must be a directory that has $program"
case "$#:${3:-}" in
  2:) places="plain encrypted subdir" ;;
  3:plain | 3:encrypted | 3:subdir) places=$3 ;;
  *) misused "only plain, encrypted or subdir may follow the directory" ;;
esac
[ "$(id -u)" = 0 ] || die "the suites need root"
suite=$1 sources=$(realpath "$2") options=allow_other,suid,dev
program=$sources/$program
need_programs prove:perl getfattr:attr

# With one client, both mounts have the encrypted directory's grant.
throwaway_cluster conformance 8G --data coded --clients 1
trap 'for each in other part; do run_bfs unmount --lazy "$scratch/$each" &>/dev/null || true; done; throw_away' EXIT
chmod 755 "$scratch" # The suites act as other users too.
run_bfs cluster start >/dev/null
run_bfs mount "$drive" -o $options >/dev/null
mkdir -m 755 "$drive/plain" "$drive/encrypted" "$drive/subdir" "$scratch/part"
run_bfs encryption enable "$drive/encrypted" >/dev/null 2>&1
for place in $places; do
  if [ "$place" = subdir ]; then
    say "$suite on a subdirectory's mount"
    run_bfs mount "$scratch/part" -o $options,subdir=subdir >/dev/null
    "run_$suite" "$scratch/part" subdir
    run_bfs unmount "$scratch/part" >/dev/null
  else
    say "$suite in the $place directory"
    "run_$suite" "$drive/$place" "$place"
  fi
done
run_bfs status --wait 120 >/dev/null
run_bfs fsck 0
say "$suite passed"
