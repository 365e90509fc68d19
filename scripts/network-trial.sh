#!/usr/bin/env bash
# Uses a drive over links with a small MTU or little bandwidth. See usage below.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

all_cases=(mtu black-hole mount-up mount-down replicas primary-up backup catch-up locks)
rates=(1 5 50)
seconds=15
queue=100
data=pages
cases=()

usage() {
  cat <<CUT
Usage: scripts/network-trial.sh [--rate MBITS] [--seconds N] [--queue MILLIS] [--data LAYOUT] [CASE...]

Puts four replicas and a mount into network namespaces of their own, restricts their links with tc, and prints a table
of goodputs. Needs root and iproute2. Everything is removed at the end. All cases take about thirteen minutes.

  mtu          every link has an MTU of 1280
  black-hole   the switch starts to drop larger packets than that, without ICMP
  mount-up     a file is written over the mount's slow uplink; pages go in four copies
  mount-down   a file is read over the mount's slow downlink
  replicas     a file is written while every replica has a slow link
  primary-up   a file is written and read while the primary has a slow uplink
  backup       the same while one backup has a slow link
  catch-up     a backup with a slow link fetches the data that it missed
  locks        for a minute a mount holds a lock that another wants, while 16 files wait for its slow uplink

  --rate MBITS     of the slow links; default: ${rates[*]}, in turn
  --seconds N      a file has the size that the link carries in this time; default $seconds
  --queue MILLIS   the buffer of a slow link; default $queue
  --data LAYOUT    how the drive stores the files: pages or copies; default $data
  --help           this text

"share" is the goodput times the copies, divided by the link's rate. The exit code is 0 only if all files are whole, no
view changed, no lock was lost, and every share is at least 0.7.
CUT
}

arguments=("$@")
while [ $# -gt 0 ]; do
  case "$1" in
    --rate) need_number "$1" "${2:-}"; rates=("$2"); shift ;;
    --seconds) need_number "$1" "${2:-}"; seconds=$2; shift ;;
    --queue) need_number "$1" "${2:-}"; queue=$2; shift ;;
    --data) [[ ${2:-} =~ ^(pages|copies)$ ]] || misused "--data takes pages or copies"; data=$2; shift ;;
    -h | --help) usage; exit 0 ;;
    *) [[ " ${all_cases[*]} " == *" $1 "* ]] || misused "unknown argument '$1'"; cases+=("$1") ;;
  esac
  shift
