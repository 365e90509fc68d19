#!/usr/bin/env bash
# The commands of docs/guide/privacy.md, and an intruder on each replica. See usage below.
set -euo pipefail
export LC_ALL=C

BFS_ROOT=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
. "$BFS_ROOT/scripts/common.sh"
workload=$BFS_ROOT/scripts/workload.sh

usage() {
  cat <<CUT
Usage: scripts/privacy-trial.sh

Follows docs/guide/privacy.md on a temporary drive: grants, mistakes, SQLite on two mounts, a revocation, a restore, a
rescue and a new cluster. Shows that the files and the memory of every replica have the name and content of a plain
file, and nothing of an encrypted directory. Only root can search the memory. Everything is removed at the end.

The exit code is 0 only if all of that holds.
CUT
}

case "${1:-}" in
  '') ;;
  -h | --help) usage; exit 0 ;;
  *) misused "unknown argument '$1'" ;;
esac
need_programs sqlite3:sqlite3 setfattr:attr /usr/bin/python3:python3
/usr/bin/python3 -c 'import cryptography' 2>/dev/null || install_packages python3-cryptography

throwaway_cluster privacy 128M --data copies
other=$scratch/other
private=$drive/private
mkdir "$other"
clean_up() {
  run_bfs unmount --lazy "$other" >/dev/null 2>&1 || true
  run_bfs cluster stop --force --cluster "$scratch/home" >/dev/null 2>&1 || true
  throw_away
}
trap clean_up EXIT

# The secrets are random, so that the replicas' copies of their program cannot contain them.
word() { od -An -N12 -tx1 /dev/urandom | tr -d ' '; }
plain_name=$(word) plain_text=$(word) plain_chunk=$(word)
directory=$(word) name=$(word) text=$(word) target=$(word) attribute=$(word) value=$(word) row=$(word)
printf "$text%.0s\n" $(seq 100000) >"$scratch/large"
printf "$plain_chunk%.0s\n" $(seq 100000) >"$scratch/plain-large"

# refused TEXT COMMAND...: the command fails, and says so.
refused() {
  local said
  ! said=$("${@:2}" 2>&1) || die "'${*:2}' has succeeded"
  [[ $said == *"$1"* ]] || die "'${*:2}' says: $said"
}

# search WHAT FILE...: they have the plain file's name and content, and no secret. With -z, a run of zeros is not one
# huge line.
search() {
  local found
  found=$(grep -rahozF -D skip -f "$scratch/words" "${@:2}" | tr '\0' '\n' | sort -u || true)
  [[ $found == *$plain_name* && $found == *$plain_text* ]] || die "the search misses a plain file in $1"
  ! grep -qvxF -e "$plain_name" -e "$plain_text" -e "$plain_chunk" <<<"$found" || die "there is plaintext in $1"
}

search_files() {
  for replica in 0 1 2 3; do search "the files of replica $replica" "$BFS_HOME/replica-$replica"; done
  grep -rqaF "$plain_chunk" "$BFS_HOME"/replica-*/chunks || die "the search misses a plain chunk"
  ! grep -rqaF "$key" "$BFS_HOME" -D skip || die "the recovery key is in $BFS_HOME"
  say "$1: each replica's files have a plain file's name and content, and no secret"
}

search_memory() {
  [ "$(id -u)" = 0 ] || return 0
  for replica in 0 1 2 3; do
    "$BFS_ROOT/scripts/dump-memory.py" "$(tr -dc 0-9 <"$BFS_HOME/replica-$replica/replica.pid")" |
      search "the memory of replica $replica" -
  done
  say "so has each replica's memory"
}

# reads PLACE: the encrypted files are there.
reads() {
  cmp "$scratch/large" "$1/large" && diff -r "$scratch/tree" "$1/tree" &&
    [ "$(cat "$1/$directory/$name")" = "$text" ] && [ "$(readlink "$1/link")" = "$target" ] &&
    [ "$(getfattr --absolute-names --only-values -n "user.$attribute" "$1/large")" = "$value" ] &&
    [ "$(sqlite3 -readonly "$1/rows.db" 'select count(*) from rows')" = 300 ] || die "$1 does not have the files"
}

# extracts ARCHIVE: so are they in this archive.
extracts() {
  rm -rf "$scratch/extracted"
  mkdir "$scratch/extracted"
  tar -xf "$1" --xattrs --xattrs-include='user.*' -C "$scratch/extracted"
  reads "$scratch/extracted/private"
}

