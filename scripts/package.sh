#!/usr/bin/env bash
# Makes the packages that people install. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
. "$BFS_ROOT/scripts/package-debian.sh"
. "$BFS_ROOT/scripts/package-linux.sh"
. "$BFS_ROOT/scripts/package-notices.sh"

usage() {
  cat <<'END'
Usage: scripts/package.sh [--output DIR] [PACKAGE...]

Makes packages of the present source, in Release:

  linux-x64        the bfs command and the replicas as native programs: a tarball and a Debian package
  linux-arm64      the same for the other processor
  tool             the same as a .NET tool, for machines that have .NET
  win-x64          the client for Windows: a folder with bfs.exe and all that it needs, .NET too
  library          the NuGet packages BfsCore, BfsHosting and BfsTestKit, with their symbols (docs/guide/library.md)

Without a name, all of them.

  --output DIR     where they go (default: artifacts)
  --version V      of the packages, if not what Directory.Build.props says
  --help           this text
END
}

# build_quietly MESSAGE ARGUMENT...: runs dotnet apart from the source tree; what it says is shown if it fails.
build_quietly() {
  local message=$1
  shift
  # The same paths are in programs and symbols wherever they are built.
  run_sdk "$@" -c Release --nologo -v quiet -p:RunAnalyzers=false \
    --artifacts-path "$build" "-p:Version=$version" "-p:PathMap=$BFS_ROOT=/bfs%2C$build=/build" \
    >"$build/log" 2>&1 || { cat "$build/log"; die "$message"; }
}

# package_windows: the client alone, as replicas run on Linux.
package_windows() {
  local folder=$output/bfs-win-x64
  rm -rf -- "$folder"
  say "publishing $folder"
  build_quietly "bfs.exe cannot be built" publish "$BFS_ROOT/BfsClient" -r win-x64 --self-contained -o "$folder" \
    -p:DebugType=none -p:PublishAot=false
  cp "$BFS_ROOT/LICENSE" "$folder/"
  shipped_packages "$folder" | notices >"$folder/THIRD-PARTY-NOTICES.txt"
  # Without the links to pages that are not there.
  sed -Ez 's/\[([^]]*)\]\([a-z./-]+\.md[^)]*\)/\1/g' "$BFS_ROOT/docs/guide/windows.md" >"$folder/README.md"
}

package_library() {
  say "packing BfsCore, BfsHosting and BfsTestKit"
  build_quietly "the library cannot be packed" pack "$BFS_ROOT/scripts/library.slnf" -o "$output"
}

output=$BFS_ROOT/artifacts
version=$(sed -n 's|.*<Version>\(.*\)</Version>.*|\1|p' "$BFS_ROOT/Directory.Build.props")
packages=()
while [ $# -gt 0 ]; do
  case "$1" in
    --output)
      [ $# -ge 2 ] || misused "--output needs a directory"
      output=$(realpath -m -- "$2")
      shift
      ;;
    --version)
      [ $# -ge 2 ] || misused "--version needs a value"
      version=$2
      shift
      ;;
    -h | --help) usage; exit 0 ;;
    linux-x64 | linux-arm64 | tool | win-x64 | library) packages+=("$1") ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done
[ ${#packages[@]} -gt 0 ] || packages=(linux-x64 linux-arm64 tool win-x64 library)

require_sdk
mkdir -p -- "$output"
scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-package-XXXXXX")
trap 'rm -rf -- "$scratch"' EXIT
for package in "${packages[@]}"; do
  # Each apart, since they ask for other files of the same packages.
  build=$scratch/$package
  mkdir "$build"
  case "$package" in
    linux-x64) package_linux amd64 linux-x64 x86_64-linux-gnu x86-64-v{2,3,4} ;;
    linux-arm64) package_linux arm64 linux-arm64 aarch64-linux-gnu armv8-a ;;
    tool) package_tool ;;
    win-x64) package_windows ;;
    library) package_library ;;
  esac
  rm -rf -- "$build"
done
say "made ${packages[*]} in $output"
