#!/usr/bin/env bash
# Checks the models in models/ with SPIN. See usage below, and docs/internals/models.md.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'CUT'
Usage: scripts/check-models.sh [--quick]
       scripts/check-models.sh --only MODEL
       scripts/check-models.sh --trace MODEL [NAME=VALUE ...]

Explores every state of the models within their bounds. The rules must hold, and each fault that is put back must
violate the assertion that the table names. Needs spin and gcc.

  --quick    the smallest bounds, and fewer faults
  --only     all checks of one model of models/
  --trace    checks one model of models/ with these settings and prints the counterexample, if there is one
  --help     this text

The exit code is 0 only if every row has the expected result.
CUT
}

# One check in each line: its size (--quick runs the quick ones), the model, the expected result, and the settings.
checks() {
  cat <<'CUT'
quick durability holds        VIEWS=2 LATE=1 BLANKS=1
full  durability holds        VIEWS=3 BLANKS=1
full  durability holds        VIEWS=3 LATE=1
full  durability holds        VIEWS=3 OLD_VIEWS=1
full  durability holds        VIEWS=3 OLD_VIEWS=2
quick durability can_continue VIEWS=2 VARIANT=NO_RECEIPTS
small durability durable      VIEWS=3 VARIANT=FORGED_RECEIPTS
quick durability can_continue VIEWS=3 VARIANT=PRUNES_Q
small durability durable      VIEWS=2 VARIANT=WEAKENS_P
small durability can_continue VIEWS=3 VARIANT=ENTRY_NOT_SYNCED
small durability can_continue VIEWS=2 VARIANT=WAITS_FOR_OTHERS
small durability never_undone VIEWS=2 PROGRESS=0 VARIANT=RESTART_IN_OLD_VIEW
quick durability durable      VIEWS=2 BLANKS=1 PROGRESS=0 VARIANT=BLANKS_COUNT
quick durability durable      VIEWS=2 VARIANT=LEARNED_ON_FAST_PATH
small durability durable      VIEWS=3 VARIANT=LEARNS_FROM_ANY_VIEW
small durability can_continue VIEWS=2 VARIANT=LEARNED_NOT_NAMED
small durability durable      VIEWS=3 VARIANT=NAMED_IN_NEW_VIEW
small durability durable      VIEWS=2 VARIANT=NO_MARK
small durability can_continue VIEWS=3 VARIANT=DISK_NAMES_NO_BATCH
small durability can_continue VIEWS=3 VARIANT=SAME_RANK
small durability durable      VIEWS=3 VARIANT=CERTIFICATE_STAYS
small durability durable      VIEWS=3 VARIANT=MARK_OF_OLD_VIEW
small durability durable      VIEWS=3 VARIANT=REPLIES_OF_ANY_VIEW
small durability can_continue VIEWS=3 VARIANT=STALE_MARK
small durability durable      VIEWS=2 OLD_VIEWS=1 VARIANT=OLD_Q_STAYS
quick crashes    holds        VIEWS=2
quick crashes    one_batch    VIEWS=2 VARIANT=VOTES_AT_ONCE
quick crashes    durable      VIEWS=2 PATIENT=1 VARIANT=VIEW_NOT_STORED
small crashes    one_batch    VIEWS=2 BLANKS=1 VARIANT=BLANKS_COUNT
small crashes    durable      VIEWS=2 BLANKS=1 VARIANT=BLANK_IN_OLD_VIEW
small crashes    durable      VIEWS=2 BLANKS=1 VARIANT=FOUNDS_AT_ONCE
small crashes    durable      VIEWS=2 BLANKS=1 VARIANT=FOUNDS_ALONE
small crashes    durable      VIEWS=2 VARIANT=ONE_DISK
small crashes    durable      VIEWS=2 VARIANT=NEVER_UNDONE
small crashes    holds        VIEWS=3 VARIANT=SYNC_EACH_VOTE
small crashes    holds        VIEWS=3 PATIENT=1
small crashes    holds        VIEWS=3
small crashes    holds        VIEWS=3 BLANKS=1
small crashes    durable      VIEWS=4 VARIANT=DISKS_OF_ANY_VIEW
quick members    holds        BATCHES=2
small members    holds        BATCHES=2 UPGRADED=1
full  members    holds        BATCHES=3
full  members    holds        BATCHES=3 UPGRADED=1
full  members    holds        BATCHES=2 REPLICAS=3
quick members    same_state   BATCHES=2 VARIANT=REPLAY_WITH_FOUNDERS
small members    same_state   BATCHES=2 VARIANT=CATCH_UP_WITH_OLD
quick members    never_undone BATCHES=2 VARIANT=CONFIRMED_BEFORE_DURABLE
small members    next_works   BATCHES=2 UPGRADED=1 VARIANT=COMPARED_BY_NUMBER
small members    next_works   BATCHES=2 VARIANT=CHANGES_NOT_LOGGED
small chain      holds        CHANGES=5
full  chain      holds        CHANGES=6
small chain      only_executed CHANGES=5 VARIANT=LONGEST_WINS
small chain      only_executed CHANGES=5 VARIANT=ACCEPTANCE_CONFIRMS
quick delegations holds       FILES=1 EXPIRIES=0
full  delegations holds       FILES=1
full  delegations holds       FILES=1 EXPIRIES=0 FAILURES=1
full  delegations holds       FILES=1 EXPIRIES=0 WRITES=3 REQUESTS=3
full  delegations holds       FILES=2 EXPIRIES=0
full  delegations holds       FILES=2 EXPIRIES=0 WRITES=3 HOLDERS=1
full  delegations holds       FILES=2 EXPIRIES=0 HOLDERS=1 FAILURES=1
quick delegations current     FILES=1 EXPIRIES=0 VARIANT=GRANT_KEEPS_CACHES
small delegations current     FILES=1 VARIANT=REPLY_BEFORE_ACK
small delegations current     FILES=1 VARIANT=RETURN_BEFORE_FLUSH
small delegations current     FILES=1 VARIANT=PREDICT_IN_RETURN
small delegations current     FILES=1 VARIANT=RECALL_NOT_SIGNALLED
small delegations current     FILES=1 VARIANT=PREDICT_WITHOUT_LEASE
small delegations not_undone  FILES=1 VARIANT=LATE_UNCONDITIONAL
small delegations contested   FILES=1 WRITES=3 VARIANT=BASE_OF_FIRST_GRANT
small delegations not_undone  FILES=1 VARIANT=EXTEND_BEGINS
small delegations contested   FILES=1 VARIANT=LATE_IGNORES_HOLDERS
small delegations current     FILES=1 EXPIRIES=0 FAILURES=1 VARIANT=FORGETS_AT_REPLY
small delegations current     FILES=1 EXPIRIES=0 FAILURES=1 VARIANT=UNCOUNTED
small waivers    holds        TICKS=5
full  waivers    holds        TICKS=6
small waivers    current      TICKS=5 VARIANT=ENDS_WHEN_UNLISTED
small waivers    current      TICKS=5 VARIANT=END_KEEPS_CACHE
small waivers    current      TICKS=5 VARIANT=END_KEEPS_PROMISE
small waivers    current      TICKS=5 VARIANT=OLD_LEASE_COUNTS
quick chunks     holds        BATCHES=3
small chunks     holds        BATCHES=4
full  chunks     holds        BATCHES=5 FAILURES=2
small chunks     available    BATCHES=4 VARIANT=RECEIPT_BEFORE_SYNC
small chunks     available    BATCHES=4 VARIANT=TWO_RECEIPTS
small chunks     available    BATCHES=4 VARIANT=EXPIRES_LOCALLY
small chunks     available    BATCHES=4 VARIANT=HIDDEN_RESERVATION
small chunks     available    BATCHES=4 VARIANT=UNSAVED_RELEASE
small chunks     available    BATCHES=4 VARIANT=ANY_RESERVATION
small chunks     authentic    BATCHES=3 VARIANT=REPAIR_UNVERIFIED
CUT
}

