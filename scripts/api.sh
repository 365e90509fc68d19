#!/usr/bin/env bash
# Updates the lists of the public API. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'END'
Usage: scripts/api.sh

Makes PublicAPI.Unshipped.txt of each library and program match the source, and prints what changed.
Fails if the source lacks a line of a PublicAPI.Shipped.txt: programs written against a release need it.
END
}

# reported PROJECT RULE: the symbols that the analyzer named under a rule.
reported() { sed -n "s/.* warning $2: Symbol '\(.*\)' is .*\/$1\.csproj\]\$/\1/p" "$build/log" | sort -u; }

case "${1:-}" in
  "") ;;
  -h | --help) usage; exit 0 ;;
  *) misused "unknown argument '$1'" ;;
esac

require_sdk
cd "$BFS_ROOT"
build=$(mktemp -d "${TMPDIR:-/tmp}/bfs-api-XXXXXX")
trap 'rm -rf -- "$build"' EXIT
say "building ..."
for filter in library run; do
  DOTNET_CLI_UI_LANGUAGE=en dotnet build scripts/$filter.slnf --nologo -v quiet --tl:off --artifacts-path "$build" \
    -p:TreatWarningsAsErrors=false -p:EnableNETAnalyzers=false -p:EnforceCodeStyleInBuild=false -p:CompileAhead=false \
    >>"$build/log" 2>&1 || { cat "$build/log"; die "the source does not build"; }
done

export LC_ALL=C
broken=no
for project in BfsCore BfsHosting BfsTestKit BfsClient BfsReplica; do
  list=$project/PublicAPI.Unshipped.txt
  reported $project RS0017 >"$build/removed"
  { echo '#nullable enable'; { sed 1d $list; reported $project RS0016; } | sort -u | comm -23 - "$build/removed"; } \
    >"$build/list"
  diff $list "$build/list" | sed -n 's/^</-/p; s/^>/+/p' || true
  cp "$build/list" $list
  if grep -F -x -f "$build/removed" $project/PublicAPI.Shipped.txt >&2; then
    broken=yes
  fi
done
[ $broken = no ] || die "a release has the members above; restore them, and add an overload where a signature must grow"
say "the lists match the source"
