# The stages of release-check.sh. Each calls "step NAME COMMAND..." for its steps, which run in the project's directory.
# A step's function runs without "set -e". release-check.sh sets logs, the step's log, suites and cases.

gate=(readme promises cases conformance packages seeds soak)
stages=("${gate[@]}" trials models fuzzers combined crash-only profiles more-soaks mutants figures)

# sim ARGUMENT...: the simulator.
sim() { build_simulator_if_needed && find_dotnet && dotnet "$SIM_DLL" "$@"; }

# in_clone COMMAND...: runs it in a new clone of the present commit, with a cluster directory of its own.
in_clone() {
  clone=$(mktemp -d "${TMPDIR:-/tmp}/bfs-clone-XXXXXX") || return
  trap 'rm -rf -- "$clone"' EXIT
  git clone -q . "$clone/project" && cd "$clone/project" && export BFS_HOME=$clone/home && "$@"
}

# mount_twice: what was written through ./mount.sh is there at the next mount.
mount_twice() {
  local drive=$clone/drive work code=0
  # In a trap "set -e" applies again, and after a success there is nothing to unmount.
  trap './bfs unmount --lazy "$clone/drive" || true; ./bfs cluster stop --force || true; rm -rf -- "$clone"' EXIT
  for work in "cp -r" "diff -r"; do
    ./mount.sh "$drive" && $work docs "$drive/docs" || code=1
    ./mount.sh --unmount "$drive" || code=1
  done
  return $code
}

stage_readme() {
  step mount in_clone mount_twice
  # It begins with ./test.sh, and has the tests of monitoring-trial.sh.
  step ci in_clone .ci/run
}

stage_promises() {
  step stored-drives ./test.sh --long --filter FullyQualifiedName~StoredClusterTests
  step upgrades ./test.sh --long --filter FullyQualifiedName~UpgradeTests
}

