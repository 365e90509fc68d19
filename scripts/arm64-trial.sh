#!/usr/bin/env bash
# Runs the package for arm64 in a virtual machine with 16 KB pages. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'END'
Usage: scripts/arm64-trial.sh [--packages DIR] [--minutes N]

Runs a cluster of this machine's build, and boots Debian's kernel for arm64 with 16 KB pages in QEMU. There the tarball
for arm64 mounts the drive, compares a tree and a snapshot, runs a program from the drive, and writes a copy. No replica
runs on arm64, and on x86-64 QEMU keeps the host's stronger memory order. As root, on Debian 12 or later; everything
runs in namespaces of its own.

The kernel, BusyBox and the libraries for arm64 are downloaded to ~/.cache/bfs, not installed.

  --packages DIR   what scripts/package.sh linux-arm64 has made (default: it makes that now)
  --minutes N      give up after so long (default: 30)
  --help           this text
END
}

# download_system: unpacks the kernel into $system/16, and the programs into $system/root.
download_system() {
  local state=$scratch/apt kernel
  local options=(-qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o APT::Sandbox::User=root
    -o "Dir::State=$state" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state")
  mkdir -p "$state/lists/partial"
  touch "$state/status"
  # One source that fails does not spoil the lists of the others.
  apt-get "${options[@]}" update || true
  kernel=$(apt-cache "${options[@]}" pkgnames linux-image- | grep -E '^linux-image-[0-9.]+\+.*-arm64-16k$' |
    sort -V | tail -1) || die "apt knows no kernel for arm64 with 16 KB pages"
  unpack 16 "$kernel"
  unpack root busybox-static libc6 libgcc-s1 libstdc++6 zlib1g libzstd1 \
    "$(apt-cache "${options[@]}" pkgnames libssl3 | sort | tail -1)"
  touch "$system/complete"
}

# unpack FOLDER PACKAGE...: for download_system.
unpack() {
  local folder=$1 package
  shift
  say "downloading $*"
  mkdir -p "$state/$folder" "$system/$folder"
  (cd "$state/$folder" && apt-get "${options[@]}" download "$@")
  for package in "$state/$folder"/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -xC "$system/$folder" --exclude=share --exclude=gconv
  done
}

# make_initrd: the virtual machine's files, with the cluster's directory before its first start.
make_initrd() {
  local root=$scratch/root module
  cp -a "$system/root" "$root"
  mkdir -p "$root"/{bin,dev,proc,sys,tmp,etc,opt,16,given}
  [ -e "$root/lib" ] || ln -s usr/lib "$root/lib"
  [ -e "$root/bin/busybox" ] || mv "$root/usr/bin/busybox" "$root/bin/"
  # A module that is missing is built in.
  for module in fuse virtio_mmio failover net_failover virtio_net; do
    find "$system/16" -name "$module.ko*" -exec xz -dcf {} + >"$root/16/$module"
    [ ! -s "$root/16/$module" ] || say "$module" >>"$root/16/order"
  done
  tar -xzf "$packages"/bfs-*-linux-arm64.tar.gz -C "$root/opt" --strip-components 1
  cp -a "$BFS_HOME" "$scratch/tree" "$root/given/"
  cat >"$root/init" <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
# Through a pipe, so that the commands draw no spinners.
{
  sh -eux /trial
  echo "the trial ended with $?"
  find /tmp/home -name '*.log' -exec tail -n 10 {} +
  sleep 3
  poweroff -f
} 2>&1 | cat
END
  cat >"$root/trial" <<'END'
mount -t devtmpfs none /dev
mount -t proc none /proc
mount -t sysfs none /sys
mount -t tmpfs none /tmp
for module in $(cat /16/order); do insmod /16/$module; done
echo 'root:x:0:0::/tmp:/bin/sh' >/etc/passwd
echo '127.0.0.1 localhost' >/etc/hosts
hostname localhost
ip link set lo up
ip address add 10.0.0.16/24 dev eth0
ip link set eth0 up
grep -m 1 "KernelPageSize: *16 kB" /proc/self/smaps
export PATH=/opt:/bin HOME=/tmp BFS_HOME=/tmp/home
cd /tmp
cp -a /given/home .
mkdir drive
bfs mount drive --client 1025 --wait 5m
diff -r /given/tree drive/tree
cmp /given/tree/large drive/.snapshots/trial/tree/large
drive/tree/busybox true
cp -r /given/tree drive/copy
bfs unmount drive
END
  chmod +x "$root/init"
  (cd "$root" && find . | cpio -o -H newc -R 0:0 --quiet) >"$scratch/initrd.cpio"
}

boot() {
  # Cortex-A76 has 16 KB pages, and no pointer authentication, which is slow to emulate.
  timeout --foreground "${minutes}m" qemu-system-aarch64 -machine virt -cpu cortex-a76 -smp 2 -m 3G \
    -nodefaults -display none -serial stdio -no-reboot \
    -netdev tap,id=link,ifname=link0,script=no,downscript=no -device virtio-net-device,netdev=link \
    -kernel "$system/16"/boot/vmlinuz-* -initrd "$scratch/initrd.cpio" \
    -append "console=ttyAMA0 quiet loglevel=3 panic=-1 mitigations=off" </dev/null |
    tee "$scratch/output" || die "QEMU failed, or had not ended after $minutes minutes"
  grep -q '^the trial ended with 0' "$scratch/output" || die "the package for arm64 does not work"
}

try() {
  export BFS_HOME=$scratch/home
  ip link set lo up
  ip tuntap add link0 mode tap
  ip address add 10.0.0.1/24 dev link0
  ip link set link0 up
  mkdir -p "$scratch"/{drive,tree/many}
  head -c 5M /dev/urandom >"$scratch/tree/large"
  find "$system/root" -name busybox -type f -exec cp {} "$scratch/tree/" \;
  (cd "$scratch/tree/many" && seq -f 'entry-%g' 1000 | xargs touch)
  run_bfs cluster init --size 1G --host 10.0.0.1 >/dev/null 2>&1
  set_watchdog 0
  make_initrd
  run_bfs cluster start
  run_bfs status --wait 5m >/dev/null
  run_bfs mount "$scratch/drive" --client 1024
  cp -r "$scratch/tree" "$scratch/drive/"
  run_bfs snapshot create trial
  boot
  diff -r "$scratch/tree" "$scratch/drive/copy"
  run_bfs unmount "$scratch/drive"
}

packages="" minutes=30
read_options "packages minutes" "$@"
need_number --minutes "$minutes"
[ "$(id -u)" = 0 ] || die "only root can make the namespaces and the link to the virtual machine"

need_programs qemu-system-aarch64:qemu-system-arm ip:iproute2 cpio:cpio xz:xz-utils
scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-trial-XXXXXX")
trap 'rm -rf -- "$scratch"' EXIT
trap 'exit 130' INT TERM
system=${XDG_CACHE_HOME:-$HOME/.cache}/bfs/arm64-system
[ -e "$system/complete" ] || download_system
packages_unless_given linux-arm64
build_if_needed

export -f try boot make_initrd run_bfs set_watchdog say die
export scratch system packages minutes
# Whatever the trial starts ends with its namespaces.
unshare --mount --net --pid --fork --kill-child --mount-proc bash -euo pipefail -c try "$0"
say "the package for arm64 mounts with 16 KB pages"
