#!/usr/bin/env bash
# Runs the tests that mount drives on the oldest supported kernel, in a virtual machine. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"

usage() {
  cat <<'END'
Usage: scripts/kernel-trial.sh [options] [-- FILTER...]

Boots Debian 12's kernel (Linux 6.1) and runs the tests that mount drives. The virtual machine has no network, and sees
this machine's files read-only, so run ./test.sh once before: it installs what the tests need. On x86-64.

By default the kernel is User-Mode Linux, which has one processor and slow system calls. QEMU's emulation is slower
still: a cluster's start times out, so only the tests of BfsTests.Mounted.InProcess pass with it.

  FILTER           only these tests, in the options of xunit's runner: -class NAME, -method '*PATTERN*'
                   (default: all but those of Category=Long, like ./test.sh)
  --kernel FILE    a linux-image package, for QEMU (default: a package of this machine, which must run Debian 12; it is
                   downloaded to ~/.cache/bfs, not installed)
  --kvm            use QEMU with KVM, which is fastest but hangs on some virtual machines
  --emulate        use QEMU without KVM
  --run COMMAND    run this in the project's directory instead of the tests
  --cpus N         for QEMU (default: 2)
  --minutes N      give up after so long (default: 480)
  --no-build       the tests have been built in Release
  --help           this text

Example:
  scripts/kernel-trial.sh -- -class BfsTests.Mounted.InProcess.MountedWorkTests
END
}

# download_kernel: sets kernel to the package of Debian 12's present kernel.
download_kernel() {
  local name
  apt_offers linux-image-amd64 || true
  name=$(apt-cache depends linux-image-amd64 2>/dev/null | grep -o 'linux-image-6\.1\.[^ ]*') ||
    die "apt knows no Linux 6.1: this is not Debian 12, so name a package with --kernel"
  [ "$machine" = qemu ] || name=user-mode-linux
  if ! compgen -G "$cache/${name}_*.deb" >/dev/null; then
    say "downloading $name"
    (cd "$cache" && apt-get download -qq -o APT::Sandbox::User=root "$name")
  fi
  kernel=$(compgen -G "$cache/${name}_*.deb" | tail -1)
}

# unpack_kernel: sets unpacked to a directory with the package's files, and release to the kernel's name.
unpack_kernel() {
  unpacked=$cache/$(basename "$kernel" .deb)
  if [ ! -e "$unpacked/complete" ]; then
    say "unpacking $(basename "$kernel")"
    dpkg-deb -x "$kernel" "$unpacked"
    [ "$machine" = qemu ] || ln -s usr/lib/uml "$unpacked/lib"
    [ -e "$unpacked/lib" ] || ln -s usr/lib "$unpacked/lib"
    depmod -b "$unpacked" "$(ls "$unpacked/lib/modules")"
    touch "$unpacked/complete"
  fi
  release=$(ls "$unpacked/lib/modules")
}

