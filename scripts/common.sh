# Shared by the scripts: finds what they need, builds if something has changed, makes temporary drives.
# The caller sets BFS_ROOT to the project's directory.

BFS_DLL="$BFS_ROOT/BfsClient/bin/Release/net11.0/bfs.dll"
BFS_STAMP="$BFS_ROOT/BfsClient/bin/Release/.built"

# use_jit: from now on the bfs program is the build's own, which saves the native compiler's time while editing.
use_jit() { export BFS_JIT=1 BFS_PROGRAM=${BFS_DLL%.dll}; }

# Tests and benchmarks read BFS_PROGRAM too.
if [ -n "${BFS_JIT:-}" ]; then
  use_jit
else
  BFS_PROGRAM=$BFS_ROOT/BfsClient/bin/native/$("$BFS_ROOT/packaging/processor-level")/bfs
  export BFS_PROGRAM
fi

BENCH_DLL="$BFS_ROOT/benchmarks/bin/Release/net11.0/bfs-bench.dll"
BENCH_STAMP="$BFS_ROOT/benchmarks/bin/Release/.built"
COMPARISON_DLL="$BFS_ROOT/benchmarks/Protocols/bin/Release/net11.0/bfs-comparison.dll"
COMPARISON_STAMP="$BFS_ROOT/benchmarks/Protocols/bin/Release/.built"
SOAK_DLL="$BFS_ROOT/tests/BfsSoak/bin/Release/net11.0/BfsSoak.dll"
SIM_DLL="$BFS_ROOT/tests/BfsSim/bin/Release/net11.0/BfsSim.dll"
SIM_STAMP="$BFS_ROOT/tests/BfsSim/bin/Release/.built"

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; exit 1; }

# misused MESSAGE: reports wrong arguments.
misused() { printf '%s: %s\nTry %s --help.\n' "$(basename "$0")" "$1" "$0" >&2; exit 2; }

# need_number OPTION VALUE: the option's value must be a positive number.
need_number() { [[ "$2" =~ ^[1-9][0-9]{0,5}$ ]] || misused "$1 needs a positive number"; }

# as_root COMMAND...: runs it directly as root, otherwise through sudo; fails if neither is possible.
as_root() {
  if [ "$(id -u)" = 0 ]; then
    "$@"
  elif command -v sudo >/dev/null 2>&1; then
    sudo "$@"
  else
    return 1
  fi
}

# install_packages NAME...: installs Debian packages, or fails.
install_packages() {
  command -v apt-get >/dev/null 2>&1 || return 1
  say "installing $*"
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q "$@" >/dev/null 2>&1 ||
    { as_root apt-get update -q >/dev/null 2>&1 &&
      as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q "$@" >/dev/null; }
}

# need_programs PROGRAM:PACKAGE...: installs the package of each program that is missing.
need_programs() {
  local need
  for need in "$@"; do
    command -v "${need%:*}" >/dev/null || install_packages "${need#*:}" || die "install the package ${need#*:}"
  done
}

