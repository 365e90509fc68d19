#!/usr/bin/env bash
# Tries the packages for this machine as somebody has them who has neither the project nor .NET. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

# The last release whose package owns /usr/bin/bfs. Later ones are upgraded as the present one is reinstalled.
release=8c01875

usage() {
  cat <<'END'
Usage: scripts/package-trial.sh [--packages DIR] [--released FILE] [--user NAME]

Checks the tarball, the Debian package and the .NET tool for this machine; as root, on Debian or Ubuntu:

  - lintian, licence notices, the manual page, completion in three shells, and the glibc that the programs need;
  - installing, upgrading and removing beside Debian's own package bfs, in a temporary root;
  - opening a drive of the earlier release after an upgrade;
  - with the project's directory hidden, each of them makes a cluster, mounts its drive and copies files.

  --packages DIR   what scripts/package.sh has made (default: it makes them now)
  --released FILE  the Debian package of an earlier release (default: 0.1.0, built from the project's history)
  --user NAME      who does it (default: games)
  --help           this text
END
}

# expect WHAT EXPECTED ACTUAL
expect() { [ "$2" = "$3" ] || die "$1: expected '$2', found '$3'"; }

# newest_glibc FILE...: the highest version of glibc that these programs and libraries ask for.
newest_glibc() { objdump -p "$@" | grep -o 'GLIBC_[0-9.]*' | sort -V | tail -n 1; }

check_glibc() {
  expect "the newest glibc" "GLIBC_$(dpkg-deb -f "$deb" Depends | sed 's/.*libc6 (>= \([0-9.]*\).*/\1/')" \
    "$(newest_glibc "$scratch"/tarball/*/{bfs,replica/BfsReplica})"
}

# check_notices NOTICES FOLDER: each library there is ours, or a file of a NuGet package that the notices name.
check_notices() {
  local cache library known
  cache=$(dotnet nuget locals global-packages --list | sed 's/^[^ ]* //')
  known=$(sed -En '/^========/q; s|^([A-Za-z][^ ]*) ([0-9][^ ]*)$|\L\1/\2|p' "$1" |
    (cd "$cache" && xargs -I {} find {} -type f -printf '%f\n'))
  while read -r library; do
    grep -qxF "$library" <<<"$known" || die "$1 does not cover $library"
  done < <(find "$2" -type f \( -name '*.dll' -o -name '*.so' \) -not -iname 'bfs*' -printf '%f\n')
  grep -q '^Permission is hereby granted' "$1" || die "$1 lacks the licence's text"
}

# check_manual FILE: it is formatted without warnings, and has the commands' options.
check_manual() {
  expect "warnings about $1" "" "$(LC_ALL=C.UTF-8 MANWIDTH=80 man --warnings -l "$1" 2>&1 >"$scratch/manual")"
  grep -q -- --root-squash "$scratch/manual" || die "$1 lacks the options"
}

# check_completion NAME: each shell completes that command with what is installed in the temporary root.
check_completion() {
  local name=$1 share=$root/usr/share
  local -x PATH=$root/usr/bin:$PATH HOME=$scratch
  expect "bash's completion of $name" "start stop" "$(bash -c '. "$1"
    COMP_WORDS=("$0" cluster st) COMP_CWORD=2; "_$0_complete" "$0"; echo "${COMPREPLY[*]}"' \
    "$name" "$share/bash-completion/completions/$name")"
  expect "zsh's completion of $name" "-- start stop" "$(zsh -fc 'fpath=($1 $fpath); autoload compinit; compinit -uD
    compadd() { print -r -- $* }; words=($0 cluster st) CURRENT=3; $_comps[$0]' \
    "$name" "$share/zsh/vendor-completions")"
  expect "fish's completion of $name" "start stop" \
    "$(fish -Nc "source $share/fish/vendor_completions.d/$name.fish; complete -C '$name cluster st'" | xargs)"
}

# step OWNER ARGUMENT...: runs dpkg in the temporary root; then bfs is the command of that package, or of "nobody".
step() {
  local owner=$1 found=nobody
  shift
  dpkg --root "$root" --log /dev/null --force-script-chrootless "$@" >"$scratch/log" 2>&1 ||
    { cat "$scratch/log"; die "dpkg $* failed"; }
  if cmp -s "$root/usr/bin/bfs" "$scratch/other/usr/bin/bfs"; then
    found=bfs
  elif [ "$root/usr/bin/bfs" -ef "$root/usr/lib/bfs/bfs" ]; then
    found=bfs-drive
  fi
  expect "the command bfs after dpkg $*" "$owner" "$found"
  expect "changed files after dpkg $*" "" "$(dpkg --root "$root" --verify 2>&1)"
  expect "unfinished packages after dpkg $*" "" "$(dpkg --root "$root" --audit 2>&1)"
  expect "diversions after dpkg $*" "" "$(dpkg-divert --root "$root" --list)"
  expect "broken links after dpkg $*" "" "$(find "$root" -xtype l)"
  [ "$owner" != bfs ] || expect "links named bfs after dpkg $*" "" \
    "$(find "$root" -type l \( -name bfs -o -name _bfs -o -name 'bfs.*' \))"
  [ "$owner" != nobody ] ||
    expect "files after dpkg $*" "" "$(find "$root" -path "$root/var" -prune -o -not -type d -print)"
}

check_coexistence() {
  local other
  say "installing beside Debian's package bfs"
  (cd "$scratch" && apt-get download -qq -o APT::Sandbox::User=root bfs) || die "run apt-get update first"
  other=$(echo "$scratch"/bfs_*.deb)
  dpkg-deb -x "$other" "$scratch/other"
  mkdir -p "$root/var/lib/dpkg"/{info,updates}
  # The programs run with this machine's libraries, so one empty package provides all that they depend on.
  touch "$root/var/lib/dpkg/info/base."{list,md5sums}
  printf '%s\n' "Package: base" "Status: install ok installed" "Version: 1" "Architecture: all" "Maintainer: nobody" \
    "Description: dependencies" "Provides: $(for one in "$deb" "$released" "$other"; do
      dpkg-deb -f "$one" Depends; done |
      paste -sd , | sed 's/>=[^)]*/= 99:0/g; s/ |/,/g')" >"$root/var/lib/dpkg/status"

  step bfs-drive --install "$deb"
  step bfs --install "$other"
  "$root/usr/bin/bfs-drive" help >/dev/null
  step bfs-drive --remove bfs
  step nobody --purge bfs-drive

  step bfs --install "$other"
  step bfs --install "$deb"
  step bfs --install "$deb"
  step bfs --remove bfs-drive
  step nobody --purge bfs bfs-drive

  dpkg --compare-versions "$(dpkg-deb -f "$deb" Version)" gt "$(dpkg-deb -f "$released" Version)" ||
    die "the version is not above that of the earlier release"
  step bfs-drive --install "$released"
  step bfs-drive --install "$deb"
  step bfs-drive --install "$released"
  step bfs --install "$deb" "$other"
  step bfs-drive --purge bfs
  step bfs-drive --install "$deb"
}

