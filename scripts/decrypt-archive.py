#!/usr/bin/env python3
"""Decrypts an archive of "bfs rescue" by docs/internals/encryption.md, without any code of BFS.

Usage: decrypt-archive.py ENCRYPTED.tar PLAIN.tar < RECOVERY-KEY

Needs the package "cryptography", 37 or later. Directories of other recovery keys stay as they are. It writes holes as
zeros, and stops at the first thing that is not authentic.
"""
import base64, hashlib, hmac, os, re, struct, sys, tarfile, urllib.parse
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, AESSIV
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF, HKDFExpand
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

XATTR = "SCHILY.xattr."
DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"


def raw(text): return text.encode("utf-8", "surrogateescape")
def text(data): return data.decode("utf-8", "surrogateescape")
def unbase64(digits): return base64.urlsafe_b64decode(digits + "==")
def derive(key, label, length, context=b""):
    return HKDFExpand(SHA256(), length, b"bfs " + label + b"\0" + context).derive(key)


def open_keyring(ring, mark, recovery):
    """Returns the keys by their numbers, or None if the recovery key is another directory's."""
    scalar = int.from_bytes(derive(recovery, b"recovery", 32), "big") % 2**255
    private = ec.derive_private_key(scalar, ec.SECP256R1())
    public = private.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    if ring[8:73] != public:
        return None
    count = ring[1]
    at = 73 + 48 * (count - 1)
    agreement, wrapped = ring[at:at + 65], ring[at + 65:at + 113]
    shared = private.exchange(ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), agreement))
    wrapping = HKDF(SHA256(), 64, None, b"bfs grant\0" + agreement + public).derive(shared)
    keys = {count: AESSIV(wrapping).decrypt(wrapped, [b"key"])}
    for k in range(count, 1, -1):
        keys[k - 1] = AESSIV(derive(keys[k], b"previous", 64)).decrypt(ring[73 + 48 * (k - 2):][:48], [b"key"])
    mac = hmac.digest(derive(keys[count], b"keyring", 32), ring[:-32], "sha256")
    if mac != ring[-32:] or derive(keys[1], b"identity", 11) + b"\0" != mark:
        raise InvalidTag
    return keys


def block(keys, salt, index, stored):
    length = int.from_bytes(stored[:2], "little")
    if any(stored[32 + length if length else 0:]):
        raise InvalidTag
    if not length:
        return bytes(max(len(stored) - 32, 0))
    cipher = AESGCM(derive(keys[stored[2]], b"content", 32, salt + stored[3:4]))
    plain = cipher.decrypt(stored[4:16], stored[32:32 + length] + stored[16:32], struct.pack("<Q", index) + stored[:4])
    return plain.ljust(len(stored) - 32, b"\0")


def name(keys, salt, stored):
    if stored.startswith(".restore-"):
        return stored
    plain = AESSIV(derive(keys[DIGITS.index(stored[0])], b"names", 64)).decrypt(unbase64(stored[1:]), [salt])
    plain = plain.rstrip(b"\0")
    if b"/" in plain or plain in (b"", b".", b".."):
        raise InvalidTag
    return text(plain)


class Plaintext:
    def __init__(self, keys, salt, stored):
        self.blocks = (block(keys, salt, i, data) for i, data in enumerate(iter(lambda: stored.read(4096), b"")))
        self.rest = b""

    def read(self, count):
        while len(self.rest) < count:
            self.rest += next(self.blocks)
        taken, self.rest = self.rest[:count], self.rest[count:]
        return taken


def decrypt(source, target, recovery):
    keyrings, directories, paths = {}, {}, {}
    for entry in source:
        records = {key: value for key, value in entry.pax_headers.items() if key.startswith(("SCHILY.", "atime"))}
        mark, ring = (raw(records.get(XATTR + "system.bfs." + what, "")) for what in ("mark", "keyring"))
        if ring:
            keyrings[mark[:4]] = open_keyring(ring, mark, recovery)
        keys, salt, stored = keyrings.get(mark[:4]), mark[4:], entry.name
        content = source.extractfile(entry) if entry.isreg() else None
        above, last = os.path.split(stored)
        if above in directories:
            entry.name = paths[above] + "/" + name(*directories[above], last)
        paths[stored] = entry.name
        if entry.islnk():
            entry.linkname = paths[entry.linkname]
        elif keys:
            hidden = [key for key in records if key.startswith((XATTR + "user.", XATTR + "system.bfs."))]
            hidden.sort(key=lambda key: DIGITS.find(key[len(XATTR + "user.")]))
            for key, value in [(key, raw(records.pop(key))) for key in hidden]:
                if key.startswith(XATTR + "user."):
                    plain = block(keys, salt, 2**64 - 2, value)
                    quoted = re.sub("[=%]", lambda found: urllib.parse.quote(found[0]), text(plain[1:1 + plain[0]]))
                    records[XATTR + quoted] = text(plain[1 + plain[0]:])
            if entry.isdir():
                directories[stored] = (keys, salt)
            elif entry.issym():
                entry.linkname = text(block(keys, salt, 2**64 - 1, unbase64(entry.linkname)))
            else:
                content = Plaintext(keys, salt, content)
                entry.size = entry.size // 4096 * 4064 + max(entry.size % 4096 - 32, 0)
        entry.pax_headers = records
        target.addfile(entry, content)
    return any(keyrings.values())


if len(sys.argv) != 3:
    sys.exit(__doc__)
typed = re.sub(r"[-\s]", "", sys.stdin.readline()).upper().translate(str.maketrans("018", "OIB"))
key = base64.b32decode(typed) if re.fullmatch("[A-Z2-7]{56}", typed) else b""
if hashlib.sha256(key[:32]).digest()[:3] != key[32:]:
    sys.exit("the recovery key is mistyped")
os.umask(0o077)
with tarfile.open(sys.argv[1], encoding="utf-8") as source, tarfile.open(sys.argv[2], "x", encoding="utf-8") as target:
    try:
        has_opened = decrypt(source, target, key[:32])
    except (InvalidTag, KeyError, ValueError):
        sys.exit(f"the archive is damaged or forged after {len(target.members)} entries")
if not has_opened:
    os.remove(sys.argv[2])
    sys.exit("the recovery key opens no directory of this archive")
