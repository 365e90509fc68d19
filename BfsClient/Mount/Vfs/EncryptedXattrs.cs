using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Extended attributes. The "user." attributes of an encrypted file are encrypted. Setting one moves it to the newest
/// key; meanwhile it has two stored forms, and the one under the later key counts.
/// </summary>
internal sealed class EncryptedXattrs(IEntropy entropy, EncryptionMarks marks, KeyTable keys, WriteKeys writeKeys,
    PinnedRoots pins, XattrOperations xattrs)
{
    /// <inheritdoc cref="FileOperations.GetXattrAsync"/>
    public ValueTask<Outcome<int>> GetAsync(in Credentials cred, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value, CallToken? call) => IsPlain(file, name) ? xattrs.GetAsync(cred, file, name, value, call)
            : GetEncryptedAsync(cred, file, name.ToArray(), value, call);

    public ValueTask<Errno> SetAsync(in Credentials cred, FileHandle file, ReadOnlySpan<byte> name,
        ExtendedChange change, ReadOnlySpan<byte> value, CallToken? call) => IsPlain(file, name)
            ? xattrs.SetAsync(cred, file, name, change, value, call)
            : SetEncryptedAsync(cred, file, name.ToArray(), change, value.ToArray(), call);

    /// <summary>Lists the names, without the encrypted ones that this client cannot read.</summary>
    public async ValueTask<Outcome<int>> ListAsync(Credentials cred, FileHandle file, Memory<byte> names,
        CallToken? call)
    {
        if (xattrs.IsKnownToHaveNone(cred, file))
        {
            return new Outcome<int>(Errno.Ok, 0);
        }
        Outcome<FileKeys> known = await keys.GetAsync(cred, file, isCurrent: false, call);
        if (known.Failed || !known.Value.Mark.Exists)
        {
            return known.Failed ? known.Error : await xattrs.ListAsync(cred, file, names, call);
        }
        Outcome<List<byte[]>> stored = await ListStoredAsync(cred, file, call);
        if (stored.Failed)
        {
            return stored.Error;
        }
        // Listing needs no permission. But an encrypted name is stored in its value, and reading that needs one.
        Credentials capable =
            cred with { Groups = [FileLimits.CapableGroup, .. cred.Groups.Take(FileLimits.MaxGroups - 1)] };
        List<byte[]> shown = [];
        foreach (byte[] name in stored.Value)
        {
            Outcome<(byte[] Name, byte[] Value)> plain = !name.AsSpan().StartsWith(StoredName.AttributePrefix)
                ? (name, [])
                : await ReadAsync(capable, file, known.Value, name, call);
            if (plain.Error is not (Errno.Ok or Errno.ENODATA or Errno.EACCES or Errno.ENOKEY))
            {
                return plain.Error;
            }
            if (!plain.Failed && !shown.Exists(other => other.AsSpan().SequenceEqual(plain.Value.Name)))
            {
                shown.Add(plain.Value.Name);
            }
        }
        return Copy([.. shown.SelectMany(name => name.Append((byte)0))], names);
    }

    /// <summary>Moves the attributes that are under earlier keys to the newest.</summary>
    /// <returns>How many there were.</returns>
    public async ValueTask<Outcome<int>> RewriteAsync(Credentials cred, FileHandle file, FileKeys known,
        CallToken? call)
    {
        Outcome<List<byte[]>> stored = await ListStoredAsync(cred, file, call);
        if (stored.Failed)
        {
            return stored.Error;
        }
        List<byte[]> earlier = stored.Value.FindAll(name => StoredName.KeyOfAttribute(name) is > 0 and var key
            && key < known.Keys!.Count);
        // Newest first, so that an attribute with several forms keeps the value of its newest.
        foreach (byte[] name in earlier.OrderByDescending(name => StoredName.KeyOfAttribute(name)))
        {
            Outcome<(byte[] Name, byte[] Value)> plain = await ReadAsync(cred, file, known, name, call);
            Errno status = plain.Failed ? plain.Error
                : await WriteAsync(cred, file, known, plain.Value.Name, ExtendedChange.Create, plain.Value.Value, call);
            if (status is Errno.Ok or Errno.EEXIST)
            {
                status = await xattrs.SetAsync(cred, file, name, ExtendedChange.Remove, default, call);
            }
            if (status is not (Errno.Ok or Errno.ENODATA))
            {
                return status;
            }
        }
        return earlier.Count;
    }

    private static Outcome<int> Copy(byte[] result, Memory<byte> destination) =>
        result.AsSpan().TryCopyTo(destination.Span) ? result.Length : Errno.ERANGE;

    private bool IsPlain(FileHandle file, ReadOnlySpan<byte> name) =>
        !name.StartsWith(StoredName.AttributePrefix) || (marks.IsKnownPlain(file) && pins.Trusts(file));

    private async ValueTask<Outcome<FileKeys>> KeysOfAsync(Credentials cred, FileHandle file, CallToken? call) =>
        await pins.CheckAsync(cred, file) is not Errno.Ok and var refusal ? refusal
            : await keys.GetAsync(cred, file, isCurrent: false, call);

    private async ValueTask<Outcome<int>> GetEncryptedAsync(Credentials cred, FileHandle file, byte[] name,
        Memory<byte> value, CallToken? call)
    {
        Outcome<FileKeys> known = await KeysOfAsync(cred, file, call);
        if (known.Failed || !known.Value.Mark.Exists)
        {
            return known.Failed ? known.Error : await xattrs.GetAsync(cred, file, name, value, call);
        }
        // A second attempt finds an attribute that has just moved to the newest key.
        for (bool isRetry = false; ; isRetry = true)
        {
            Outcome<List<byte[]>> forms = await FindFormsAsync(cred, file, known.Value, name, call);
            if (forms.Failed || forms.Value.Count == 0)
            {
                return forms.Failed ? forms.Error : Errno.ENODATA;
            }
            Outcome<(byte[] Name, byte[] Value)> plain =
                await ReadAsync(cred, file, known.Value, forms.Value[^1], call);
            if (plain.Error != Errno.ENODATA || isRetry || HasOneKey(known.Value))
            {
                return plain.Failed ? plain.Error : Copy(plain.Value.Value, value);
            }
        }
    }

    private async ValueTask<Errno> SetEncryptedAsync(Credentials cred, FileHandle file, byte[] name,
        ExtendedChange change, byte[] value, CallToken? call)
    {
        Outcome<FileKeys> found = await KeysOfAsync(cred, file, call);
        if (found.Failed || !found.Value.Mark.Exists)
        {
            return found.Failed ? found.Error : await xattrs.SetAsync(cred, file, name, change, value, call);
        }
        Errno status = await writeKeys.PrepareAsync(cred, found.Value.Tree, file, call);
        FileKeys known = found.Value with { Keys = found.Value.Tree?.KeysFor(file) };
        Outcome<List<byte[]>> forms = status != Errno.Ok ? status : await FindFormsAsync(cred, file, known, name, call);
        if (forms.Failed)
        {
            return forms.Error;
        }
        List<byte[]> earlier = forms.Value.FindAll(form => StoredName.KeyOfAttribute(form) < known.Keys!.Count);
        if (earlier.Count > 0 && change == ExtendedChange.Create)
        {
            return Errno.EEXIST;
        }
        bool movesOn = earlier.Count > 0 && change == ExtendedChange.Replace;
        status = await WriteAsync(cred, file, known, name, movesOn ? ExtendedChange.Set : change, value, call);
        if (status == Errno.ENODATA && earlier.Count > 0)
        {
            status = Errno.Ok;
        }
        for (int i = 0; i < earlier.Count && status == Errno.Ok; i++)
        {
            Errno removal = await xattrs.SetAsync(cred, file, earlier[i], ExtendedChange.Remove, default, call);
            status = removal == Errno.ENODATA ? Errno.Ok : removal;
        }
        return status;
    }

    private static bool HasOneKey(in FileKeys known) => known.Keys!.Count == 1;

    /// <returns>The stored names that the attribute may have, in the order of their keys.</returns>
    private async ValueTask<Outcome<List<byte[]>>> FindFormsAsync(Credentials cred, FileHandle file, FileKeys known,
        byte[] name, CallToken? call)
    {
        if (known.Keys is not { } chain || name.Length > FileLimits.MaxNameBytes)
        {
            return known.Keys is null ? Errno.ENOKEY : Errno.ERANGE;
        }
        if (HasOneKey(known))
        {
            return new List<byte[]> { chain.Newest.AttributeName(known.Mark.Salt, name) };
        }
        Outcome<List<byte[]>> stored = await ListStoredAsync(cred, file, call);
        return stored.Failed ? stored : stored.Value.Where(form => form.AsSpan().SequenceEqual(
                chain.Find(StoredName.KeyOfAttribute(form))?.AttributeName(known.Mark.Salt, name)))
            .OrderBy(form => StoredName.KeyOfAttribute(form)).ToList();
    }

    private async ValueTask<Outcome<List<byte[]>>> ListStoredAsync(Credentials cred, FileHandle file, CallToken? call)
    {
        byte[] list = new byte[FileLimits.MaxExtendedBytes];
        Outcome<int> length = await xattrs.ListAsync(cred, file, list, call);
        List<byte[]> names = [];
        for (int at = 0, end; at < length.Value && (end = Array.IndexOf(list, (byte)0, at)) > at; at = end + 1)
        {
            names.Add(list[at..end]);
        }
        return length.Failed ? length.Error : names;
    }

    private async ValueTask<Outcome<(byte[] Name, byte[] Value)>> ReadAsync(Credentials cred, FileHandle file,
        FileKeys known, byte[] storedName, CallToken? call)
    {
        if (known.Keys is not { } chain)
        {
            return Errno.ENOKEY;
        }
        byte[] stored = new byte[FileLimits.MaxExtendedBytes];
        Outcome<int> length = await xattrs.GetAsync(cred, file, storedName, stored, call);
        if (length.Failed)
        {
            return length.Error;
        }
        using FileCipher cipher = new(known.Mark.Salt);
        return cipher.DecryptAttribute(chain, storedName, stored.AsSpan(0, length.Value)) is { } plain ? plain
            : Errno.EIO;
    }

    /// <summary>Changes the form under the newest key.</summary>
    private ValueTask<Errno> WriteAsync(in Credentials cred, FileHandle file, in FileKeys known, byte[] name,
        ExtendedChange change, byte[] value, CallToken? call)
    {
        if (known.Tree?.WriteKey is not { } key)
        {
            return new(Errno.ENOKEY);
        }
        using FileCipher cipher = new(known.Mark.Salt);
        byte[] stored = change == ExtendedChange.Remove ? [] : cipher.EncryptAttribute(key, name, value, entropy);
        return xattrs.SetAsync(cred, file, key.AttributeName(known.Mark.Salt, name), change, stored, call);
    }
}
