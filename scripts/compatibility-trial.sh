#!/usr/bin/env bash
# Compares the interfaces of each release with those of the present build. See usage below.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
releases=b27a0fb,8c01875,e3d3de78
cache=${XDG_CACHE_HOME:-$HOME/.cache}/bfs-releases
tool_version=11.0.100

usage() {
  cat <<CUT
Usage: scripts/compatibility-trial.sh [--built DIR] [--releases COMMIT,...]

Checks that the present build still has each release's public API, commands, options, mount options, JSON fields and
metrics. Fields and metrics come from a temporary cluster on loopback, which is removed at the end. The releases' builds
and their interfaces stay in ~/.cache/bfs-releases, so later runs start only the present build's cluster.

  --built DIR            a copy of the project in which BfsFs.sln is built in Release (default: build this one)
  --releases COMMIT,...  default: $releases

The exit code is 0 only if nothing is broken and no comparison is empty.
CUT
}

# build_once COMMIT SUFFIX PROJECT DIRECTORY...: builds the project if the release has it, and keeps these directories.
# Without a suffix, the result is the same as that of tests/BfsMountedTests/Release.cs.
build_once() {
  local source=$scratch/$1 cached=$cache/$1$2
  [ ! -d "$cached" ] && git -C "$BFS_ROOT" cat-file -e "$1:$3" 2>/dev/null || return 0
  say "building $3 of ${1:0:8}"
  [ -d "$source" ] || unpack_release "$1" "$source"
  build "$source" "$3" -p:CompileAhead=false -p:GenerateDocumentationFile=false -p:DebugType=none \
    -p:NuGetAudit=false
  # The rename makes the directory appear whole or not at all, also if builds are interrupted or race.
  partial=$(mktemp -d "$cached.XXXXXX")
  (cd "$source" && cp -r --parents "${@:4}" "$partial")
  sync -f "$partial"
  mv -T "$partial" "$cached" || [ -d "$cached" ]
  rm -rf -- "$partial"
}

# build DIRECTORY PROJECT [OPTION...]: quiet unless it fails.
build() {
  (cd "$1" && run_sdk build "${@:2}" -c Release -v quiet -nodeReuse:false) >"$scratch/log" 2>&1 ||
    { cat "$scratch/log" >&2; die "$2 does not build"; }
}

built="" partial="" commits=()
read_options "built releases" "$@"
[ -z "$built" ] || [ -d "$built" ] || misused "there is no directory '$built'"
for release in ${releases//,/ }; do
  commits+=("$(git -C "$BFS_ROOT" rev-parse --quiet --verify "$release^{commit}")") ||
    die "release $release is not in the history here: git fetch --unshallow"
done
[ ${#commits[@]} -gt 0 ] || misused "--releases needs a commit"
require_sdk
need_programs python3:python3 fusermount3:fuse3
mkdir -p "$cache"
scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-compatibility-XXXXXX")
trap 'rm -rf -- "$scratch" "$partial"' EXIT
trap 'exit 130' INT TERM

tool=$cache/apicompat-$tool_version
[ -x "$tool/apicompat" ] ||
  dotnet tool install Microsoft.DotNet.ApiCompat.Tool --version $tool_version --tool-path "$tool" >/dev/null
for commit in "${commits[@]}"; do
  build_once "$commit" "" scripts/run.slnf Bfs{Client,Replica}/bin
  build_once "$commit" -libraries scripts/library.slnf Bfs{Hosting,TestKit}/bin
  build_once "$commit" -benchmarks benchmarks/BfsBench.csproj benchmarks/bin
done
if [ -z "$built" ]; then
  built=$BFS_ROOT
  build_benchmarks_if_needed
  build "$built" scripts/library.slnf
fi

rm -rf -- "$scratch"
runtime=$(release_dotnet)
exec python3 "$BFS_ROOT/scripts/compatibility-trial.py" "$tool/apicompat" "$runtime" "$built" "${commits[@]/#/$cache/}"
