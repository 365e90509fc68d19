#!/usr/bin/env bash
# Runs the package for arm64 on another processor, under QEMU's user-mode emulation. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'END'
Usage: scripts/arm64-trial.sh [--packages DIR]

Makes a cluster with the tarball for arm64, mounts its drive, and checks files, a large directory, a lock and a
snapshot. The command, the relay and the replicas are all emulated. The kernel is this machine's, with its page size
and, on x86-64, its stronger memory order. As root, on Debian 12 with Linux 6.7 or later.

Everything runs in namespaces of its own. Debian's libraries for arm64 are downloaded to ~/.cache/bfs, not installed.

  --packages DIR   what scripts/package.sh linux-arm64 has made (default: it makes that now)
  --help           this text
END
}

# unpack_libraries: what the package depends on, into $libraries.
unpack_libraries() {
  local state=$scratch/apt package
  local apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o APT::Sandbox::User=root
    -o "Dir::State=$state" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state")
  say "downloading libraries for arm64"
  mkdir -p "$state/lists/partial" "$libraries"
  touch "$state/status"
  "${apt[@]}" update
  (cd "$state" && "${apt[@]}" download libc6 libgcc-s1 libstdc++6 libssl3)
  for package in "$state"/*.deb; do
    dpkg-deb -x "$package" "$libraries"
  done
  touch "$libraries/complete"
}

# emulate: has the kernel start programs for arm64 through QEMU, in this user namespace only.
emulate() {
  mkdir "$scratch/formats"
  mount -t binfmt_misc none "$scratch/formats" || die "this kernel has no binfmt_misc for user namespaces"
  # Bytes 18 and 19 of an ELF header name the processor.
  printf ':arm64:M:18:\\xb7\\x00::%s:F' "$(command -v qemu-aarch64-static)" >"$scratch/formats/register"
  # QEMU misses changes to code that is written through a second mapping.
  export QEMU_LD_PREFIX=$libraries DOTNET_EnableWriteXorExecute=0
}

try() {
  local bfs=$scratch/tarball/bfs drive=$scratch/drive tree=$scratch/tree
  export BFS_HOME=$scratch/home
  ip link set lo up
  mkdir -p "$drive" "$tree/many"
  head -c 5M /dev/urandom >"$tree/large"
  (cd "$tree/many" && seq -f 'entry-%g' 1000 | xargs touch)
  "$bfs" cluster init --size 1G >/dev/null
  set_watchdog 0
  "$bfs" cluster start
  "$bfs" mount "$drive"
  cp -r "$tree" "$drive/tree"
  flock "$drive/tree/large" sync "$drive"
  "$bfs" snapshot create trial
  # The second mount has nothing cached.
  "$bfs" unmount "$drive"
  "$bfs" mount "$drive"
  diff -r "$tree" "$drive/tree"
  cmp "$tree/large" "$drive/.snapshots/trial/tree/large"
  "$bfs" unmount "$drive"
  "$bfs" cluster stop
}

packages=""
while [ $# -gt 0 ]; do
  case "$1" in
    --packages)
      [ $# -ge 2 ] || misused "$1 needs a value"
      packages=$2
      shift
      ;;
    -h | --help) usage; exit 0 ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done
[ "$(id -u)" = 0 ] || die "only root can make the namespaces and mount there"

for need in qemu-aarch64-static:qemu-user-static ip:iproute2; do
  command -v "${need%:*}" >/dev/null || install_packages "${need#*:}" || die "install the package ${need#*:}"
done
scratch=$(mktemp -d /tmp/bfs-trial-XXXXXX)
trap 'rm -rf -- "$scratch"' EXIT
libraries=${XDG_CACHE_HOME:-$HOME/.cache}/bfs/arm64-libraries
[ -e "$libraries/complete" ] || unpack_libraries
if [ -z "$packages" ]; then
  packages=$scratch/packages
  "$BFS_ROOT/scripts/package.sh" --output "$packages" linux-arm64
fi
mkdir "$scratch/tarball"
tar -xzf "$packages"/bfs-*-linux-arm64.tar.gz -C "$scratch/tarball" --strip-components 1

export -f emulate try set_watchdog die
export scratch libraries
# Whatever the trial starts ends with its namespaces.
unshare --map-root-user --mount --net --pid --fork --kill-child --mount-proc bash -euo pipefail -c 'emulate; try' ||
  { find "$scratch" -name '*.log' -exec tail -n 5 {} + >&2; die "the package for arm64 does not work"; }
say "the package for arm64 works"
