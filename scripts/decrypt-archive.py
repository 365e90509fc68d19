#!/usr/bin/env python3
"""Usage: decrypt-archive.py ENCRYPTED.tar DIRECTORY < RECOVERY-KEY

Follows the description in docs/internals/encryption.md, and shares no code with BFS. Needs cryptography 38 or later.
"""
import base64
import hashlib
import hmac
import itertools
import os
import re
import sys
import tarfile
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, AESSIV
from cryptography.hazmat.primitives.kdf.hkdf import HKDF, HKDFExpand
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat


def require(condition, problem):
    if not condition:
        raise ValueError(problem)


def derive(key, label, length, context=b""):
    return HKDFExpand(hashes.SHA256(), length, b"bfs " + label + b"\0" + context).derive(key)


def open_keyring(ring, mark, recovery):
    """Returns the keys by number, or None if the keyring is for another recovery key."""
    private = ec.derive_private_key(int.from_bytes(derive(recovery, b"recovery", 32), "big") % 2**255, ec.SECP256R1())
    public = private.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    require(ring[0] in (1, 2), "unknown keyring format")
    count, first, rest = ring[1], ring[8:73], ring[73 + 48 * (ring[1] - 1):]
    present, rest = (rest[:65], rest[65:]) if ring[0] == 2 else (first, rest)
    if present != public:
        return None
    shared = private.exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), rest[:65]))
    wrapping = HKDF(hashes.SHA256(), 64, None, b"bfs grant\0" + rest[:65] + public).derive(shared)
    keys = {count: AESSIV(wrapping).decrypt(rest[65:113], [b"key"])}
    require(hmac.digest(derive(keys[count], b"keyring", 32), ring[:-32], "sha256") == ring[-32:], "forged keyring")
    for k in range(count, 1, -1):
        keys[k - 1] = AESSIV(derive(keys[k], b"previous", 64)).decrypt(ring[73 + 48 * (k - 2):][:48], [b"key"])
    require(mark == derive(keys[1], b"identity", 11, first) + b"\0", "the keyring is not this directory's")
    return keys


def decrypt_block(keys, salt, index, block):
    end = 32 + int.from_bytes(block[:2], "little")
    require(not any(block[end:]), "damaged block")
    cipher = AESGCM(derive(keys[block[2]], b"content", 32, salt + block[3:4]))
    return cipher.decrypt(block[4:16], block[32:end] + block[16:32], index.to_bytes(8, "little") + block[:4])


def decrypt_name(keys, salt, name):
    key = keys[base64.urlsafe_b64decode("AAA" + name[0])[2]]  # "AAA" pads the digit to a whole base64 group.
    return AESSIV(derive(key, b"names", 64)).decrypt(base64.urlsafe_b64decode(name[1:] + "=="), [salt]).rstrip(b"\0")


def free_damaged_path(path):
    """For NAME.damaged or NAME.damaged.N, a NAME.damaged.N that does not exist."""
    stem = re.sub(rb"\.damaged(\.[0-9]+)?\Z", b"", os.fsencode(path.name))
    suffixes = (b".damaged.%d" % number for number in itertools.count(1))
    paths = (path.with_name(os.fsdecode(stem[:255 - len(suffix)] + suffix)) for suffix in suffixes)
    return next(free for free in paths if not os.path.lexists(free))


def move_damaged_aside(path, seen):
    """The rescue could not read the names, so it may have given a damaged file that of an intact one."""
    for stored, (other, mark) in seen.items():
        if other == path and ".damaged" in stored.name and not path.is_dir():
            seen[stored] = free_damaged_path(path), mark
            path.rename(seen[stored][0])