# upgrade: stop all, install, start.
upgrade() {
  local bfs=$root/usr/lib/bfs/bfs drive=$scratch/upgraded
  local -x BFS_HOME=$scratch/upgraded.home
  say "upgrading a drive of the earlier release"
  ip link set lo up
  mkdir "$drive"
  step bfs-drive --install "$released"
  "$bfs" cluster init --size 256M >/dev/null
  "$bfs" cluster start
  "$bfs" mount "$drive"
  cp -r "$BFS_ROOT/docs" "$drive/"
  "$bfs" unmount "$drive"
  "$bfs" cluster stop
  step bfs-drive --install "$deb"
  "$bfs" cluster start
  "$bfs" mount "$drive"
  "$bfs" recover 1
  diff -r "$BFS_ROOT/docs" "$drive/docs"
  "$bfs" unmount "$drive"
  "$bfs" cluster stop
  step nobody --purge bfs-drive
  step bfs-drive --install "$deb"
}

# try NAME COMMAND: a cluster and a drive with an installed command, as the user.
try() {
  local name=$1 command=$2 home=$scratch/$1.home
  # Control characters in a mount point's name are no obstacle.
  local drive=$home/$'dri\r\nve'
  install -d -o "$user" "$home" "$drive"
  say "trying $name as $user"
  cd /
  setpriv --reuid "$user" --regid "$user" --clear-groups \
    env -i PATH="$PATH" HOME="$home" ${DOTNET_ROOT:+DOTNET_ROOT="$DOTNET_ROOT"} bash -euo pipefail -c '
      bfs=$1 drive=$2
      "$bfs" cluster init --cluster=~/.bfs/ --size 0.25 GB >/dev/null
      trap "\"$bfs\" umount --lazy \"\$drive\" || true; \"$bfs\" cluster stop --force" EXIT
      "$bfs" cluster start
      "$bfs" mount "$drive"
      cp -r /etc/ssl "$drive"/copy 2>/dev/null || true
      diff -r /etc/ssl/certs "$drive"/copy/certs
      "$bfs" status --wait 120 --check
      "$bfs" umount "$drive"
      "$bfs" cluster stop
      trap - EXIT' - "$command" "$drive"
}