# verify MODEL OPTIMIZATION SETTING...: builds and runs a verifier in the current directory; its report is in "report".
verify() {
  local model=$1 optimization=$2
  shift 2
  cp "$BFS_ROOT/models/$model.pml" model.pml
  spin "${@/#/-D}" -a model.pml >report 2>&1 &&
    gcc -w "$optimization" -DSAFETY -DNOREDUCE -DMEMLIM=3000 -o pan pan.c >report 2>&1 &&
    ./pan -n -w22 -m100000 >report 2>&1
}

# result: "holds", the assertion that was violated, or "incomplete".
result() {
  if grep -q 'assertion violated' report; then
    sed -n 's/.*assertion violated *\([a-z_]*\) .*/\1/p' report
  elif grep -q 'errors: 0' report && ! grep -q -i 'not completed\|depth too small\|out of memory' report; then
    say holds
  else
    say incomplete
  fi
}

row() { printf '%-11s  %-66s  %9s  %7s  %s\n' "$@"; }

# check MODEL EXPECTED SETTING...: prints its row; fails unless the result is the expected one.
check() {
  local model=$1 expected=$2 begin found tenths said optimization=-O0
  shift 2
  # Compiling takes longer than a small search.
  [ "$size" != full ] || optimization=-O2
  begin=$(now)
  verify "$model" "$optimization" "$@" || true
  found=$(result) tenths=$((($(now) - begin) / 100000))
  case "$found" in
    holds | incomplete) said=$found ;;
    *) said="violates $found" ;;
  esac
  [ "$found" = "$expected" ] || said="UNEXPECTED: $said"
  row "$model" "$*" "$(awk '/states, stored/ { printf "%d", $1 }' report)" "$((tenths / 10)).$((tenths % 10))" "$said"
  [ "$found" != incomplete ] || tail -n 20 report >&2
  [ "$found" = "$expected" ]
}