# make_initrd: its init puts a writable layer over this machine's files, and runs the tests there.
make_initrd() {
  local root=$scratch/initrd module modules=(overlay)
  [ "$machine" != qemu ] || modules+=(virtio_pci virtio_blk 9pnet_virtio 9p crc32c_generic ext4)
  mkdir -p "$root"/{bin,dev,host,disk,new,modules}
  cp "$(command -v busybox)" "$root/bin/"
  for module in $(modprobe -d "$unpacked" -S "$release" --show-depends -a "${modules[@]}" |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
    cp "$module" "$root/modules/"
    basename "$module" >>"$root/modules/order"
  done
  cat >"$root/init" <<'END'
#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mount -t devtmpfs none /dev
# One is for processors that this may not be.
for module in $(cat /modules/order); do insmod "/modules/$module" 2>/dev/null || true; done
if [ -e /dev/ubda ]; then
  mount -t hostfs -o ro none /host
  mount -t ext4 /dev/ubda /disk
else
  mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
  mount -t ext4 /dev/vda /disk
fi
mkdir /disk/upper /disk/work /disk/tests
chmod 1777 /disk/tests
mount -t overlay -o lowerdir=/host,upperdir=/disk/upper,workdir=/disk/work none /new
mkdir /new/trial
mount --bind /disk/tests /new/trial
cp /run-tests /new/
umount /dev
exec switch_root /new /bin/bash /run-tests
END
  {
    declare -p BFS_ROOT PATH unpacked filter run
    cat <<'END'
export PATH HOME=/root LANG=C.UTF-8 TMPDIR=/trial
mount -t proc none /proc
mount -t sysfs none /sys
mount -t devtmpfs none /dev
mkdir -p /dev/shm /lib/modules
mount -t tmpfs none /dev/shm
mount -t tmpfs none /run
ln -s /proc/self/fd /dev/fd
for i in stdin:0 stdout:1 stderr:2; do ln -s "fd/${i#*:}" "/dev/${i%:*}"; done
mount --bind "$unpacked/lib/modules" /lib/modules
modprobe -a fuse loop autofs4 ipv6
mount -t cgroup2 none /sys/fs/cgroup
mount -t fusectl none /sys/fs/fuse/connections
hostname localhost
ip link set lo up
cd "$BFS_ROOT"
echo "Linux $(uname -r)"
# Without W^X the runtime generates code several times faster here.
export DOTNET_EnableWriteXorExecute=0
# The native programs were made for the host's processor.
export BFS_JIT=1
command=(dotnet tests/BfsMountedTests/bin/Release/net11.0/BfsMountedTests.dll
  -noLogo -noColor -parallelMode none -reporter verbose -trait Category=Mounted "${filter[@]}")
[ -z "$run" ] || command=(bash -c "$run")
"${command[@]}" </dev/null 2>&1 | grep --line-buffered -v '\[STARTING\]'
echo "the tests ended with ${PIPESTATUS[0]}"
echo o >/proc/sysrq-trigger
sleep 60
END
  } >"$root/run-tests"
  chmod +x "$root/init"
  (cd "$root" && find . | busybox cpio -o -H newc 2>/dev/null) >"$scratch/initrd.cpio"
}

boot_qemu() {
  timeout --foreground "${minutes}m" qemu-system-x86_64 -accel "$accelerator" -cpu max -smp "$cpus" -m 6G \
    -nodefaults -display none -serial stdio -no-reboot \
    -kernel "$unpacked/boot/vmlinuz-$release" -initrd "$scratch/initrd.cpio" \
    -append "console=ttyS0 quiet loglevel=3 panic=-1 mitigations=off" \
    -drive "file=$scratch/disk,format=raw,if=virtio,cache=unsafe" \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap
}

# Each system call switches between two processes of the host, which is cheapest on one processor.
boot_user_mode() {
  local processors
  processors=$(taskset -c -p $$)
  timeout --foreground "${minutes}m" taskset -c "${processors##*[ ,-]}" "$unpacked/usr/bin/linux.uml" mem=6G \
    "initrd=$scratch/initrd.cpio" "ubda=$scratch/disk" "uml_dir=$scratch" con=null con0=null,fd:1 quiet loglevel=3
}

kernel="" cpus=2 minutes=480 build=1 filter=() machine=user_mode accelerator=tcg run=""
while [ $# -gt 0 ]; do
  case "$1" in
    --kernel | --run | --cpus | --minutes)
      [ $# -ge 2 ] || misused "$1 needs a value"
      case "$1" in --cpus | --minutes) need_number "$1" "$2" ;; esac
      declare "${1#--}=$2"
      shift
      ;;
    --kvm) machine=qemu accelerator=kvm ;;
    --emulate) machine=qemu ;;
    --no-build) build="" ;;
    --) filter=("${@:2}"); break ;;
    -h | --help) usage; exit 0 ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done
[ ${#filter[@]} -gt 0 ] || filter=(-trait- Category=Long)
[ "$(uname -m)" = x86_64 ] || die "the virtual machine runs this machine's programs, and is an x86-64"
[ -z "$kernel" ] || [ -f "$kernel" ] || misused "there is no file $kernel"
[ -z "$kernel" ] || machine=qemu

PATH=$PATH:/usr/sbin:/sbin
require_sdk
need_programs depmod:kmod
[ $machine != qemu ] || need_programs qemu-system-x86_64:qemu-system-x86
dpkg -s busybox-static >/dev/null 2>&1 || install_packages busybox-static || die "install the package busybox-static"
if [ -n "$build" ]; then
  say "building ..."
  output=$(run_sdk build "$BFS_ROOT/BfsFs.sln" -c Release --nologo -v quiet 2>&1) || die "$output"
  touch "$BFS_STAMP" "$BENCH_STAMP" "$COMPARISON_STAMP"
fi
cache=${XDG_CACHE_HOME:-$HOME/.cache}/bfs
mkdir -p "$cache"
[ -n "$kernel" ] || download_kernel
unpack_kernel

scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-kernel-XXXXXX")
trap 'rm -rf -- "$scratch"' EXIT
trap 'exit 130' INT TERM
make_initrd
truncate -s 32G "$scratch/disk"
mkfs.ext4 -q -E lazy_journal_init=1 "$scratch/disk"
say "booting $release"
"boot_$machine" </dev/null | tee "$scratch/output" ||
  die "the virtual machine failed, or had not ended after $minutes minutes"
grep -q '^the tests ended with 0' "$scratch/output" || die "tests failed on $release"
[ -n "$run" ] || grep -q 'Total: [1-9]' "$scratch/output" || die "no test matches the filter"
say "the tests pass on $release"
