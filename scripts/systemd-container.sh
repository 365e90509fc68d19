# A container with a real systemd, for scripts/systemd-trial.sh. It shows this machine's programs under a writable
# layer, and has its own /dev, /run, /home, processes, control groups and network. The caller sets scratch.

# container_root: in the new namespaces, prepares the root directory and becomes systemd.
container_root() {
  local root=$scratch/root device
  mount -t overlay -o "lowerdir=/,upperdir=$scratch/upper,workdir=$scratch/work" none "$root"
  mount --bind "$scratch/home" "$root/home"
  mount -t overlay -o "lowerdir=$BFS_ROOT,upperdir=$scratch/project,workdir=$scratch/project-work" none \
    "$root/home/you/project"
  mount -t tmpfs -o mode=755 none "$root/dev"
  for device in null zero full random urandom tty fuse; do
    cp -a "/dev/$device" "$root/dev/"
    chmod 666 "$root/dev/$device"
  done
  [ ! -e /dev/autofs ] || cp -a /dev/autofs "$root/dev/"
  mount -t proc none "$root/proc"
  mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
  mount -t sysfs -o ro none "$root/sys"
  mount -t cgroup2 none "$root/sys/fs/cgroup"
  mount -t tmpfs -o mode=755 none "$root/run"
  mount -t tmpfs none "$root/tmp"
  cd "$root"
  pivot_root . mnt
  umount -l /mnt
  [ -e /etc/bfs-trial ] || container_first_boot
  exec env -i container=bfs-trial setpriv --bounding-set -sys_time,-sys_module,-sys_rawio /lib/systemd/systemd
}

# container_first_boot: none of this machine's services or mounts, and a user "you" who may use sudo.
container_first_boot() {
  rm -rf /etc/systemd/system/* /etc/rc?.d /lib/systemd/system/*.wants /lib/systemd/system/*.requires /mnt/* \
    /usr/local/bin/bfs /etc/machine-id
  systemd-machine-id-setup 2>/dev/null
  systemctl -q set-default multi-user.target
  systemctl -q add-wants multi-user.target systemd-journald.service dbus.socket dbus.service remote-fs.target
  : >/etc/fstab
  echo trial >/etc/hostname
  printf '::1 localhost\n127.0.0.1 localhost trial\n' >/etc/hosts
  # The pages' examples take the first user's number.
  sed -i '/^[^:]*:[^:]*:1000:/d' /etc/passwd
  useradd --no-create-home --shell /bin/bash --uid 1000 you
  useradd --no-create-home anna
  chown you: /home/you
  echo 'you ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/you
  touch /etc/bfs-trial
}

container_boot() {
  local groups
  groups=$(findmnt -n -t cgroup2 -o TARGET | head -1)
  [ -n "$groups" ] || die "systemd needs a mounted cgroup2 file system"
  cgroup=$groups$(sed -n 's/^0:://p' /proc/self/cgroup)/$(basename "$scratch")
  mkdir -p "$cgroup" "$scratch"/{root,upper,work,project,project-work,home/you/project}
  (
    echo "$BASHPID" >"$cgroup/cgroup.procs"
    exec unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child bash -euo pipefail -c \
      "$(declare -p scratch BFS_ROOT; declare -f container_root container_first_boot); container_root"
  ) </dev/null &
  container=$!
  until init=$(pgrep -P "$container" -x systemd) && inside test -S /run/systemd/private; do
    kill -0 "$container" 2>/dev/null || die "systemd did not start"
    sleep 0.2
  done
  inside systemctl is-system-running --wait >/dev/null || true
}

# inside COMMAND...: as root in the container.
inside() { nsenter --target "$init" --all env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 "$@"; }

# container_reboot: an orderly shutdown, and a new start.
container_reboot() {
  inside systemctl exit || true
  wait "$container" || true
  container_remove
  container_boot
}

# container_remove: ends all its processes at once.
container_remove() {
  [ -n "${container:-}" ] || return 0
  kill -KILL "$container" 2>/dev/null || true
  wait "$container" 2>/dev/null || true
  container=""
  for _ in $(seq 100); do
    find "$cgroup" -depth -type d -delete 2>/dev/null && return 0
    sleep 0.1
  done
}