# trace MODEL SETTING...
trace() {
  local model=$1
  shift
  say "searching ..."
  verify "$model" -O2 TRACE "$@" || die "$(cat report)"
  [ ! -f model.pml.trail ] ||
    spin -DTRACE "${@/#/-D}" -T -t model.pml | grep -E '^(replica|view|batch|power|the client) '
  say "result: $(result)"
}

mode=all
case "${1:-}" in
  "") ;;
  --quick) mode=quick; shift ;;
  --only | --trace)
    [ -f "$BFS_ROOT/models/${2:-}.pml" ] ||
      misused "$1 needs a model: durability, crashes, members, chain, delegations, waivers or chunks"
    mode=${1#--} chosen=$2
    shift 2
    ;;
  -h | --help) usage; exit 0 ;;
  *) misused "unknown argument '$1'" ;;
esac
[ "$mode" = trace ] || [ $# = 0 ] || misused "unknown argument '$1'"
for program in spin gcc; do
  command -v "$program" >/dev/null 2>&1 || die "$program is not found; install the package of that name"
done

scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-models-XXXXXX")
trap 'rm -rf -- "$scratch"' EXIT
trap 'exit 130' INT TERM
cd "$scratch"
if [ "$mode" = trace ]; then
  trace "$chosen" "$@"
  exit
fi

passed=0 failed=0
row model "bounds and variant" states seconds result
while read -r -a line; do
  size=${line[0]}
  [ "$mode" != quick ] || [ "$size" = quick ] || continue
  [ "$mode" != only ] || [ "${line[1]}" = "$chosen" ] || continue
  if check "${line[@]:1}"; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
done < <(checks)
say "$passed as expected, $failed not"
[ "$failed" = 0 ]