# read_options "NAME..." ARGUMENT...: sets the variable NAME for each "--NAME VALUE", and calls usage for --help.
read_options() {
  local names=" $1 "
  shift
  while [ $# -gt 0 ]; do
    case "$1" in -h | --help) usage; exit 0 ;; esac
    [[ $1 =~ ^--[a-z]+$ && $names == *" ${1#--} "* ]] || misused "unknown argument '$1'"
    [ $# -ge 2 ] || misused "$1 needs a value"
    declare -g "${1#--}=$2"
    shift 2
  done
}

# packages_unless_given KIND...: makes these packages in $scratch, unless $packages names a directory.
packages_unless_given() {
  [ -z "$packages" ] || return 0
  packages=$scratch/packages
  "$BFS_ROOT/scripts/package.sh" --output "$packages" "$@"
}

# apt_offers NAME: whether there is such a Debian package. A fresh container has no package lists until it updates them.
apt_offers() {
  command -v apt-cache >/dev/null 2>&1 || return 1
  apt-cache show "$1" >/dev/null 2>&1 && return 0
  say "updating the package lists" >&2
  # One source that fails does not spoil the lists of the others.
  as_root apt-get update -q >/dev/null 2>&1 || true
  apt-cache show "$1" >/dev/null 2>&1
}

# find_dotnet: puts dotnet on the PATH if it is in one of the usual places.
find_dotnet() {
  command -v dotnet >/dev/null 2>&1 && return 0
  local place
  for place in "${DOTNET_ROOT:-}" "$HOME/.dotnet" /usr/share/dotnet /usr/lib/dotnet /usr/local/share/dotnet; do
    if [ -n "$place" ] && [ -x "$place/dotnet" ]; then
      export DOTNET_ROOT="$place" PATH="$place:$PATH"
      return 0
    fi
  done
  return 1
}

# require_sdk: makes sure of the .NET 11 SDK, installing it if the distribution has it.
require_sdk() {
  find_dotnet && dotnet --list-sdks 2>/dev/null | grep -q '^11\.' && return 0
  if apt_offers dotnet-sdk-11.0; then
    install_packages dotnet-sdk-11.0 && find_dotnet && return 0
  fi
  die "the .NET 11 SDK is required but was not found.
Install your distribution's package dotnet-sdk-11.0, or follow
https://learn.microsoft.com/dotnet/core/install/linux until 'dotnet --list-sdks' shows 11.0."
}

# run_sdk ARGUMENT...: runs dotnet for a build. With the runtime's settings for short programs instead of those for
# servers, the compiler takes almost a third less processor time.
run_sdk() {
  DOTNET_TieredPGO=0 DOTNET_EnableWriteXorExecute=0 DOTNET_gcServer=0 DOTNET_gcConcurrent=0 \
    DOTNET_GCgen0size=0x8000000 dotnet "$@"
}

# unpack_release COMMIT DIRECTORY: an earlier release's sources, which then accept the present SDK. They keep their own
# target framework; release_dotnet runs their programs.
unpack_release() {
  mkdir -p "$2"
  git -C "$BFS_ROOT" archive "$1" | tar -x -C "$2" || die "there is no commit $1 here"
  rm -f "$2/global.json"
  say -p:RunAnalyzers=false >"$2/Directory.Build.rsp"
  say 'require_sdk() { find_dotnet; }' >>"$2/scripts/common.sh"
}

# release_dotnet: prints the path of a "dotnet" with .NET 10, which it makes of NuGet's runtime package on first use.
# The earlier releases were made for that runtime, and on .NET 11 the fsck and rescue of 1.1.0 read the wrong bytes.
release_dotnet() (
  version=10.0.15 rid=linux-x64
  [ "$(uname -m)" = x86_64 ] || rid=linux-arm64
  root=${XDG_CACHE_HOME:-$HOME/.cache}/bfs-releases/dotnet-$version package=microsoft.netcore.app.runtime.$rid
  if [ ! -d "$root" ]; then
    mkdir -p "${root%/*}" && work=$(mktemp -d "$root.XXXXXX") || exit
    trap 'rm -rf -- "$work"' EXIT
    cat >"$work/runtime.csproj" <<END
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><TargetFramework>net11.0</TargetFramework></PropertyGroup>
  <ItemGroup><PackageDownload Include="$package" Version="[$version]" /></ItemGroup>
</Project>
END
    shared=$work/root/shared/Microsoft.NETCore.App/$version host=$work/root/host/fxr/$version
    dotnet restore "$work/runtime.csproj" --packages "$work/packages" -v quiet >&2 &&
      mkdir -p "$shared" "$host" &&
      mv "$work/packages/$package/$version/runtimes/$rid"/{lib/net10.0,native}/* "$shared/" &&
      mv "$shared/libhostfxr.so" "$host/" &&
      cp -L "$(command -v dotnet)" "$work/root/" || die "cannot get the runtime of .NET $version"
    # The rename makes the directory appear whole or not at all, also if runs are interrupted or race.
    sync -f "$work"
    mv -T "$work/root" "$root" 2>/dev/null || [ -d "$root" ] || exit
  fi
  printf %s "$root/dotnet"
)

# build_is_fresh DLL STAMP: whether the binaries are newer than their sources (directories too: files may be gone).
build_is_fresh() {
  local sources=(BfsCore BfsDrive BfsReplica BfsClient packaging/monitoring packaging/native.props
    Directory.Build.props Directory.Packages.props .editorconfig BannedSymbols.txt)
  case $1 in
    "$BENCH_DLL" | "$COMPARISON_DLL") sources+=(benchmarks BfsTestKit) ;;
    "$SIM_DLL") sources+=(tests/BfsSim BfsTestKit) ;;
    "$SOAK_DLL") sources=(tests/BfsSoak tests/BfsSim Directory.Build.props) ;;
  esac
  [ -f "$1" ] && [ -f "$2" ] && [ -z "$(cd "$BFS_ROOT" && find "${sources[@]}" \
    \( -name bin -o -name obj \) -prune -o -newer "$2" -print -quit)" ]
}

# build_unless_fresh DLL STAMP PROJECT...: builds the projects in Release; quiet unless one fails.
build_unless_fresh() {
  local dll=$1 stamp=$2 output project lock="$BFS_ROOT/BfsClient/obj"
  shift 2
  build_is_fresh "$dll" "$stamp" && return 0
  require_sdk
  printf 'building BFS ... ' >&2
  mkdir -p "$lock"
  # Two at once would write over each other.
  exec 9>"$lock/.build-lock"
  flock 9
  if ! build_is_fresh "$dll" "$stamp"; then
    for project in "$@"; do
      output=$(cd "$BFS_ROOT" && run_sdk build "$project" -c Release --nologo -v quiet 2>&1) ||
        # Each line once: the summary repeats all errors.
        { printf 'failed\n%s\n' "$output" | awk '!said[$0]++' >&2; exit 1; }
    done
    touch "$stamp"
  fi
  exec 9>&-
  printf 'done\n' >&2
}

# native_is_fresh: whether the native programs are newer than the assemblies that they are made of.
native_is_fresh() {
  [ -z "${BFS_JIT:-}" ] || return 0
  [ -f "$BFS_PROGRAM" ] && [ -z "$(find "$BFS_ROOT"/Bfs{Client,Replica}/bin/Release/net11.0 -maxdepth 1 \
    -iname 'bfs*.dll' -newer "$BFS_PROGRAM" -print -quit)" ]
}

# compile_natively PROJECT PROGRAM TARGET: from the last build's assemblies. What runs keeps the file that it has.
compile_natively() {
  local output level=${BFS_PROGRAM%/*}
  output=$(cd "$BFS_ROOT" && run_sdk publish "$1" -c Release --no-build --nologo -v quiet -o "$1/obj/native" \
    "-p:IlcInstructionSet=${level##*/}" 2>&1) || { printf 'failed\n%s\n' "$output" >&2; return 1; }
  install -D "$BFS_ROOT/$1/obj/native/$2" "$3.new"
}