run_bfs cluster start >/dev/null
run_bfs mount "$drive" --client 1024 >/dev/null
run_bfs mount "$other" --client 1025 >/dev/null
mkdir "$private" "$drive/another"
echo "$plain_text" >"$drive/$plain_name"
cp "$scratch/plain-large" "$drive/plain-large"
refused "is not empty" run_bfs encryption enable "$drive"
key=$(run_bfs encryption enable "$private" 2>/dev/null)
wrong_key=$(run_bfs encryption enable "$drive/another" 2>/dev/null)
printf '%s\n' "$plain_name" "$plain_text" "$plain_chunk" "$directory" "$name" "$text" "$target" "$attribute" "$value" \
  "$row" >"$scratch/words"

mkdir "$private/$directory"
echo "$text" >"$private/$directory/$name"
ln -s "$target" "$private/link"
cp "$scratch/large" "$private/large"
setfattr -n "user.$attribute" -v "$value" "$private/large"
cp -r "$scratch/tree" "$drive/tree"
mv "$drive/tree" "$private/"

before=$(run_bfs encryption list "$private")
refused "no client" run_bfs encryption grant "$private" nobody
refused "not the one given" run_bfs encryption grant "$private" 1025 --fingerprint 0000
refused "needs --fingerprint" run_bfs encryption grant "$private" 1025 </dev/null
refused "Operation not permitted" mv "$private/large" "$drive/"
refused "is not the recovery key" run_bfs encryption unlock "$other/private" <<<"$wrong_key"
refused "mistyped" run_bfs encryption unlock "$other/private" <<<"$(tr A-Z B-ZA <<<"$key")"
refused "Required key not available" touch "$other/private/new"
refused "nothing to accept" run_bfs encryption accept "$private"
[ "$(run_bfs encryption list "$private")" = "$before" ] || die "a mistake has changed the grants"
say "mistakes are refused, and change nothing"

fingerprint=$(run_bfs encryption list "$other/private" | grep -oEm1 '([0-9a-f]{4}-){4}[0-9a-f]{4}' || true)
run_bfs encryption grant "$private" 1025 --fingerprint "$fingerprint" >/dev/null
sqlite3 "$private/rows.db" 'create table rows (text)'
writers=()
for place in "$drive" "$other" "$drive" "$other" "$drive" "$other"; do
  printf "insert into rows values ('$row');%.0s\n" $(seq 50) |
    sqlite3 -bail -cmd '.timeout 300000' "$place/private/rows.db" &
  writers+=($!)
done
for writer in "${writers[@]}"; do wait "$writer"; done
reads "$other/private"
say "with a grant a second mount reads the files, and SQLite on both loses no row"

run_bfs snapshot create before --mount "$drive" >/dev/null
run_bfs encryption revoke "$private" 1025 >/dev/null
run_bfs rewrite "$private" >/dev/null
[ "$(ls "$other/private" | cut -c1 | sort -u)" = C ] || die "the revoked client sees names under the old key"
reads "$private"
reads "$drive/.snapshots/before/private"
rm -r "$private/$directory" "$private/large"
for path in "$directory" large; do run_bfs snapshot restore before "$private/$path" >/dev/null; done
reads "$private"
run_bfs encryption unlock "$other/private" <<<"$key" >/dev/null
reads "$other/private"
say "the files outlast a revocation, a rewrite and a restore, and the recovery key opens them"

leaked=$key
key=$(run_bfs encryption rotate "$private" --recovery-key 2>/dev/null)
refused "is not the recovery key" run_bfs encryption unlock "$other/private" <<<"$leaked"
reads "$other/private"
say "a new recovery key replaces the first"

sync "$drive"
run_bfs status --wait 60 >/dev/null
search_files "while the replicas run"
search_memory
for place in "$drive" "$other"; do run_bfs unmount "$place" >/dev/null; done
run_bfs cluster stop >/dev/null
search_files "after they have saved their state"

run_bfs fsck 0 >/dev/null
printf '%s\n' "$key" "$wrong_key" | run_bfs rescue 0 --decrypt --output "$scratch/plain.tar" >/dev/null
extracts "$scratch/plain.tar"
run_bfs rescue 0 --output "$scratch/encrypted.tar" >/dev/null 2>&1
search "an archive without the key" "$scratch/encrypted.tar"
/usr/bin/python3 "$BFS_ROOT/scripts/decrypt-archive.py" "$scratch/encrypted.tar" "$scratch/later" <<<"$key"
reads "$scratch/later/private"
say "a rescue gives plaintext with the key, and without it an archive that can be decrypted later"

BFS_HOME=$scratch/successor
run_bfs cluster init --from "$scratch/home/replica-0" >/dev/null
run_bfs cluster start >/dev/null
run_bfs mount "$drive" --wait 120 >/dev/null
run_bfs encryption unlock "$private" <<<"$key" >/dev/null
reads "$private"
say "a new cluster continues the drive, and the recovery key opens the directory there"
