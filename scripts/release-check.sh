#!/usr/bin/env bash
# Runs the gate of a release in stages, and prints one table. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
. "$BFS_ROOT/scripts/release-stages.sh"

usage() {
  cat <<'CUT'
Usage: scripts/release-check.sh [OPTIONS] [STAGE[/STEP]...]

Runs the gate, or the named stages, and prints one table. A stage consists of steps. A step that has passed on the
present code is not repeated, so the same command resumes an interrupted run, and retries what failed. STEP may be a
quoted pattern. Run it as root.

The gate, about four hours on two cores:
  readme        both commands of the README, and .ci/run, in a fresh clone
  promises      stored drives of all releases, and upgrades
  cases         your own scripts, such as reproductions from bug reports
  conformance   pjdfstest, fsx and fsstress
  packages      the Debian package, the tarball and the tool, also under systemd
  seeds         an hour of fresh seeds of all profiles
  soak          half an hour of faults on coded and encrypted data

Only if they are named; together they take days:
  trials        Wine, the oldest kernel, arm64, slow links, disasters and full disks
  models        the machine-checked models at their full bounds
  fuzzers       messages, chunks, confinement and the file service
  combined      20 000 seeds of the combined simulation
  crash-only    2 000 crash-only seeds
  profiles      200 seeds of each other profile, and of each kind of mount
  more-soaks    copies, reused space, and the concurrency checker
  mutants       every mutant
  figures       every benchmark of the manual, into docs/figures; the machine must be idle

  --suites DIR    for conformance: has the built source trees pjdfstest and xfstests
  --cases DIR     for cases: each DIR/*/*.sh with a #! line runs in the project's directory, and must exit with 0
  --results DIR   for results and logs (default: artifacts/release-check)
  --minutes N     start no further step after so long
  --again         also repeat the steps that have passed, as after a change of a check
  --list          run nothing, and print each step's result and command
  --table         run nothing, and print the table
  --help          this text

The exit code is 0 only if all named steps have passed on the present code.
CUT
}

# is_unchanged_since COMMIT: whether the stage still checks the same code. The manual and the tests do not count.
is_unchanged_since() {
  local checked=(BfsCore BfsDrive BfsHosting BfsReplica BfsClient BfsTestKit Directory.Build.props
    Directory.Packages.props packaging 'scripts/package*')
  # The models run no code of the product.
  [ "$stage" != models ] || checked=(models scripts/check-models.sh)
  git diff --quiet "$1" -- "${checked[@]}" 2>/dev/null
}

# present_commit: with a plus sign if the checked code has uncommitted changes.
present_commit() {
  local commit
  commit=$(git rev-parse --short=8 HEAD 2>/dev/null) || commit=unknown
  is_unchanged_since HEAD || commit+=+
  say "$commit"
}

# is_named STAGE STEP: whether the command line selects the step.
is_named() {
  local name
  for name in "${named[@]}"; do
    [[ $name == "$1" || $1/$2 == $name ]] && return 0
  done
  return 1
}

# has_named_steps STAGE: listing a stage's steps may need a build, so other stages are left alone.
has_named_steps() { [[ " ${named[*]%%/*} " == *" $1 "* ]]; }

# read_result STEP: sets verdict, seconds and commit. A pass on other code is outdated.
read_result() {
  local name
  if [ -f "$record" ]; then
    while IFS=$'\t' read -r name verdict seconds commit; do
      [ "$name" = "$1" ] || continue
      if [[ $verdict == passed && $commit != "$(present_commit)" ]] && ! is_unchanged_since "$commit"; then
        verdict=outdated
      fi
      return 0
    done <"$record"
  fi
  verdict="not-run" seconds=0 commit=""
}

# write_result STEP [VERDICT SECONDS COMMIT]: replaces or removes the step's line. Other runs may share the file.
write_result() (
  IFS=$'\t'
  mkdir -p "$logs"
  exec 9>"$logs/.lock"
  flock 9
  touch "$record"
  { name=$1 awk -F '\t' '$1 != ENVIRON["name"]' "$record"; [ $# = 1 ] || say "$*"; } | LC_ALL=C sort >"$record.new"
  mv "$record.new" "$record"
)

# step NAME COMMAND...: a stage calls this for each of its steps.
step() {
  is_named "$stage" "$1" && matched=yes || [ "$visit" = count_step ] || return 0
  "$visit" "$1" "$logs/$stage/${1//\//-}.log" "${@:2}"
}

list_step() {
  read_result "$stage/$1"
  printf '%-8s %-50s %s\n' "$verdict" "$stage/$1" "${*:3}"
}

run_step() {
  local name=$stage/$1 log=$2 began=$SECONDS
  shift 2
  [ $again = no ] || write_result "$name"
  read_result "$name"
  [ "$verdict" != passed ] && [[ -z $minutes || $SECONDS -lt $((minutes * 60)) ]] || return 0
  mkdir -p "$logs/$stage"
  commit=$(present_commit) verdict=passed
  printf '%(%H:%M)T %s ... ' -1 "$name"
  ("$@") </dev/null >"$log" 2>&1 || verdict=FAILED
  seconds=$((SECONDS - began))
  write_result "$name" $verdict $seconds "$commit"
  say "$verdict after $seconds s"
  [ $verdict = passed ] || tail -n 5 "$log" | sed 's/^/    /'
}

count_step() {
  read_result "$stage/$1"
  steps=$((steps + 1)) total_seconds=$((total_seconds + seconds))
  case $verdict in
    passed) passed=$((passed + 1)) ;;
    outdated) outdated=$((outdated + 1)) ;;
    FAILED) failed=$((failed + 1)) failures+=("$stage/$1: $2") ;;
    *) missing=$((missing + 1)) ;;
  esac
  [ -z "$commit" ] || commits[$commit]=
  if [ "$verdict" != passed ] && is_named "$stage" "$1"; then code=1; fi
}

# visit_stages FUNCTION: calls it for each named step.
visit_stages() {
  visit=$1
  for stage in "${stages[@]}"; do
    if has_named_steps "$stage"; then "stage_${stage//-/_}"; fi
  done
}

print_table() {
  local row='| %-11s | %5s | %6s | %8s | %6s | %7s | %7s | %s\n' failures=() has_changed=no commit shown
  visit=count_step
  printf "$row" stage steps passed outdated failed "not run" minutes "commits |"
  say "|-------------|------:|-------:|---------:|-------:|--------:|--------:|---------|"
  for stage in "${stages[@]}"; do
    has_named_steps "$stage" || continue
    local steps=0 passed=0 outdated=0 failed=0 missing=0 total_seconds=0
    local -A commits=()
    "stage_${stage//-/_}"
    shown=""
    for commit in $(printf '%s\n' "${!commits[@]}" | sort); do
      is_unchanged_since "$commit" || commit+='*' has_changed=yes
      shown+="$commit "
    done
    printf "$row" "$stage" $steps $passed $outdated $failed $missing $(((total_seconds + 30) / 60)) "$shown|"
  done
  [ $has_changed = no ] || say "* The checked code has changed since. Repeat the stages that the change can affect."
  [ ${#failures[@]} = 0 ] || printf 'failed: %s\n' "${failures[@]}"
}

# directory OPTION VALUE: the absolute path, because the steps run in the project's directory.
directory() {
  [ -d "$2" ] || misused "$1 needs a directory, and '$2' is none"
  realpath -- "$2"
}

logs=$BFS_ROOT/artifacts/release-check
suites="" cases="" minutes="" again=no action=run_step named=()
while [ $# -gt 0 ]; do
  case "$1" in
    --suites | --cases | --results | --minutes) [ $# -ge 2 ] || misused "$1 needs a value" ;;&
    --suites) suites=$(directory "$1" "$2"); shift ;;
    --cases) cases=$(directory "$1" "$2"); shift ;;
    --results) logs=$(realpath -m -- "$2"); shift ;;
    --minutes) need_number "$1" "$2"; minutes=$2; shift ;;
    --again) again=yes ;;
    --list) action=list_step ;;
    --table) action=true ;;
    -h | --help) usage; exit 0 ;;
    -*) misused "unknown option '$1'" ;;
    *) [[ " ${stages[*]} " == *" ${1%%/*} "* ]] || misused "there is no stage '${1%%/*}'"; named+=("$1") ;;
  esac
  shift
done
[ ${#named[@]} -gt 0 ] || named=("${gate[@]}")
record=$logs/results.tsv

cd "$BFS_ROOT"
# An interrupted step gets no result, and runs again next time.
trap 'exit 130' INT TERM
# Before anything runs: a mistyped step would otherwise count as passed.
all_named=("${named[@]}")
for name in "${all_named[@]}"; do
  named=("$name") matched=no
  visit_stages true
  [ $matched = yes ] || misused "there is no step '$name'; --list shows the steps"
done
named=("${all_named[@]}") code=0
visit_stages $action
[ $action != list_step ] || exit 0
print_table
exit $code
