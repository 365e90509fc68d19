#!/usr/bin/env bash
# The published client for Windows, under Wine, on a drive of four replicas. See usage below.
set -euo pipefail

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
workload=$BFS_ROOT/scripts/workload.sh

usage() {
  cat <<'END'
Usage: scripts/wine-trial.sh [--client DIR] [--files N] [--saves N] [--keep]

Installs Wine and publishes bfs.exe, which joins four local replicas and mounts B:. Windows' programs work there: cmd
copies a tree to the drive and back, a .NET program saves files as editors do, and meanwhile the primary is killed. A
Linux mount of the same drive must then have the same files, and "bfs top" and "bfs sessions" must show the work. Each
new file is asked for the parts of its security descriptor, and "bfs mount" must leave none of its caller's pipes open.
A second bfs.exe mounts R:, and the three mounts must respect each other's locks, the two of Windows also share modes.
What is not real is Dokan's driver: tests/dokan takes its place.

  --client DIR the folder with bfs.exe (default: a new one, of the present source)
  --files N    how many files the tree has (default: 200)
  --saves N    how many files the editor saves (default: 20)
  --keep       leave the scratch directory, with all logs
  --help       this text
END
}

client="" files=200 saves=20 keep=""
while [ $# -gt 0 ]; do
  case "$1" in
    --files | --saves)
      [ $# -ge 2 ] || misused "$1 needs a number"
      need_number "$1" "$2"
      declare "${1#--}=$2"
      shift
      ;;
    --client)
      [ $# -ge 2 ] && [ -e "$2/bfs.exe" ] || misused "--client needs a folder with bfs.exe"
      client=$2
      shift
      ;;
    --keep) keep=1 ;;
    -h | --help) usage; exit 0 ;;
    *) misused "unknown argument '$1'" ;;
  esac
  shift
done

step() { say "$(date +%H:%M:%S) $*"; }
fail() { say "FAILED: $*"; exit 1; }
same() { diff -r "$1" "$2" >"$scratch/diff" 2>&1 || fail "$3 ($(head -3 "$scratch/diff"))"; }
sums() { (cd "$1" && find . -type f -print0 | sort -z | xargs -0 sha256sum); }

# in_wine PREFIX COMMAND...: one prefix mounts, the other uses the drive; in one they would wait for each other.
in_wine() {
  local prefix=$scratch/$1
  shift
  env WINEPREFIX="$prefix" WINEDEBUG=-all DOTNET_EnableWriteXorExecute=0 BFS_HOME="Z:${scratch//\//\\}\\windows-home" \
    DOKAN_STANDIN_PORT="$port" DOKAN_STANDIN_LOG="Z:${scratch//\//\\}\\complaints" timeout 600 wine "$@"
}

bfs_exe() { in_wine mounts "$scratch/bfs-win-x64/bfs.exe" "$@"; }

# shows PATTERN ARGUMENT...: bfs.exe succeeds, and prints a line that matches.
shows() {
  local pattern=$1
  shift
  bfs_exe "$@" >"$scratch/shown" 2>&1 && grep -Eq -- "$pattern" "$scratch/shown" ||
    fail "bfs.exe $*: $(cat "$scratch/shown")"
}

# make_prefixes: one is made, which can take minutes, and the other is its copy.
make_prefixes() {
  in_wine mounts wineboot -i >/dev/null 2>&1
  in_wine mounts reg add 'HKCU\Software\Wine' /v Version /d win10 /f >/dev/null 2>&1
  WINEPREFIX=$scratch/mounts wineserver -w
  cp -a "$scratch/mounts" "$scratch/uses"
}

finish() {
  local prefix
  bfs_exe unmount B: --lazy >/dev/null 2>&1 || true
  bfs_exe unmount R: --lazy >/dev/null 2>&1 || true
  fusermount3 -u -z "$scratch/b" 2>/dev/null || umount -l "$scratch/b" 2>/dev/null || true
  for prefix in mounts uses; do
    WINEPREFIX=$scratch/$prefix wineserver -k 2>/dev/null || true
  done
  if [ -n "$keep" ]; then
    run_bfs unmount --lazy "$drive" >/dev/null 2>&1 || true
    run_bfs cluster stop --force >/dev/null 2>&1 || true
    say "kept: $scratch"
  else
    throw_away
  fi
}

