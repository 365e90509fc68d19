#!/usr/bin/env bash
# Runs the tests of monitoring, including those that need a browser and promtool. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'END'
Usage: scripts/monitoring-trial.sh [--screenshots DIR]

Drives the status page in Chromium, and checks metrics, alert rules and the Grafana dashboard's queries with
promtool. ./test.sh skips these tests if a program is missing; this script fails then, and installs nothing.

  --screenshots DIR   save pictures of the page there
  --help              this text
END
}

while [ $# -gt 0 ]; do
  case "$1" in
    --screenshots)
      [ $# -ge 2 ] || misused "--screenshots needs a directory"
      BFS_TEST_SCREENSHOTS=$(realpath -m -- "$2")
      export BFS_TEST_SCREENSHOTS
      mkdir -p -- "$BFS_TEST_SCREENSHOTS"
      shift
      ;;
    -h | --help) usage; exit 0 ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done

find_dotnet || die "dotnet is not found; install the .NET 11 SDK"
for program in chromium promtool fusermount3; do
  command -v "$program" >/dev/null ||
    die "$program is missing. On Debian: sudo apt install --no-install-recommends chromium prometheus fuse3"
done
cd "$BFS_ROOT"
dotnet test tests/BfsTests -c Release --nologo --filter 'FullyQualifiedName~BfsTests.Monitoring'
dotnet test tests/BfsMountedTests -c Release --nologo --filter 'FullyQualifiedName~Mounted.ServedClusterTests'