packages="" released="" user=games
read_options "packages released user" "$@"
[ "$(id -u)" = 0 ] || die "only root can hide directories and be somebody else"

case $(uname -m) in
  x86_64) rid=linux-x64 architecture=amd64 ;;
  aarch64) rid=linux-arm64 architecture=arm64 ;;
  *) die "there are no packages for $(uname -m)" ;;
esac
scratch=$(mktemp -d /tmp/bfs-trial-XXXXXX)
trap 'cd /; rm -rf -- "$scratch"' EXIT
chmod 755 "$scratch"
packages_unless_given "$rid" tool
require_sdk
if [ -z "$released" ]; then
  say "building the package of release $release"
  unpack_release "$release" "$scratch/release"
  DOTNET_ROLL_FORWARD=Major "$scratch/release/scripts/package.sh" --output "$scratch/release" "$rid" >/dev/null
  released=$(echo "$scratch"/release/*.deb)
fi
need_programs lintian:lintian man:man-db objdump:binutils zsh:zsh fish:fish ip:iproute2
deb=$(echo "$packages"/bfs-drive_*_"$architecture".deb)
root=$scratch/deb
mkdir "$scratch/tarball"
tar -xzf "$packages"/bfs-*-"$rid".tar.gz -C "$scratch/tarball" --strip-components 1
check_coexistence
# Its processes and its mount end with these namespaces.
export -f upgrade step expect say die
export root deb released scratch BFS_ROOT
timeout 600 unshare --mount --net --pid --fork --kill-child --mount-proc bash -euo pipefail -c upgrade
dotnet tool install bfs-drive --tool-path "$scratch/tool" --source "$packages" >/dev/null
chmod -R go=u-w "$scratch"/{tarball,deb,tool}

say "running lintian"
lintian --allow-root --no-override --fail-on error "$deb" || die "lintian has found errors"
check_glibc
say "checking notices, manual pages and completion"
check_notices "$scratch/tarball/THIRD-PARTY-NOTICES" "$scratch/tarball"
check_notices "$root/usr/share/doc/bfs-drive/THIRD-PARTY-NOTICES" "$root"
check_notices "$(find "$scratch/tool" -name THIRD-PARTY-NOTICES)" "$scratch/tool"
[ ! -d "$packages/bfs-win-x64" ] ||
  check_notices "$packages/bfs-win-x64/THIRD-PARTY-NOTICES.txt" "$packages/bfs-win-x64"
for file in alerts.yml dashboard.json; do
  cmp "$BFS_ROOT/packaging/monitoring/$file" "$scratch/tarball/monitoring/$file"
  cmp "$BFS_ROOT/packaging/monitoring/$file" "$root/usr/share/bfs-drive/monitoring/$file"
done
check_manual "$scratch/tarball/bfs.1"
for name in bfs bfs-drive; do
  check_manual "$root/usr/share/man/man1/$name.1.gz"
  check_completion "$name"
done

# Nobody else sees what is hidden here.
export -f try
export user
unshare --mount bash -euo pipefail -c '
  mount -t tmpfs none "$BFS_ROOT"
  # Without udev, only root can open the device. This namespace gets a node with the usual mode.
  mknod -m 666 "$BFS_ROOT/fuse" c 10 229
  mount --bind "$BFS_ROOT/fuse" /dev/fuse
  try tool "$scratch/tool/bfs"
  # The others need no .NET.
  mount -t tmpfs none "$(dirname "$(readlink -f "$(command -v dotnet)")")"
  try tarball "$scratch/tarball/bfs"
  try deb "$scratch/deb/usr/bin/bfs"'
say "all of them work"
