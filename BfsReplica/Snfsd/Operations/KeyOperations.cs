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
        return SetMark(number, mark, caller, ref body);
    }

    /// <summary>Whoever may add a name may raise the key. The root's follows its keyring.</summary>
    public Errno Rekey(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle handle, byte key) = (reader.Handle(), reader.U8());
        if (!reader.Ok || key > KeyringLayout.MaxEntries)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveDirectory(handle, caller, Permission.WriteAndSearch, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        EncryptionMark mark = volume.GetInode(number).Encryption;
        if (key <= mark.Key)
        {
            return volume.WithAttributes(number, ref body);
        }
        return !mark.Exists || mark.IsRoot ? Errno.ENOKEY : SetMark(number, mark with { Key = key }, caller, ref body);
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