stage_cases() {
  local file name
  [ -n "$cases" ] || { step all die "this stage needs --cases DIR"; return; }
  for file in "$cases"/*/*.sh; do
    name=${file#"$cases"/}
    if [ -f "$file" ] && [ "$(head -c 2 "$file")" = '#!' ]; then step "${name%.sh}" bash "$file"; fi
  done
}

# with_packages SCRIPT: gives it the packages for this machine, which take minutes to make and serve two trials.
with_packages() {
  local packages=$logs/packages native=linux-x64
  [ "$(uname -m)" = x86_64 ] || native=linux-arm64
  # A change of the tests is no reason to make them again.
  if ! git diff --quiet "$(cat "$packages.commit" 2>/dev/null)" -- ':!tests' 2>/dev/null; then
    rm -rf -- "$packages" "$packages.commit"
    scripts/package.sh --output "$packages" $native tool || return
    ! git diff --quiet HEAD -- ':!tests' || git rev-parse HEAD >"$packages.commit"
  fi
  "$1" --packages "$packages"
}

# built COMMAND...: for a command that does not build.
built() { build_if_needed && "$@"; }

# on_oldest_kernel CLASS...
on_oldest_kernel() {
  local name filter=(-trait- Category=Long)
  for name in "$@"; do filter+=(-class "*.$name"); done
  scripts/kernel-trial.sh -- "${filter[@]}"
}

stage_packages() {
  step package with_packages scripts/package-trial.sh
  step systemd with_packages scripts/systemd-trial.sh
}

stage_trials() {
  local name batch
  for name in privacy succession wine arm64 network; do
    step $name built scripts/$name-trial.sh
  done
  # This trial takes hours, so it has several steps.
  while read -r -a batch; do
    step "kernel-${batch[0]}..${batch[-1]}" on_oldest_kernel "${batch[@]}"
  done < <(grep -rhoP --include='*.cs' 'class \K\w+Tests\b' tests/BfsMountedTests | LC_ALL=C sort -u | xargs -n 5)
  step power-failures env BFS_TEST_POWER_FAILURES=20 ./test.sh --long --filter PowerLossTests
  for name in btrfs xfs; do
    step full-$name env BFS_TEST_FILE_SYSTEM=$name ./test.sh --long --filter FullDiskTests
  done
  step crash-only env BFS_TEST_CRASH_ONLY=3 ./test.sh --filter 'Category=Mounted&Category!=Long'
}

# with_suites COMMAND...
with_suites() { [ -n "$suites" ] || die "this stage needs --suites DIR"; "$@"; }

stage_conformance() {
  step fsstress with_suites scripts/conformance-trial.sh fsstress "$suites/xfstests"
  step pjdfstest with_suites scripts/conformance-trial.sh pjdfstest "$suites/pjdfstest"
  step fsx with_suites scripts/fsx-trial.sh "$suites/xfstests/ltp/fsx"
}

stage_models() {
  local model
  for model in models/*.pml; do
    model=$(basename "$model" .pml)
    step "$model" scripts/check-models.sh --only "$model"
  done
}

stage_fuzzers() {
  local name first
  step messages sim fuzz
  step ChunkFuzzTests ./test.sh --long --filter ChunkFuzzTests
  step ConfinementFuzzTests env BFS_FUZZ_SEEDS=1-2000 ./test.sh --long --filter ConfinementFuzzTests
  # These take hours, so they have several steps.
  for name in FileServiceFuzzTests TreeModelTests; do
    for first in $(seq 1 200 2000); do
      step $name-$first env BFS_FUZZ_SEEDS=$first-$((first + 199)) ./test.sh --long --filter $name
    done
  done
}

# seeds PROFILE TOTAL PER_STEP
seeds() {
  local first
  for first in $(seq 1 "$3" "$2"); do
    step "$first" sim seeds "$first" "$3" --profile "$1"
  done
}

stage_seeds() { step fresh sim soak 60; }

# A step also fails if a pair of features never met in it. The rarest pairs meet three times in 1 000 seeds.
stage_combined() { seeds combined 20000 2000; }

stage_crash_only() { seeds crash-only 2000 1000; }

stage_profiles() {
  local profiles profile kind first=0
  profiles=$(sim profiles) || die "the simulator does not list its profiles"
  step common sim seeds 1 200
  # The ranges of docs/internals/mount-simulation.md.
  for kind in pages chunks encrypted encrypted-chunks; do
    step mounts-$kind sim seeds $((first + 1)) 200 --profile mounts
    first=$((first + 12000000))
  done
  for profile in $(grep -v -x -e combined -e crash-only -e mounts <<<"$profiles"); do
    step "$profile" sim seeds 1 200 --profile "$profile"
  done
}

# soak ARGUMENT...: with the programs that it needs on a new machine. The logs stay, since a run cannot be repeated.
soak() {
  need_programs fusermount3:fuse3 git:git gcc:gcc make:make sqlite3:sqlite3 rsync:rsync ip:iproute2 nft:nftables \
    tcpdump:tcpdump python3:python3
  scripts/soak.sh "$@" --keep "${log%.log}"
}

stage_soak() { step coded-encrypted soak --minutes 30 --data coded --encrypted --search --size 4G; }

stage_more_soaks() {
  step copies soak --minutes 20 --data copies --size 2G
  # A chunk's slot is reused after a minute. Pages are allocated in a circle, so their drive must be small.
  step reused-slots soak --minutes 15 --data coded --size 384M --faults power
  step reused-pages soak --minutes 20 --data pages --size 256M --faults power
  step concurrency soak --minutes 30 --concurrency
}

# try_mutants NAME...: the runner uses the built tests.
try_mutants() { run_sdk build tests/BfsTests -c Release --nologo -v quiet && sim mutants --only "$@"; }

# A step compiles each library once, so it takes many mutants.
stage_mutants() {
  local names batch
  names=$(sim mutants --list) || die "the simulator does not list its mutants"
  while read -r -a batch; do
    step "${batch[0]}..${batch[-1]}" try_mutants "${batch[@]}"
  done < <(xargs -n 32 <<<"$names")
}

# The manual's own commands, so that its figures have no second recipe. Each writes a file of docs/figures.
stage_figures() {
  local command name
  # Without -r, read joins a line that ends in a backslash to the next.
  while read -a command; do
    [[ ${command[*]} =~ ^\./bfs\ bench\ .*--json\ docs/figures/(.+)\.json$ ]] || continue
    name=${BASH_REMATCH[1]}
    step "$name" "${command[@]}"
  done < <(cat docs/reference/performance.md docs/reference/scale.md)
}
