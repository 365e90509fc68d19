using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Lists directories, with decrypted names where the mount has the key. A name that is not authentic is left out, and
/// the listing ends with EIO.
/// </summary>
internal sealed class EncryptedListings(EncryptionMarks marks, KeyTable keys, PinnedRoots pins,
    ListingOperations listings)
{
    /// <inheritdoc cref="FileOperations.ReadDirectoryAsync"/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Errno> ReadAsync(OpenFile directory, ulong cookie, int wantedBytes, CallToken? call)
    {
        while (true)
        {
            Errno status = await listings.ReadAsync(directory, cookie, wantedBytes, call);
            if (status == Errno.Ok)
            {
                status = await FindKeysAsync(directory, call);
            }
            if (status == Errno.Ok)
            {
                NoticeEntries(directory);
                status = await pins.CheckAsync(directory.Opener, directory.Handle);
            }
            if (status != Errno.Ok || directory.NameKeys is null || HasEntry(directory))
            {
                return status;
            }
            // A front end takes an empty page for the end.
            if (directory.Page is { } page && page.Cookie != cookie)
            {
                cookie = page.Cookie;
                continue;
            }
            status = directory.HasSkippedNames ? Errno.EIO : Errno.Ok;
            directory.HasSkippedNames = false;
            return status;
        }
    }

    /// <inheritdoc cref="FileOperations.TryPeekEntry"/>
    public bool TryPeekEntry(OpenFile directory, out DirectoryEntry entry)
    {
        while (listings.TryPeekEntry(directory, out entry))
        {
            ReadOnlySpan<byte> name = NameOf(directory, entry);
            if (!name.IsEmpty)
            {
                FileAttributes attributes = marks.Present(entry.Attributes);
                entry = new DirectoryEntry(entry.NextCookie, attributes, entry.HasValidAttributes, name);
                return true;
            }
            directory.HasSkippedNames = true;
            directory.NextEntry();
        }
        return false;
    }

    /// <returns>Empty if the entry is not authentic.</returns>
    private static ReadOnlySpan<byte> NameOf(OpenFile directory, scoped in DirectoryEntry entry)
    {
        if (directory.NameKeys is not { } chain || StoredNames.LeadsOut(directory.Handle, entry.Name))
        {
            return entry.Name;
        }
        if (!EncryptedNames.Belongs(directory.Mark, entry.Attributes))
        {
            return default;
        }
        return StoredName.IsOfRestore(entry.Name) ? entry.Name : chain.DecryptName(directory.Mark, entry.Name);
    }

    private void NoticeEntries(OpenFile directory)
    {
        for (int i = 0; i < directory.Page?.Entries.Count; i++)
        {
            DirectoryPage.Entry entry = directory.Page.Entries[i];
            pins.Notice(directory.Handle, entry.Name, entry.Attributes);
            keys.Notice(directory.Opener, entry.Attributes);
        }
    }

    private bool HasEntry(OpenFile directory) => TryPeekEntry(directory, out _);

    /// <summary>
    /// Finds the keys for the page's names. The page may be newer than the cached mark, and have names under a key that
    /// is not known yet.
    /// </summary>
    private async ValueTask<Errno> FindKeysAsync(OpenFile directory, CallToken? call)
    {
        if (directory.Page is not { IsAtEnd: false } page || (page.Entries[0].Name is [(byte)'.']
            ? !page.Entries[0].Attributes.IsEncrypted : marks.IsKnownPlain(directory.Handle)))
        {
            return Errno.Ok;
        }
        Outcome<EncryptionMark> mark = page.Entries[0].Name is [(byte)'.'] ? page.Entries[0].Attributes.Encryption
            : await marks.GetAsync(directory.Opener, directory.Handle, isCurrent: false, call);
        if (mark.Failed || !mark.Value.Exists)
        {
            return mark.Error;
        }
        byte newest = (byte)Math.Max(mark.Value.Key, page.Entries.Max(entry => StoredName.KeyOf(entry.Name)));
        Outcome<FileKeys> known =
            await keys.GetAsync(directory.Opener, directory.Handle, mark.Value with { Key = newest }, call);
        (directory.Mark, directory.NameKeys) = (mark.Value, known.Value.Keys);
        return known.Error;
    }
}