# build_native_if_needed: the native programs for this processor.
build_native_if_needed() {
  local replica=${BFS_PROGRAM%/*}/replica/BfsReplica other code=0
  native_is_fresh && return 0
  require_sdk
  need_programs gcc:gcc objcopy:binutils >&2
  [ -e /usr/include/stdio.h ] || install_packages libc6-dev >&2 || die "install the C library's development files"
  printf 'compiling BFS for this processor ... ' >&2
  exec 9>"$BFS_ROOT/BfsClient/obj/.build-lock"
  flock 9
  if ! native_is_fresh; then
    compile_natively BfsReplica BfsReplica "$replica" 9>&- &
    other=$!
    compile_natively BfsClient bfs "$BFS_PROGRAM" 9>&- || code=1
    wait "$other" && [ $code = 0 ] || exit 1
    # bfs last: its time stands for both.
    mv "$replica.new" "$replica"
    mv "$BFS_PROGRAM.new" "$BFS_PROGRAM"
  fi
  exec 9>&-
  printf 'done\n' >&2
}

# build_if_needed: the programs that run a drive.
build_if_needed() {
  build_unless_fresh "$BFS_DLL" "$BFS_STAMP" scripts/run.slnf
  build_native_if_needed
}

# build_benchmarks_if_needed: these and the benchmarks.
build_benchmarks_if_needed() {
  build_if_needed
  build_unless_fresh "$BENCH_DLL" "$BENCH_STAMP" benchmarks/BfsBench.csproj
}

# build_comparison_if_needed: the comparison of protocols.
build_comparison_if_needed() {
  build_unless_fresh "$COMPARISON_DLL" "$COMPARISON_STAMP" benchmarks/Protocols/BfsComparison.csproj
}

# build_soak_if_needed: a drive's programs and the soak test, whose program serves as its own stamp.
build_soak_if_needed() {
  build_if_needed
  build_unless_fresh "$SOAK_DLL" "$SOAK_DLL" tests/BfsSoak/BfsSoak.csproj
}

# build_simulator_if_needed: the simulator, with the product that it runs.
build_simulator_if_needed() { build_unless_fresh "$SIM_DLL" "$SIM_STAMP" tests/BfsSim/BfsSim.csproj; }

# run_bfs ARGUMENTS...: the bfs command.
run_bfs() { "$BFS_PROGRAM" "$@"; }

# now: the time in microseconds.
now() { printf '%s' "${EPOCHREALTIME/./}"; }

# throwaway_cluster NAME SIZE [OPTION...]: makes a cluster, a mount point and a source tree to work with, all removed
# when the script ends. Sets scratch, drive and BFS_HOME. A file named "end" in scratch tells background work to finish.
throwaway_cluster() {
  build_if_needed
  scratch=$(realpath "$(mktemp -d "${TMPDIR:-/tmp}/bfs-$1-XXXXXX")")
  export BFS_HOME=$scratch/home
  drive=$scratch/drive
  trap throw_away EXIT
  trap 'exit 130' INT TERM
  mkdir "$drive"
  "$workload" make-tree "$scratch/tree" 300
  run_bfs cluster init --size "${@:2}" >/dev/null
  # A watchdog would restart a replica that a script has killed.
  set_watchdog 0
}

# set_watchdog SECONDS: how often replicas recover, from the cluster's next start on; 0: never.
set_watchdog() { sed -i "s/\"watchdogSeconds\": *[0-9]*/\"watchdogSeconds\": $1/" "$BFS_HOME/cluster.json"; }

throw_away() {
  touch "$scratch/end"
  run_bfs unmount --lazy "$drive" >/dev/null 2>&1 || true
  run_bfs cluster stop --force >/dev/null 2>&1 || true
  rm -rf -- "$scratch"
}
