#!/usr/bin/env bash
# Combines faults while programs work on a drive, and checks what they saw. See --help and docs/internals/soak.md.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

build_soak_if_needed
find_dotnet || die "dotnet is not found; install the .NET 11 SDK"
exec dotnet "$SOAK_DLL" --project "$BFS_ROOT" "$@"