def write_entry(archive, member, path, keys, salt, attributes):
    if member.isdir():
        path.mkdir(exist_ok=True)
    elif member.issym():
        os.symlink(decrypt_block(keys, salt, 2**64 - 1, base64.urlsafe_b64decode(member.linkname + "==")), path)
    else:
        with archive.extractfile(member) as source, open(path, "xb") as file:
            try:
                for index, block in enumerate(iter(lambda: source.read(4096), b"")):
                    if block != bytes(len(block)):
                        file.seek(4064 * index)
                        file.write(decrypt_block(keys, salt, index, block))
                file.truncate(member.size // 4096 * 4064 + max(member.size % 4096 - 32, 0))
            except BaseException:
                path.unlink()  # Part of a file must not pass for the whole.
                raise
    blocks = [value for name, value in attributes.items() if name.startswith("user.")]
    for block in sorted(blocks, key=lambda block: block[2]):  # By key, so that the later key counts.
        plain = decrypt_block(keys, salt, 2**64 - 2, block)
        require(plain[1:1 + plain[0]].startswith(b"user."), "forged attribute")
        os.setxattr(path, plain[1:1 + plain[0]], plain[1 + plain[0]:], follow_symlinks=False)
    if member.isreg():
        os.chmod(path, member.mode & 0o777)
        os.utime(path, (member.mtime, member.mtime))


def restore(archive, member, recovery, rings, seen):
    """rings has the keys by identifier; seen has the output path and the mark of earlier members by stored path."""
    stored = Path(member.name)
    attributes = {name[len("SCHILY.xattr."):]: value.encode("utf-8", "surrogateescape")
                  for name, value in member.pax_headers.items() if name.startswith("SCHILY.xattr.")}
    mark = seen[Path(member.linkname)][1] if member.islnk() else attributes.get("system.bfs.mark", b"")
    require(stored.parent in seen, "its directory is missing or was skipped")
    path, parent_mark = seen[stored.parent]
    if member.isdir() and not mark and re.fullmatch(r"lost\+found(\.\d+)?", str(stored)):
        parent_mark = b""  # It is plain even in an encrypted root.
    if "system.bfs.keyring" in attributes:
        require(member.isdir() and not parent_mark, "misplaced keyring")
        if keys := open_keyring(attributes["system.bfs.keyring"], mark, recovery):
            rings[mark[:4]] = keys
    name = stored.name.encode("utf-8", "surrogateescape")
    suffix = ""
    if parent_mark[:4] in rings and not member.isdev():
        # A hard link without a mark leads to a FIFO or the like, and is skipped below.
        require(mark[:4] == parent_mark[:4] or (member.islnk() and not mark), "forged entry")
        if not name.startswith(b".restore-by-bfs-"):
            stem, suffix = re.fullmatch(r"([^.]*)(.*)", stored.name, re.DOTALL).groups()
            require(re.fullmatch(r"(\.damaged(\.[0-9]+)?)?", suffix), "forged name")
            name = decrypt_name(rings[parent_mark[:4]], parent_mark[4:], stem)[:255 - len(suffix)] + suffix.encode()
    if stored != Path("."):
        require(name not in (b"", b".", b"..") and b"/" not in name and b"\0" not in name, "forged name")
        path /= os.fsdecode(name)
    if mark[:4] in rings and not member.isdev():
        require(os.path.realpath(path.parent) == str(path.parent), "its path leads through a symbolic link")
        if os.path.lexists(path) and suffix:
            path = free_damaged_path(path)
        elif os.path.lexists(path):
            move_damaged_aside(path, seen)
        require(os.path.realpath(path) == str(path), "its path leads through a symbolic link")
        path.parent.mkdir(parents=True, exist_ok=True)
        if member.islnk():
            target = seen[Path(member.linkname)][0]
            require(os.path.realpath(target.parent) == str(target.parent), "its target is behind a symbolic link")
            os.link(target, path, follow_symlinks=False)
        else:
            write_entry(archive, member, path, rings[mark[:4]], mark[4:], attributes)
    seen[stored] = path, mark


def main():
    require(len(sys.argv) == 3, __doc__.splitlines()[0])
    text = re.sub(r"[\s-]", "", sys.stdin.read()).upper()
    raw = base64.b32decode(text) if re.fullmatch("[A-Z2-7]{56}", text) else b""
    require(hashlib.sha256(raw[:32]).digest()[:3] == raw[32:], "The recovery key is mistyped.")
    rings, seen, status = {}, {Path("."): (Path(sys.argv[2]).resolve(), b"")}, 0
    with tarfile.open(sys.argv[1], "r:", encoding="utf-8", errors="surrogateescape") as archive:
        os.mkdir(sys.argv[2], 0o700)
        for member in archive:
            try:
                restore(archive, member, raw[:32], rings, seen)
            except (InvalidTag, LookupError, OSError, OverflowError, ValueError) as error:
                print(f"{member.name!r} is not restored: {error!r}", file=sys.stderr)
                status = 1
        archive.fileobj.seek(archive.offset)  # tarfile takes a damaged header for the end.
        require(archive.fileobj.read(512) == bytes(512), "The archive is damaged or cut short.")
    require(rings, "The recovery key opens no directory in the archive.")
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, ValueError, tarfile.TarError) as error:
        sys.exit(str(error))
