using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>SetKeyring and Rekey (docs/internals/encryption.md, "New keys").</summary>
internal sealed class KeyOperations(Volume volume, HandleResolver handles, XattrStore xattrs, Timestamps times)
{
    public Errno SetKeyring(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle handle, uint identifier, ulong salt) = (reader.Handle(), reader.U32(), reader.U64());
        ReadOnlySpan<byte> bytes = reader.ToEnd();
        var keyring = new KeyringLayout(bytes);
        if (!reader.Ok || !keyring.IsWellFormed || salt >> EncryptionMark.SaltBits != 0)
        {
            return Errno.EINVAL;
        }
        var mark = new EncryptionMark(identifier, salt, FirstKey: 1, (byte)keyring.Keys, IsRoot: true);
        Errno status = handles.ResolveDirectory(handle, caller, wanted: 0, out uint number);
        if (status == Errno.Ok)
        {
            status = Check(volume.GetInode(number), mark, keyring, caller);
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
        if (!caller.Owns(directory) || directory.IsProtected)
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
        var present = new KeyringLayout(XattrEntries.ValueOf(volume, directory, KeyringLayout.AttributeName));
        bool isNext = caller.IsOfReplicas || (present.IsWellFormed && keyring.Serial == unchecked(present.Serial + 1));
        return isNext && keyring.Continues(present) ? Errno.Ok : Errno.EAGAIN;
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
