#!/usr/bin/env bash
# Runs the commands of docs/operate/operating.md, service.md and monitoring.md under a real systemd. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
. "$BFS_ROOT/scripts/systemd-container.sh"

usage() {
  cat <<'END'
Usage: scripts/systemd-trial.sh [--packages DIR] [PART...]

Boots systemd in a container with files and a network of its own, and runs there, as an ordinary user, the commands
that docs/operate/operating.md, service.md and monitoring.md show. It takes them from the pages. As root.

  one          one machine: status, recovery, upgrade, lost and restored state, quotas
  several      five machines in network namespaces: members that change
  install      the packages; the later parts then use the Debian package
  service      units, metrics, a reboot, paths with control characters
  fstab        /etc/fstab and mount(8)
  automount    x-systemd.automount; where the kernel has no autofs:
               scripts/kernel-trial.sh --run 'scripts/systemd-trial.sh automount'

Without a part, all of them; then the trial also fails if the pages have a command that it has not run.

  --packages DIR   what scripts/package.sh has made (default: it makes them now)
  --help           this text
END
}

# commands_of_pages: the lines of code blocks, and commands in backquotes, without comments.
commands_of_pages() {
  local pages=("$BFS_ROOT"/docs/operate/{operating,service,monitoring}.md) programs='bfs|sudo|curl|mount|umount|tar|dotnet|man|mkdir'
  {
    sed -En "s/^    (($programs) .*)/\1/p" "${pages[@]}" | sed -E 's/ +#.*//'
    cat "${pages[@]}" | tr '\n' ' ' | grep -o '`[^`]*`' | tr -d '`' | tr -s ' ' | grep -E "^($programs) "
  } | awk '!seen[$0]++'
}

# run SCRIPT: as $user (default: you) on $machine (default: the container itself), in the project's directory.
run() {
  local home=/home/you${machine:+/$machine}
  inside ${machine:+nsenter "--net=/run/host-$machine"} \
    setpriv --reuid "${user:-you}" --regid "${user:-you}" --init-groups \
    env HOME="$home" timeout --foreground 900 bash -euo pipefail -c "cd /home/you/project; $1" </dev/null
}

# check SCRIPT: the same, quiet unless it fails.
check() { run "$1" >"$scratch/output" 2>&1 || fail "$1"; }

fail() {
  cat "$scratch/output"
  inside journalctl --no-pager -n 30 || true
  die "failed: $1"
}