missing=()
command -v wine >/dev/null || missing+=(wine wine64)
command -v x86_64-w64-mingw32-gcc-win32 >/dev/null || missing+=(gcc-mingw-w64-x86-64-win32)
command -v gcc >/dev/null || missing+=(gcc)
pkg-config --exists fuse3 2>/dev/null || missing+=(pkg-config libfuse3-dev fuse3)
[ ${#missing[@]} = 0 ] || install_packages "${missing[@]}" || die "cannot install ${missing[*]}"
throwaway_cluster wine 1G
trap finish EXIT
port=$((20000 + RANDOM % 10000))
"$workload" make-tree "$scratch/files" "$files"

step "building bfs.exe, the driver's stand-in, and a program for Windows"
if [ -n "$client" ]; then
  cp -r -- "$client" "$scratch/bfs-win-x64"
else
  "$BFS_ROOT/scripts/package.sh" --output "$scratch" win-x64 >/dev/null
fi
dokan=$BFS_ROOT/tests/dokan
x86_64-w64-mingw32-gcc-win32 -O2 -shared -static -o "$scratch/dokan2.dll" "$dokan/dokan2.c" -lws2_32 -lpthread
x86_64-w64-mingw32-gcc-win32 -O2 -o "$scratch/capture.exe" "$dokan/capture.c"
gcc -O2 -o "$scratch/locks" "$dokan/locks.c"
# shellcheck disable=SC2046
gcc -O2 -o "$scratch/bridge" "$dokan/bridge.c" $(pkg-config --cflags --libs fuse3)
dotnet publish "$dokan/editor" -c Release -r win-x64 --self-contained --artifacts-path "$scratch/build" -o "$scratch/editor" \
  --nologo -v quiet >"$scratch/editor.log" 2>&1 || { cat "$scratch/editor.log"; fail "the program for Windows cannot be built"; }

step "starting four replicas, and a Linux mount"
run_bfs cluster start >/dev/null
run_bfs mount "$drive" >/dev/null
mkdir "$scratch/b"
make_prefixes

step "bfs.exe join"
invitation=$(run_bfs client invite --name windows | grep -o 'bfs-invitation-[^ ]*')
bfs_exe join "$invitation" || fail "the invitation is not accepted"

step "bfs.exe mount B:"
bfs_exe mount B: >"$scratch/mount.log" 2>&1 && fail "B: was mounted without Dokan"
grep -q 'install Dokany 2' "$scratch/mount.log" || fail "without Dokan it says: $(cat "$scratch/mount.log")"
mv "$scratch/dokan2.dll" "$scratch/bfs-win-x64/"
windows=Z:${scratch//\//\\}
in_wine mounts "$scratch/capture.exe" "\"$windows\\bfs-win-x64\\bfs.exe\" mount B:" >"$scratch/mount.log" 2>&1 ||
  fail "$(cat "$scratch/mount.log")"
grep -q '^mounted B:' "$scratch/mount.log" || fail "its caller reads: $(cat "$scratch/mount.log")"
cat "$scratch/mount.log"
"$scratch/bridge" "$scratch/b" "$port" >"$scratch/bridge.log" 2>&1 &
for _ in $(seq 100); do mountpoint -q "$scratch/b" && break; sleep 0.1; done
ln -s "$scratch/b" "$scratch/uses/dosdevices/b:"

step "cmd copies $files files to B: and back; an editor saves; the primary is killed"
in_wine uses "$scratch/editor/editor.exe" 'B:\' "$saves" >"$scratch/editor.log" 2>&1 &
editor=$!
(sleep 5; kill -9 "$(cat "$BFS_HOME/replica-0/replica.pid")") &
killer=$!
in_wine uses cmd /c "xcopy /e /i /q $windows\\files B:\\files && xcopy /e /i /q B:\\files $windows\\back" \
  >"$scratch/copy.log" 2>&1 || fail "copying: $(tail -3 "$scratch/copy.log")"
wait "$killer" || fail "the primary was not there to be killed"
wait "$editor" || fail "$(cat "$scratch/editor.log")"
cat "$scratch/editor.log"

step "comparing from Linux"
same "$scratch/files" "$scratch/back" "what came back from B: differs"
[ "$(sums "$scratch/files")" = "$(sums "$drive/files")" ] || fail "Linux does not see what Windows wrote"
[ "$(cat "$drive/Übung 漢字 0.txt")" = "$(printf 'newest 0\nappended')" ] || fail "a file that the editor saved is wrong"
[ "$(stat -c %a "$drive/Übung 漢字 0.txt")" = 644 ] || fail "a file has other rights than it was given"
printf 'from Linux\n' >"$drive/наш файл.txt"
[ "$(cat "$scratch/b/наш файл.txt")" = "from Linux" ] || fail "Windows does not see what Linux wrote"

step "bfs.exe top, and sessions"
shows '"name":"write",[^}]*"totalCalls":[1-9]' top --json
shows ' write .* [1-9][0-9]* ' top 'b:\files'
cat "$scratch/shown"
shows '"name":"windows","mounted":true,[^}]*"mountPoint":"B:' sessions --json

step "bfs.exe mount R:; B:, R: and Linux contend for share modes and locks"
port=$((port + 1)) shows '^mounted R:' mount R:
"$scratch/locks" "$port" $((port + 1)) "$drive" || fail "locks or share modes are not the cluster's"
bfs_exe unmount R: || fail "R: cannot be unmounted"

step "bfs.exe unmount B:"
bfs_exe unmount B: || fail "B: cannot be unmounted"
[ ! -e "$scratch/complaints" ] || fail "the driver complains: $(sort -u "$scratch/complaints")"
step "all is well"