done
[ ${#cases[@]} -gt 0 ] || cases=("${all_cases[@]}")

# The script runs again as the first process of new namespaces: processes, links and mounts end with it.
if [ -z "${BFS_TRIAL_DIRECTORY:-}" ]; then
  [ "$(id -u)" = 0 ] || die "network namespaces need root; run it with sudo"
  command -v tc >/dev/null || die "tc is not found; install iproute2"
  build_if_needed
  BFS_TRIAL_DIRECTORY=$(realpath "$(mktemp -d "${TMPDIR:-/tmp}/bfs-network-XXXXXX")")
  export BFS_TRIAL_DIRECTORY
  trap 'rm -rf -- "$BFS_TRIAL_DIRECTORY"' EXIT
  unshare --mount --net --pid --fork --kill-child --mount-proc "$BASH" "${BASH_SOURCE[0]}" "${arguments[@]}"
  exit
fi

trap 'exit 130' INT TERM
scratch=$BFS_TRIAL_DIRECTORY
drive=$scratch/drive
netns=$BFS_ROOT/scripts/netns.sh
export BFS_HOME=$scratch/home
# Hosts 0 to 3 are the replicas'.
mount_host=4
failed=0

# on HOST COMMAND...
on() { nsenter --net="$scratch/host$1" "${@:2}"; }

# Without offload the links carry packets of their real size.
make_hosts() {
  local host
  "$netns" switch
  ip addr add 10.77.0.100/24 dev switch
  for host in 0 1 2 3 $mount_host; do
    "$netns" plug "$scratch/host$host" "port$host" "10.77.0.$((host + 1))/24"
    on "$host" ip link set eth0 gso_max_segs 1
  done
}

# slow_up HOST, slow_down HOST: limits one direction of its link to $rate.
slow_up() { on "$1" tc qdisc add dev eth0 root tbf rate "${rate}mbit" burst 16kb latency "${queue}ms"; }
slow_down() { tc qdisc add dev "port$1" root tbf rate "${rate}mbit" burst 16kb latency "${queue}ms"; }

# set_mtu OF_HOSTS OF_SWITCH
set_mtu() {
  local host
  for host in 0 1 2 3 $mount_host; do
    on "$host" ip link set eth0 mtu "$1"
    ip link set "port$host" mtu "$2"
  done
}

restore_links() {
  local host
  for host in 0 1 2 3 $mount_host; do
    on "$host" tc qdisc del dev eth0 root 2>/dev/null || true
    tc qdisc del dev "port$host" root 2>/dev/null || true
  done
  set_mtu 1500 1500
}

view() { run_bfs status --json | tr -d ' \n' | grep -o '"view":[0-9]*' | cut -d: -f2 | sort -n | tail -1; }

# A new mount has nothing in its cache.
remount() {
  ! mountpoint -q "$drive" || run_bfs unmount "$drive" >/dev/null
  on $mount_host "$BFS_PROGRAM" mount "$drive" >/dev/null
}

# make_data BYTES
make_data() { bytes=$1; head -c "$bytes" /dev/urandom >"$scratch/data"; }
write_file() { dd if="$scratch/data" of="$drive/file" bs=1M conv=fsync status=none; }
read_file() { cmp -s "$scratch/data" "$drive/file"; }
catch_up() { run_bfs status --wait $((4 * seconds + 30)) >/dev/null; }

# Renewals of a lock must not wait behind minutes of uploads, not even those of the locked file.
keep_lock() {
  local other=$scratch/other file jobs rival
  mkdir -p "$other"
  run_bfs mount "$other" >/dev/null
  flock "$drive/lock" sleep 65 &
  jobs=($!)
  while flock --nonblock "$other/lock" true; do sleep 0.2; done
  flock --wait 60 "$other/lock" true &
  rival=$!
  slow_up $mount_host
  for file in lock file{1..15}; do
    dd if="$scratch/data" of="$drive/$file" bs=1M status=none &
    jobs+=($!)
  done
  if wait $rival; then row locks "$rate" - - - - "LOCK LOST"; failed=1; else row locks "$rate" - - - - ok; fi
  restore_links
  wait "${jobs[@]}" || failed=1
  run_bfs unmount "$other" >/dev/null
  mv "$drive/file1" "$drive/file"
}

# measure LABEL COPIES COMMAND: prints a row. COPIES is 0 where no link limits the goodput.
measure() {
  local before begin micros share=- percent verdict=ok changes job
  before=$(view) begin=$(now)
  "$3" &
  job=$!
  while kill -0 $job 2>/dev/null; do
    [ $(($(now) - begin)) -lt $(((4 * seconds + 60) * 1000000)) ] || die "$1 does not end"
    sleep 0.05
  done
  wait $job || verdict=FAILED
  micros=$(($(now) - begin))
  if [ "$3" = catch_up ] && [ "$data" = pages ]; then
    # The replica's own figures of all transfers since its start, without the batches that follow the checkpoint.
    read -r bytes micros < <(sed -n -e 's/.* runs on .*/start/p' \
      -e 's/.* \([0-9]*\) pages differed.* in \([0-9]*\) ms.*/\1 \2/p' "$BFS_HOME/replica-$backup"/*.log |
      awk '/start/ { pages = ms = 0 } { pages += $1; ms += $2 } END { print pages * 4096, ms * 1000 + 1 }')
  fi
  changes=$(($(view) - before))
  if [ "$2" -gt 0 ]; then
    percent=$((bytes * 800 * $2 / micros / rate))
    share=$(printf '%d.%02d' $((percent / 100)) $((percent % 100)))
    [ $percent -ge 70 ] || verdict=SLOW
  fi
  [ $changes = 0 ] || verdict="VIEW CHANGED"
  [ "$verdict" = ok ] || failed=1
  row "$1" "$rate" $((bytes / 1000)) $((bytes * 8000 / micros)) "$share" $changes "$verdict"
  # The logs end with the trial, and only they have the reason.
  [ $changes = 0 ] || grep -h 'leaving view' "$BFS_HOME"/replica-*/replica.log | sort | tail -n 8
}

row() { printf '%-18s %7s %8s %9s %6s %13s  %s\n' "$@"; }

run_case() {
  local link_bytes=$((${rate/-/0} * 125000 * seconds)) primary backup host copies=1
  primary=$(($(view) % 4))
  backup=$(((primary + 3) % 4))
  case "$1" in
    mtu | black-hole)
      make_data 16000000
      write_file
      if [ "$1" = mtu ]; then set_mtu 1280 1280; else set_mtu 1500 1280; fi
      measure "$1 write" 0 write_file
      remount
      measure "$1 read" 0 read_file
      ;;
    mount-up)
      [ "$data" != pages ] || copies=4
      make_data $((link_bytes / copies))
      slow_up $mount_host
      measure "$1" $copies write_file
      ;;
    mount-down)
      make_data $link_bytes
      write_file
      slow_down $mount_host
      remount
      measure "$1" 1 read_file
      ;;
    replicas)
      make_data $link_bytes
      for host in 0 1 2 3; do slow_up $host; slow_down $host; done
      measure "$1" 1 write_file
      ;;
    primary-up | backup)
      make_data $link_bytes
      if [ "$1" = backup ]; then slow_up $backup; slow_down $backup; else slow_up $primary; fi
      measure "$1 write" 1 write_file
      remount
      measure "$1 read" 1 read_file
      ;;
    catch-up)
      make_data $link_bytes
      on $backup "$BFS_PROGRAM" replica stop $backup --force >/dev/null
      write_file
      # More batches than the log holds, so that the state has to be fetched.
      dd if=/dev/zero of="$drive/batches" bs=1 count=1000 oflag=sync status=none
      slow_up $backup
      slow_down $backup
      on $backup "$BFS_PROGRAM" replica start $backup >/dev/null
      measure "$1" 1 catch_up
      ;;
    locks)
      make_data 1000000
      keep_lock
      ;;
  esac
  restore_links
  remount
  read_file || die "the file is not whole after $1"
  rm "$drive/file"
  catch_up || die "the replicas have not caught up after $1"
}

make_hosts
mkdir "$drive"
run_bfs cluster init --size 2G --data "$data" --host 10.77.0.1,10.77.0.2,10.77.0.3,10.77.0.4 >/dev/null
set_watchdog 0
for replica in 0 1 2 3; do
  on $replica "$BFS_PROGRAM" replica start $replica >/dev/null
done
remount

row case Mbit/s kB kbit/s share "view changes" ""
for name in "${cases[@]}"; do
  case "$name" in
    mtu | black-hole) rate=-; run_case "$name" ;;
    locks) rate=1; run_case "$name" ;;
    *) for rate in "${rates[@]}"; do run_case "$name"; done ;;
  esac
done
exit $failed
