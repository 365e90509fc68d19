#!/usr/bin/env bash
# Runs the tests, those on mounted drives too. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'CUT'
Usage: ./test.sh [--fast | --long] [--filter EXPRESSION]

Installs what the tests need, builds them in Release, runs the tests and removes what they left.
It lists the slowest tests. The last line says "N passed, N failed"; the exit code is 0 only if none failed.

  --fast                 leave out the tests that mount drives (Category=Mounted) or take long (Category=Slow)
  --long                 also run the long variants of scenarios (Category=Long), and give the randomized tests
                         several times as many seeds, inputs and operations
  --filter EXPRESSION    only these tests, as in "dotnet test --filter"; for example FullyQualifiedName~Snfsd,
                         which builds only the test projects that contain that name
  --help                 this text

Drives run native programs, except with --fast, or with BFS_JIT=1, which saves two minutes after an edit.
BFS_TEST_FILES and BFS_TEST_FILE_BYTES make the work on mounted drives larger.
CUT
}

# need COMMAND PACKAGE: installs the package unless the command is there.
need() { command -v "$1" >/dev/null 2>&1 || missing+=("$2"); }

# install_tools: the programs that the tests run on drives. What cannot be installed fails in the tests that need it.
install_tools() {
  local missing=()
  need fusermount3 fuse3
  need git git
  need gcc gcc
  need make make
  need sqlite3 sqlite3
  need rsync rsync
  need awk gawk
  need setpriv util-linux
  need setfacl acl
  need setfattr attr
  need bsdtar libarchive-tools
  need setcap libcap2-bin
  [ "$(id -u)" != 0 ] || need mkfs.btrfs btrfs-progs # Only root can mount disks.
  need python3 python3
  python3 -c 'import cryptography' 2>/dev/null || missing+=(python3-cryptography) # Decrypts a rescued archive.
  need nft nftables
  need spin spin
  need xz xz-utils
  PATH=$PATH:/sbin ldconfig -p | grep -F libisal.so.2 >/dev/null || missing+=(libisal2) # Checks the erasure code.
  [ ${#missing[@]} = 0 ] || install_packages "${missing[@]}" ||
    printf 'test.sh: cannot install %s; tests that use them will fail\n' "${missing[*]}" >&2
}

# clean_up: nothing that the tests made outlives them, however they ended. Their mount points lie in the scratch
# directory, and their processes name it in their arguments or as TMPDIR.
clean_up() {
  local target process
  kill $(jobs -p) 2>/dev/null || true
  awk -v under="$scratch/" 'index($2, under) == 1 { print $2 }' /proc/self/mounts | while read -r target; do
    umount -l "$target" 2>/dev/null || fusermount3 -u -z "$target" 2>/dev/null || true
  done
  for process in /proc/[0-9]*; do
    process=${process#/proc/}
    if grep -q -s -z -F -e "$scratch/" -e "TMPDIR=$scratch" "/proc/$process/cmdline" "/proc/$process/environ"; then
      kill -9 "$process" 2>/dev/null || true
    fi
  done
  rm -rf -- "$scratch"
  [ "$rings_were" != N ] || [ "$(cat "$rings")" = N ] || echo N >"$rings"
}

# failures: what was printed for each failed test; the end of a long output shows what to look at.
failures() {
  awk '/^(  (Passed|Skipped) |\[xUnit|Results File)/ { shown = 0 } /^  Failed / { shown = 1 } shown' "$scratch"/*.log
}

# counter NAME: the sum of one of the counters in the result files.
counter() {
  local sum=0 value
  for value in $(grep -h -o '<Counters [^>]*' "$scratch"/results/*.trx 2>/dev/null | grep -o " $1=\"[0-9]*\"" | tr -dc '0-9\n'); do
    sum=$((sum + value))
  done
  echo "$sum"
}

# slowest: the ten test methods that took longest, each with the sum of its cases.
slowest() {
  cat "$scratch"/results/*.trx 2>/dev/null | awk '
    /<UnitTestResult / && match($0, / duration="[^"]*/) {
      split(substr($0, RSTART + 11, RLENGTH - 11), time, ":")
      match($0, / testName="[^"(]*/)
      seconds[substr($0, RSTART + 11, RLENGTH - 11)] += time[1] * 3600 + time[2] * 60 + time[3]
    }
    END { for (name in seconds) if (seconds[name] >= 1) printf "%6d s  %s\n", seconds[name], name }' |
    sort -rn | sed -n '1s/^/slowest tests:\n/; 1,10p' || true
}

# may_match PROJECT: false if the filter is one name, and a part of it is not in the project's sources.
may_match() {
  local part
  [[ $name =~ ^(FullyQualifiedName~)?([A-Za-z0-9_.]+)$ ]] || return 0
  for part in ${BASH_REMATCH[2]//./ }; do
    grep -q -r -i -F --include='*.cs' --exclude-dir=obj -- "$part" "tests/$1" || return 1
  done
}

# build: the solution, or the chosen test projects if they are not all.
build() {
  local project
  if [ "${#projects[@]}" = "${#all_projects[@]}" ]; then
    run_sdk build BfsFs.sln -c Release --nologo -v quiet && touch "$BFS_STAMP" "$BENCH_STAMP" "$COMPARISON_STAMP"
    return
  fi
  for project in "${projects[@]}"; do
    run_sdk build "tests/$project" -c Release --nologo -v quiet || return
    # Otherwise ./bfs would build again, and replace the programs under running tests.
    case $project in
      BfsComparisonTests) touch "$COMPARISON_STAMP" ;;
      BfsBenchTests) touch "$BFS_STAMP" "$BENCH_STAMP" ;;
      *) touch "$BFS_STAMP" ;;
    esac
  done
}

