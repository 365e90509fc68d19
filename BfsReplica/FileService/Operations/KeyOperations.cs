using BfsCore.Crypto;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>SetKeyring and Rekey (docs/internals/encryption.md, "New keys").</summary>
internal sealed class KeyOperations(Volume volume, HandleResolver handles, SpaceCheck space, XattrStore xattrs,
    Timestamps times, ClientFingerprints fingerprints)
{
    public Errno SetKeyring(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle handle, uint identifier, ulong salt) = (reader.Handle(), reader.U32(), reader.U64());
        bool isLasting = volume.Has(Feature.LastingKeyrings);
        int signatureBytes = isLasting && !caller.IsOfReplicas ? KeyringLayout.SignatureBytes : 0;
        ReadOnlySpan<byte> bytes = reader.Bytes(Math.Max(0, reader.Remaining - signatureBytes));
        ReadOnlySpan<byte> signature = reader.ToEnd();
        var keyring = new KeyringLayout(bytes);
        if (!reader.Ok || !keyring.IsWellFormed || salt >> EncryptionMark.SaltBits != 0
            || (keyring.HasLaterRecovery && !isLasting))
        {
            return Errno.EINVAL;
        }
        var mark = new EncryptionMark(identifier, salt, FirstKey: 1, (byte)keyring.Keys, IsRoot: true);
        Errno status = handles.ResolveDirectory(handle, caller, wanted: 0, out uint number);
        if (status == Errno.Ok)
        {
            status = Check(volume.GetInode(number), mark, keyring, caller);
        }
        if (status == Errno.Ok && signatureBytes > 0)
        {
            status = CheckSigned(number, mark, keyring, signature);
        }
        if (status == Errno.Ok && isLasting && !volume.Keyrings.HasLive(handle))
        {
            // With the block of the extended attributes.
            status = space.HasBlocks(KeyringTable.MaxNewBlocks + 1, caller) ? Errno.Ok : Errno.ENOSPC;
        }
        if (status == Errno.Ok)
        {
            status = xattrs.CheckRoom(number, KeyringLayout.AttributeName, bytes, isPresent: true, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        xattrs.Store(number, KeyringLayout.AttributeName, bytes, isPresent: true);
        if (isLasting)
        {
            volume.Keyrings.Store(handle, mark, keyring);
        }
        byte first = Math.Max(mark.FirstKey, volume.GetInode(number).Encryption.FirstKey);
        return SetMark(number, mark with { FirstKey = Math.Min(first, mark.Key) }, caller, ref body);
    }

    /// <summary>
    /// Whoever may add a name may raise the key; the root's follows its keyring. A higher first key could hide names,
    /// so only the owner sets that, and only if the directory is unchanged since the mount began to list it.
    /// </summary>
    public Errno Rekey(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle handle, byte key, byte first) = (reader.Handle(), reader.U8(), reader.U8());
        long listedNanos = reader.I64();
        if (!reader.Ok || key > KeyringLayout.MaxEntries || first > key)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveDirectory(handle, caller, first == 0 ? Permission.WriteAndSearch : 0,
            out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode directory = ref volume.GetInode(number);
        EncryptionMark mark = directory.Encryption;
        if (!mark.Exists || (mark.IsRoot && key > mark.Key))
        {
            return Errno.ENOKEY;
        }
        if (first != 0 && !caller.Owns(directory))
        {
            return Errno.EPERM;
        }
        if (first > mark.FirstKey && listedNanos != directory.CtimeNanos)
        {
            return Errno.EBUSY;
        }
        EncryptionMark next =
            mark with { Key = Math.Max(key, mark.Key), FirstKey = first == 0 ? mark.FirstKey : first };
        return next == mark ? volume.WithAttributes(number, ref body) : SetMark(number, next, caller, ref body);
    }

    private Errno SetMark(uint number, EncryptionMark mark, scoped in Caller caller, ref WireWriter body)
    {
        ref Inode directory = ref volume.ChangeInode(number);
        directory.SetEncryption(mark);
        caller.MarkChanged(ref directory, times.Next(caller));
        return volume.WithAttributes(number, ref body);
    }

    private Errno Check(in Inode directory, EncryptionMark mark, scoped KeyringLayout keyring, scoped in Caller caller)
    {
        KeyringLayout present = XattrEntries.KeyringOf(volume, directory);
        bool mayChange = (caller.Owns(directory) && !directory.IsProtected)
            || (caller.May(directory, Permission.Write) && DropsOnlyFormerClients(present, keyring, caller));
        if (!mayChange)
        {
            return Errno.EPERM;
        }
        if (directory.Nlink == 0)
        {
            return Errno.ENOENT;
        }
        if (!directory.IsEncrypted)
        {
            return directory.Entries > 0 || HasUserAttributes(directory) ? Errno.ENOTEMPTY : Errno.Ok;
        }
        if (!mark.IsAlike(directory.Encryption))
        {
            return Errno.EEXIST;
        }
        bool isNext = caller.IsOfReplicas || (present.IsWellFormed && keyring.Serial == unchecked(present.Serial + 1));
        return isNext && keyring.Continues(present) ? Errno.Ok : Errno.EAGAIN;
    }

    /// <summary>Whether a keyring only adds the key that the departure of a client has made necessary.</summary>
    private bool DropsOnlyFormerClients(KeyringLayout present, scoped KeyringLayout next, scoped in Caller caller)
    {
        if (!volume.Has(Feature.LastingKeyrings) || caller.IsOfReplicas || !present.IsWellFormed)
        {
            return false;
        }
        List<byte[]> staying = fingerprints.Of(caller.Clients!).KeysGrantedBy(present);
        List<byte[]> granted = fingerprints.KeysGrantedBy(next);
        return staying.Count < present.Grants && next.Keys == present.Keys + 1 && next.Grants == staying.Count
            && granted.SequenceEqual(staying) && next.RecoveryPublicKey.SequenceEqual(present.RecoveryPublicKey);
    }

    /// <summary>
    /// Only a holder of the newest key changes a keyring, and nobody takes the key from a client without a new one. A
    /// new root must not pass for one that the drive or a snapshot has.
    /// </summary>
    private Errno CheckSigned(uint number, EncryptionMark mark, scoped KeyringLayout next,
        scoped ReadOnlySpan<byte> signature)
    {
        KeyringLayout present = XattrEntries.KeyringOf(volume, volume.GetInode(number));
        ReadOnlySpan<byte> signer = present.IsWellFormed ? present.AgreementPublicKey : next.AgreementPublicKey;
        if (!PublicKeys.Verify(signer, next.SignedFor(volume.HandleOf(number)), signature))
        {
            return Errno.ENOKEY;
        }
        if (!present.IsWellFormed)
        {
            return volume.Keyrings.CheckNew(mark);
        }
        if (RestoreJobs.HasPlan(volume) && volume.Keyrings.RootsOf(mark).Count() > 1)
        {
            // The restore is about to remove one of the copies, and the change with it.
            return Errno.EBUSY;
        }
        bool onlyAddsGrants = next.AllGrants.StartsWith(present.AllGrants)
            && next.AgreementPublicKey.SequenceEqual(present.AgreementPublicKey)
            && next.RecoveryPublicKey.SequenceEqual(present.RecoveryPublicKey);
        return next.Keys > present.Keys || onlyAddsGrants ? Errno.Ok : Errno.EINVAL;
    }

    private bool HasUserAttributes(in Inode directory)
    {
        ReadOnlySpan<byte> all = XattrEntries.Of(volume, directory);
        for (int at = 0; at < all.Length; at += XattrEntries.BytesAt(all, at))
        {
            if (XattrEntries.NameAt(all, at).StartsWith(StoredName.AttributePrefix))
            {
                return true;
            }
        }
        return false;
    }
}
