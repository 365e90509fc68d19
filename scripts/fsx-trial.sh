#!/usr/bin/env bash
# xfstests' fsx across the boundaries of chunks and pages, with snapshots. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
workload=$BFS_ROOT/scripts/workload.sh

usage() {
  cat <<CUT
Usage: scripts/fsx-trial.sh FSX [MINUTES [SEED]]

Runs the program FSX, which is ltp/fsx of xfstests, on three files of a temporary coded drive, of which one is
encrypted; by default for 20 minutes. Meanwhile it takes snapshots, and checks later that each is unchanged. It ends
with "bfs fsck".

The exit code is 0 only if nothing was wrong.
CUT
}

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
fsx=${1:-} minutes=${2:-20} seed=${3:-$((RANDOM + 1))}
[ -f "$fsx" ] && [ -x "$fsx" ] || misused "the first argument must be the path of fsx"
[[ $# -le 3 && $minutes =~ ^[1-9][0-9]*$ && $seed =~ ^[1-9][0-9]*$ ]] || misused "MINUTES and SEED are numbers"

throwaway_cluster fsx 1G --data coded
trap 'kill $(jobs -p) 2>/dev/null || true; throw_away' EXIT
run_bfs cluster start >/dev/null
run_bfs mount "$drive" >/dev/null
say "seed $seed, for $minutes minutes"

options=(-q -l $((8 << 20)) -o $((3 << 20)) -c 8 -P "$scratch" --duration=$((minutes * 60)) -S "$seed")
# Any offset and length, through the kernel's cache and through maps.
"$fsx" "${options[@]}" "$drive/any" &
any=$!
# Direct I/O at multiples of 256 KiB: reads reach the mount, and copies share chunks.
"$fsx" "${options[@]}" -Z -R -W -r 262144 -w 262144 "$drive/direct" &
direct=$!
mkdir "$drive/private"
run_bfs encryption enable "$drive/private" >/dev/null 2>&1
"$fsx" "${options[@]}" "$drive/private/encrypted" &
encrypted=$!

# sums SNAPSHOT: of its files, as the mount reads them without the kernel's cache.
sums() {
  local file
  for file in "$drive/.snapshots/$1"/{any,direct,private/encrypted}; do
    dd if="$file" iflag=nocache count=0 status=none
    sha256sum <"$file"
  done
}

taken=0
while sleep 5 && kill -0 $any $direct $encrypted 2>/dev/null; do
  taken=$((taken + 1))
  run_bfs snapshot create "s$taken" --mount "$drive" >/dev/null
  sums "s$taken" >"$scratch/s$taken"
  if ((taken > 2)); then
    old=s$((taken - 2))
    sums $old | cmp -s - "$scratch/$old" || die "the snapshot $old has changed"
    run_bfs snapshot delete $old >/dev/null
  fi
  ((taken % 10)) || say "$taken snapshots after $SECONDS s"
done
wait $any && wait $direct && wait $encrypted || die "fsx has failed"
run_bfs status --wait 120 >/dev/null
run_bfs fsck 0
say "passed with $taken snapshots"