# run NICENESS FILTER PROJECT...: runs those of the test projects that were chosen, one after the other.
run() {
  local niceness=$1 chosen=$2 project code=0
  local arguments=(--nologo --results-directory "$scratch/results" --logger "console;verbosity=normal")
  [ -z "$chosen" ] || arguments+=(--filter "$chosen")
  shift 2
  for project in "$@"; do
    [[ " ${projects[*]} " == *" $project "* ]] || continue
    TMPDIR=$scratch nice -n "$niceness" dotnet test "tests/$project/bin/Release/net11.0/$project.dll" \
      "${arguments[@]}" --logger "trx;LogFileName=$project-$niceness.trx" |
      tee "$scratch/$project-$niceness.log" || code=$?
  done
  return "$code"
}

all_projects=(BfsMountedTests BfsBenchTests BfsTests BfsComparisonTests)

filter="" name=""
while [ $# -gt 0 ]; do
  case "$1" in
    --fast) filter="Category!=Mounted&Category!=Slow&Category!=Long${filter:+&($filter)}"; use_jit ;;
    --long) export BFS_TEST_LONG=1 ;;
    --filter)
      [ $# -ge 2 ] || misused "--filter needs a value"
      filter="${filter:+$filter&}($2)" name=$2
      shift
      ;;
    -h | --help) usage; exit 0 ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done

[ -n "$filter" ] || [ -n "${BFS_TEST_LONG:-}" ] || filter="Category!=Long"

cd "$BFS_ROOT"
projects=()
for project in "${all_projects[@]}"; do
  if may_match "$project"; then projects+=("$project"); fi
done
if [ "${#projects[@]}" = 0 ]; then
  printf 'no test has the name %s\n0 passed, 1 failed\n' "$name"
  exit 1
fi
[[ ${projects[*]} =~ Mounted|Bench ]] || use_jit

require_sdk
install_tools
say "building ${projects[*]} ..."
if ! output=$({ build && build_native_if_needed; } 2>&1); then
  printf '%s\nthe build failed\n0 passed, 1 failed\n' "$output"
  exit 1
fi

# realpath: the tests compare paths with those in the mount table.
scratch=$(realpath "$(mktemp -d "${TMPDIR:-/tmp}/bfs-test-XXXXXX")")
chmod 711 "$scratch" # The drives in it are used by other users too.
rings=/sys/module/fuse/parameters/enable_uring # Some tests switch it on for their time.
rings_were=$(cat "$rings" 2>/dev/null || true)
trap clean_up EXIT
trap 'exit 130' INT TERM
code=0
# The runtime then compiles the tests' code faster, as it need not map it twice.
export DOTNET_EnableWriteXorExecute=0
# The default is below /run/user, which containers lack.
export VSTEST_ARTIFACTS_BASE_DIRECTORY=$scratch
SECONDS=0
# Tests that know only virtual time fill the pauses of the others, at a lower priority. There they stall for many
# seconds, which a test with a real clock does not survive.
virtual="Category=Long" real="Category!=Long"
for area in Replication Simulator Snfsd; do
  virtual+="|FullyQualifiedName~BfsTests.$area." real+="&FullyQualifiedName!~BfsTests.$area."
done
run 10 "($virtual)${filter:+&($filter)}" BfsTests &
run 0 "$filter" BfsMountedTests BfsBenchTests BfsComparisonTests || code=$?
run 0 "$real${filter:+&($filter)}" BfsTests || code=$?
wait $! || code=$?

passed=$(counter passed) failed=$(counter failed)
skipped=$(($(counter total) - $(counter executed)))
[ "$skipped" = 0 ] || say "$skipped skipped, which also means not tested"
if [ "$code" != 0 ] && [ "$failed" = 0 ]; then
  say "the test run itself failed with exit code $code"
  failed=1
elif [ "$passed" = 0 ] && [ "$failed" = 0 ]; then
  say "no test was run"
  failed=1
fi
slowest
failures
say "the tests took $SECONDS s"
say "$passed passed, $failed failed"
[ "$failed" = 0 ]