# doc PATTERN [SCRIPT]: runs the pages' first command that matches, with values for N, DIR and the like. SCRIPT is
# run instead, with the command in place of "{}".
doc() {
  local command script=${2:-'{}'}
  while IFS= read -r command; do
    # shellcheck disable=SC2053
    [[ $command == $1 ]] || continue
    say "${machine:+$machine}\$ $command"
    printf '%s\n' "$command" >>"$scratch/done"
    command=$(sed -E 's/\bN\b/2/; s|\bDIR\b|/mnt/bfs|; s/\bCOMMAND\b/mount/; s/\bSHELL\b/bash/' <<<"$command")
    command=${command//bfs-invitation-.../'~you/printed'}
    command=${command//bfs-proposal-.../'$(grep -o "bfs-proposal-[a-z0-9]*" ~you/printed)'}
    command=${command//NAME=KEY.../'$(cat ~you/[abcd].administrator)'}
    command=${command//'--hosts ...'/--hosts a.example,b.example,c.example,d.example}
    command=${command//KEY,KEY,KEY,KEY/'$(cat ~you/[abcd].key)'}
    command=${command//KEY/'$(cat ~you/e.key)'}
    check "${script//'{}'/"$command"}"
    return
  done <"$scratch/commands"
  die "the pages have no command '$1' any more"
}

# said TEXT: the last command must have printed it.
said() { grep -q -F -- "$1" "$scratch/output" || fail "expected '$1'"; }

# until_true SCRIPT: for two minutes at most.
until_true() { check "until $1; do [ \$SECONDS -lt 120 ]; sleep 0.5; done"; }

# background PATTERN CONDITION: a command that stays, until the condition has held; then it is asked to end.
background() { doc "$1" "{} & until $2; do kill -0 \$!; [ \$SECONDS -lt 120 ]; sleep 0.5; done; kill \$!; wait \$!"; }

# No scheduled recovery is to come between the commands.
no_schedule() { check 'sed -i "s/\"watchdogSeconds\": *[0-9]*/\"watchdogSeconds\": 0/" ~/.bfs/cluster.json'; }

new_cluster() {
  check 'rm -rf ~/.bfs; sudo install -d -o you /mnt/bfs; bfs cluster init '"$*"
  no_schedule
}

# check_and_rescue: from copies of the stopped replicas' directories, as if on other disks.
check_and_rescue() {
  local has_file='cd; {}; tar -xOf *.tar --wildcards "*file" | grep kept; rm *.tar'
  check 'sudo install -d -o you /mnt/old-disk /mnt/a /mnt/c'
  doc 'tar -S' '{} -cC ~/.bfs replica-2 | tar -xC /mnt/old-disk'
  check 'cp -a ~/.bfs/replica-0 /mnt/a; cp -a ~/.bfs/replica-2 /mnt/c'
  doc 'bfs fsck /mnt/*'
  doc 'bfs rescue /mnt/old-disk/*' "$has_file"
  doc 'bfs rescue /mnt/a/*' "$has_file"
  doc 'bfs rescue 2 --snapshot *' "$has_file"
  doc 'mkdir restored' 'cd; {}'
  doc 'bfs rescue 2 --output - *' 'cd; {}; grep kept restored/file'
  check 'bfs rescue 2 --output - 2>~/printed >/dev/null; grep -o -m1 "batch [0-9][0-9]*" ~/printed | cut -d" " -f2 >~/batch'
  doc 'bfs fsck DIR --through BATCH' 'bfs fsck /mnt/old-disk/replica-2 --through $(head -1 ~/batch)'
  check 'sudo rm -r /mnt/old-disk /mnt/a /mnt/c ~/restored'
}

part_one() {
  doc 'bfs cluster init'
  no_schedule
  doc 'bfs cluster start'
  doc 'mkdir -p ~/bfs'
  doc 'bfs mount ~/bfs'
  check 'echo kept > ~/bfs/file'
  doc 'bfs status'
  doc 'bfs doctor'
  doc 'bfs replica stop 2'
  doc 'bfs replica start 2'
  check 'bfs replica stop 2'
  doc 'bfs replica start 2 --log-level debug'
  check 'grep -qz BFS_LOG_LEVEL=debug /proc/$(cat ~/.bfs/replica-2/replica.pid)/environ'
  doc 'bfs status --wait 600'
  doc 'bfs recover 2'
  doc 'bfs recoveries'
  doc 'bfs cluster set'
  said watchdogSeconds
  # A lost disk.
  doc 'bfs replica stop N' '{}; rm -r ~/.bfs/replica-2'
  doc 'bfs replica start N'
  check 'bfs status --wait 600'
  doc 'bfs cluster resize' '{} 17G'
  check 'bfs snapshot create before-upgrade'
  doc 'bfs fsck'
  doc 'bfs unmount ~/bfs'
  doc 'bfs cluster stop'
  check_and_rescue

  check 'cd ~/.bfs/replica-2; mkdir -p evidence/state-20260517-112233; cp -a state.* evidence/state-20260517-112233'
  check 'bfs cluster start'
  doc 'bfs replica restore 2'
  doc 'bfs replica stop 2'
  doc 'bfs replica restore 2 state-*'
  check 'bfs cluster stop; cd ~/.bfs; mkdir ~/away; mv replica-[013] ~/away'
  doc 'bfs cluster start --vote'
  doc 'bfs mount ~/bfs' '{}; grep kept ~/bfs/file; bfs unmount ~/bfs'

  check 'sudo bfs mount ~/bfs --cluster ~/.bfs -o allow_other; mkdir ~/bfs/projects'
  user=root doc 'bfs quota set * --space * --files *'
  user=root doc 'bfs quota set * --user *'
  user=root doc 'bfs quota list *'
  said anna
  user=root doc 'bfs quota clear *'
  check 'sudo bfs unmount ~/bfs; bfs cluster stop; sudo rm -r ~/.bfs ~/away'

  # As earlier versions made it.
  new_cluster --size 64M
  check 'sed -i "/\"administrator\"/d" ~/.bfs/cluster.json; rm ~/.bfs/keys/administrator.key'
  check 'bfs cluster administrator'
}

# sign [SCRIPT]: the second signature for the proposal in "printed".
sign() { machine=b doc 'bfs sign bfs-proposal-...' "$@"; }

part_several() {
  local name i=0
  user=root check 'scripts/netns.sh switch'
  for name in a b c d e; do
    i=$((i + 1))
    user=root check "scripts/netns.sh plug /run/host-$name to-$name 10.50.0.$i/24
      echo 10.50.0.$i $name.example >>/etc/hosts; install -d -o you ~/$name ~/$name/bfs"
  done
  # What one machine prints for another goes through the file "printed". Founders wait for each other.
  local printed='{} >~you/printed' waiting='>~you/printed-$$ 2>&1 & echo $! >>~you/founders'
  machine=a doc 'bfs cluster create --hosts a.example,*' '{} >~you/printed 2>&1 & echo $! >~you/founders'
  until_true 'grep -q bfs-invitation- ~/printed'
  machine=b doc 'bfs join bfs-invitation-...' "{} $waiting"
  machine=c doc 'bfs join bfs-invitation-... --replica 2 *' "{} $waiting"
  machine=d doc 'bfs join bfs-invitation-...'
  check 'for pid in $(cat ~/founders); do tail --pid $pid -f /dev/null; done'
  machine=b doc 'bfs cluster fingerprint'
  machine=a doc 'bfs client invite --uid 1000' '{} --uid $(id -u) >~you/printed'
  sign
  machine=b doc 'bfs join bfs-invitation-...'
  machine=b doc 'bfs mount ~/bfs' '{}; echo kept > ~/bfs/file'
  machine=a doc 'bfs client invite --name laptop *' "$printed"
  sign
  machine=a doc 'bfs invitation list'
  said laptop
  machine=a doc 'bfs invitation withdraw *' "$printed"
  sign
  machine=a doc 'bfs replica invite 3 *' "$printed"
  sign
  machine=e doc 'bfs join bfs-invitation-...'
  machine=e doc 'bfs status --wait 600'
  machine=c doc 'bfs replica listen 2 0.0.0.0'
  machine=c doc 'bfs replica listen 2 default'
  machine=b check 'grep kept ~/bfs/file; bfs unmount ~/bfs'
  remove_several

  for name in a b c d e; do machine=$name doc 'bfs key' "{} >~you/$name.key"; done
  i=0
  for name in a b c d; do
    machine=$name check "bfs administrator key --name operator-$((i++)) >~you/$name.administrator"
  done
  machine=a doc 'bfs cluster create * --public-keys *'
  for name in b c d; do machine=$name doc 'bfs join cluster.json' 'cp ~you/a/.bfs/cluster.json ~; cd; {}'; done
  machine=a doc 'bfs client add --public-key *' "$printed"
  sign '{} >~you/signed; mv ~you/signed ~you/printed'
  machine=e doc 'bfs join bfs-invitation-...' '{}; bfs key >~you/e.key'
  machine=a doc 'bfs replica replace 3 * --public-key *' "$printed"
  sign '{} >~you/signed; mv ~you/signed ~you/printed'
  machine=e doc 'bfs join bfs-invitation-...' '{}; bfs status --wait 600'
  machine=e doc 'bfs mount ~/bfs' '{}; echo kept > ~/bfs/file; bfs unmount ~/bfs'
  remove_several

  machine=a doc 'bfs cluster init --host a.example,*'
  said "bfs client revoke"
}

remove_several() {
  local name
  for name in a b c d e; do machine=$name check 'bfs cluster stop; rm -r ~/.bfs'; done
}

part_install() {
  local rid=linux-x64 replace='s/x/x/'
  [ "$(uname -m)" = x86_64 ] || rid=linux-arm64 replace='s/linux-x64/linux-arm64/g; s/amd64/arm64/g'
  sed -i "$replace" "$scratch/commands"
  if [ -z "$packages" ]; then
    packages=$scratch/packages
    "$BFS_ROOT/scripts/package.sh" --output "$packages" "$rid" tool
  fi
  tar -C "$packages" -c . | inside sh -c 'cd /home/you/project; mkdir -p artifacts; tar -C artifacts -x; chmod -R a+rX artifacts'
  check 'sudo rm /usr/local/bin/bfs'
  doc 'tar *'
  doc 'dotnet tool install *'
  check '~/.dotnet/tools/bfs --version'
  doc 'sudo apt install *'
  doc 'bfs help COMMAND'
  doc 'bfs completion SHELL'
  doc 'man bfs-drive'
  doc 'man ./bfs.1' 'cd ~/bfs-*; {}'
  doc 'sudo ln -s /usr/bin/bfs-drive *'
}

part_service() {
  new_cluster --size 64M
  check 'sudo rmdir /mnt/bfs'
  doc 'bfs service install --dry-run *'
  doc 'sudo bfs service install --cluster ~/.bfs --mount *'
  check 'echo kept > /mnt/bfs/file'
  doc 'bfs service status'
  doc 'bfs doctor'
  doc 'sudo bfs service install * --log-level debug'
  background 'bfs metrics' 'curl -fsS http://localhost:9470/health'
  check 'sudo ip address replace 192.0.2.7/32 dev lo'
  background 'bfs metrics --listen *' 'curl -fsS http://192.0.2.7:9470/health'
  doc 'sudo bfs service install * --listen *'
  doc 'sudo bfs service install * --metrics 9470'
  check 'grep -qz BFS_LOG_LEVEL=debug /proc/$(cat ~/.bfs/replica-0/replica.pid)/environ'
  doc 'curl *'
  said 'bfs_health '
  said 'bfs_mount_written_bytes_total{'
  check 'curl -f4 http://localhost:9470/health; curl -f6 http://localhost:9470/health'
  check 'chmod 0 ~/.bfs/cluster.json; sleep 1; curl -f http://localhost:9470/health; chmod 644 ~/.bfs/cluster.json'
  said cluster.json

  doc 'sudo systemctl restart *' '{}; grep kept /mnt/bfs/file; bfs service status'
  say "killing the relay"
  check 'sudo systemctl kill --signal KILL bfs-mount-mnt-bfs; sleep 1'
  until_true 'grep kept /mnt/bfs/file'
  say "rebooting"
  check 'echo late > /mnt/bfs/late'
  container_reboot
  check 'grep late /mnt/bfs/late; bfs service status'
  doc 'sudo journalctl *'
  said 'mounted /mnt/bfs'
  doc 'sudo bfs service uninstall *'
  check '! mountpoint /mnt/bfs && ! bfs status'

  background 'bfs cluster start --foreground' 'bfs status --check'
  check 'bfs cluster start'
  background 'bfs mount DIR --foreground' 'grep kept /mnt/bfs/file'
  doc 'sudo bfs mount DIR * -o suid' '{}; ! findmnt -no OPTIONS /mnt/bfs | grep nosuid && sudo bfs unmount /mnt/bfs'
  check 'bfs mount /mnt/bfs; bfs unmount /mnt/bfs; bfs cluster stop'

  say "paths with control characters, quotes, backslashes, % and \$"
  check 'odd=$(printf "a b\n\t\r\033%%h \${HOME} \"\047;\\\\"); mv ~/.bfs ~/"$odd"
    sudo bfs service install --cluster ~/"$odd" --mount "/mnt/$odd"
    grep kept "/mnt/$odd/file"
    bfs service status --cluster ~/"$odd"
    sudo bfs service uninstall --cluster ~/"$odd"
    [ ! -e "/mnt/$odd/file" ]'
}

# set_fstab [OPTIONS]: the page's line, with these options instead.
set_fstab() {
  grep -h '^    bfs:' "$BFS_ROOT/docs/operate/service.md" | OPTIONS=${1:-} awk 'ENVIRON["OPTIONS"] { $4 = ENVIRON["OPTIONS"] } 1' |
    inside tee /etc/fstab
  check 'sudo systemctl daemon-reload'
}

# replicas_at_boot [OPTIONS OF INIT]: sets after to the option that names their unit.
replicas_at_boot() {
  new_cluster --size 64M "$@"
  check 'sudo bfs service install --cluster ~/.bfs; bfs service status'
  after=x-systemd.after=$(grep -o 'bfs-replicas-[^ ]*' "$scratch/output" | tail -1)
}

no_fstab() { check 'sudo truncate -s 0 /etc/fstab; sudo bfs service uninstall --cluster ~/.bfs'; }

part_fstab() {
  replicas_at_boot
  set_fstab
  container_reboot
  until_true 'mountpoint /mnt/bfs'
  check 'echo kept > /mnt/bfs/file'
  user=root doc 'mount -o remount,ro *'
  check '! touch /mnt/bfs/file && sudo mount -o remount,rw /mnt/bfs && touch /mnt/bfs/file'
  check 'sudo umount /mnt/bfs'
  set_fstab "allow_other,_netdev,$after"
  check 'sudo mount /mnt/bfs; echo late > /mnt/bfs/late'
  container_reboot
  check 'grep late /mnt/bfs/late; sudo umount /mnt/bfs'
  set_fstab noauto,user
  doc 'mount /mnt/bfs' '{}; grep kept /mnt/bfs/file; umount /mnt/bfs; ! mountpoint /mnt/bfs'
  no_fstab
}

part_automount() {
  if [ ! -e /dev/autofs ]; then
    say "NOT TRIED: x-systemd.automount, as this kernel has no autofs; see --help"
    skipped=", except automount"
    return
  fi
  # One server and a long timeout, since this may run under emulation.
  replicas_at_boot --no-rep
  set_fstab "allow_other,_netdev,nofail,x-systemd.automount,x-systemd.mount-timeout=600,$after"
  check 'sudo systemctl start mnt-bfs.automount; ! grep fuse.bfs /proc/mounts'
  say "first use"
  check 'echo kept > /mnt/bfs/file; grep fuse.bfs /proc/mounts'
  say "unmounted, and used again"
  check 'sudo umount /mnt/bfs; ! grep fuse.bfs /proc/mounts && grep "/mnt/bfs autofs" /proc/mounts'
  check 'grep kept /mnt/bfs/file; sudo systemctl stop mnt-bfs.mount mnt-bfs.automount'
  no_fstab
}

# A command in a sentence may be only the beginning of one that was run: "bfs status", "bfs replica stop".
report_unrun() {
  local command missing=""
  while IFS= read -r command; do
    COMMAND=$command awk '{ sub(/^sudo /, ""); c = ENVIRON["COMMAND"]; sub(/^sudo /, "", c) }
      index($0 " ", c " ") == 1 { found = 1 } END { exit !found }' "$scratch/done" || missing+=$'\n'"  $command"
  done <"$scratch/commands"
  [ -z "$missing" ] || die "the pages have commands that this script does not run:$missing"
}

packages="" parts=() all="" skipped=""
while [ $# -gt 0 ]; do
  case "$1" in
    --packages)
      [ $# -ge 2 ] || misused "$1 needs a value"
      packages=$2
      shift
      ;;
    one | several | install | service | fstab | automount) parts+=("$1") ;;
    -h | --help) usage; exit 0 ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done
[ ${#parts[@]} -gt 0 ] || all=1 parts=(one several install service fstab automount)
[ "$(id -u)" = 0 ] || die "only root can make the container"
for program in /lib/systemd/systemd dbus-daemon sudo curl ip fusermount3 man; do
  command -v "$program" >/dev/null || install_packages systemd dbus sudo curl iproute2 fuse3 man-db ||
    die "$program is missing"
done
build_if_needed
[ -x /usr/bin/dotnet ] || die "the container's user needs .NET as /usr/bin/dotnet"

scratch=$(mktemp -d "${TMPDIR:-/tmp}/bfs-systemd-XXXXXX")
trap 'container_remove; rm -rf -- "$scratch"' EXIT
trap 'exit 130' INT TERM
commands_of_pages >"$scratch/commands"
container_boot
inside systemctl --version | sed -n 1p
doc 'sudo ln -s *PWD*'
for part in "${parts[@]}"; do
  say "== $part"
  "part_$part"
done
[ -z "$all" ] || report_unrun
say "the commands work$skipped"
