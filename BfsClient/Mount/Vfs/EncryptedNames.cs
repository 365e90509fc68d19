using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Handles the calls on names and symbolic links. In an encrypted directory it encrypts names and link targets.
/// </summary>
internal sealed class EncryptedNames(IEntropy entropy, EncryptionMarks marks, KeyTable keys, StoredNames stored,
    PinnedRoots pins, TrashGuard trash, InodeReader reader, AttributeOperations attributes, NameOperations names,
    Action<string> warn)
{
    private bool _hasWarned;

    /// <summary>
    /// Whether an entry of an encrypted directory is under that directory's keys. Only faulty replicas return one that
    /// is not.
    /// </summary>
    public static bool Belongs(in EncryptionMark directory, in FileAttributes entry) =>
        !EncryptionMark.AppliesTo(entry.Mode)
            || (entry.Encryption.SharesKeysWith(directory) && !entry.Encryption.IsRoot);

    public ValueTask<Outcome<FileAttributes>> LookupAsync(in Credentials cred, FileHandle parent,
        ReadOnlySpan<byte> name, CallToken? call)
    {
        if (name.Length > FileLimits.MaxNameBytes || !marks.IsKnownPlain(parent) || !pins.Trusts(parent)
            || TrashGuard.IsRecord(name))
        {
            return LookUpStoredAsync(cred, parent, name.ToArray(), call);
        }
        ValueTask<Outcome<FileAttributes>> found = attributes.LookupAsync(cred, parent, name, call);
        if (!found.IsCompletedSuccessfully)
        {
            return AwaitPlainAsync(found, cred, parent, name.ToArray(), call);
        }
        Outcome<FileAttributes> cached = found.Result;
        Notice(cred, parent, name, cached);
        return cached.Error == Errno.ENOKEY || !pins.IsSettled
            ? AwaitPlainAsync(new(cached), cred, parent, name.ToArray(), call) : new(marks.Present(cached));
    }

    /// <param name="op">Mknod or Mkdir.</param>
    public ValueTask<Outcome<FileAttributes>> CreateAsync(FileOp op, Credentials cred, FileHandle parent, byte[] name,
        uint mode, uint rdev, CallToken? call) =>
        AddAsync(cred, parent, name, call, place => trash.CheckNew(place) is not Errno.Ok and var refusal ? new(refusal)
            : names.CreateAsync(
                new CreateMutation(op, cred, parent, place.Name, mode, rdev) { Salt = NewSalt(place.Mark) }, call));

    public ValueTask<Outcome<FileAttributes>> SymlinkAsync(Credentials cred, FileHandle parent, byte[] name,
        byte[] target, CallToken? call) =>
        AddAsync(cred, parent, name, call, place => SymlinkAsync(cred, place, target, call));

    /// <summary>Creates a symbolic link under a name that is already in its stored form.</summary>
    public ValueTask<Outcome<FileAttributes>> SymlinkAsync(in Credentials cred, in StoredPlace place, byte[] target,
        CallToken? call)
    {
        ulong? salt = NewSalt(place.Mark);
        if (salt is not null && target.Length > 0)
        {
            if (place.Keys.Tree?.WriteKey is not { } key)
            {
                return new(Errno.ENOKEY);
            }
            using FileCipher cipher = new(salt.Value);
            target = cipher.EncryptLink(key, target, entropy);
        }
        CreateMutation create =
            new(FileOp.Symlink, cred, place.Directory, place.Name, mode: 0, target: target) { Salt = salt };
        return names.CreateAsync(create, call);
    }

    /// <summary>
    /// Reads and decrypts a link's target. Without the key, returns the stored target, cut to the plaintext's length.
    /// </summary>
    public async ValueTask<Outcome<int>> ReadLinkAsync(Credentials cred, FileHandle link, Memory<byte> target,
        CallToken? call)
    {
        Outcome<FileKeys> known = await pins.CheckAsync(cred, link) is not Errno.Ok and var refusal ? refusal
            : await keys.GetAsync(cred, link, isCurrent: false, call);
        if (known.Failed || !known.Value.Mark.Exists)
        {
            return known.Failed ? known.Error : await reader.ReadLinkAsync(cred, link, target, call);
        }
        byte[] text = new byte[EncryptedBlocks.MaxLinkBytes];
        Outcome<int> length = await reader.ReadLinkAsync(cred, link, text, call);
        if (length.Failed)
        {
            return length;
        }
        using FileCipher cipher = new(known.Value.Mark.Salt);
        byte[]? plain = known.Value.Keys is { } chain ? cipher.DecryptLink(chain, text.AsSpan(0, length.Value))
            : text[..(int)EncryptedBlocks.PlainLinkSize((ulong)length.Value)];
        return plain is not null && plain.AsSpan().TryCopyTo(target.Span) ? plain.Length : Errno.EIO;
    }

    public async ValueTask<Outcome<FileAttributes>> LinkAsync(Credentials cred, FileHandle file, FileHandle parent,
        byte[] name, CallToken? call)
    {
        Outcome<EncryptionMark> source = await marks.GetAsync(cred, file, isCurrent: false, call);
        Errno status = source.Value.Exists ? await CheckBoundaryAsync(cred, file, parent, moves: false, call)
            : Errno.Ok;
        return status != Errno.Ok ? status : await AddAsync(cred, parent, name, call,
            place => names.LinkAsync(new LinkMutation(cred, file, parent, place.Name), call));
    }

    /// <inheritdoc cref="NameOperations.RemoveAsync" path="/param"/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Errno> RemoveAsync(FileOp op, Credentials cred, FileHandle parent, byte[] name,
        FileHandle seen, CallToken? call) => (await stored.UseAsync<Unit>(cred, parent, name, adds: false, call,
            async place => await names.RemoveAsync(op, cred, parent, place.Name, seen, call))).Error;

    /// <inheritdoc cref="NameOperations.RenameAsync" path="/param"/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Errno> RenameAsync(Credentials cred, FileHandle parent, byte[] name, FileHandle newParent,
        byte[] newName, RenameFlags flags, FileHandle seen, CallToken? call)
    {
        Errno status = parent == newParent ? Errno.Ok
            : await CheckBoundaryAsync(cred, parent, newParent, moves: true, call);
        if (status != Errno.Ok)
        {
            return status;
        }
        status = (await stored.UseAsync(cred, parent, name, adds: false, call,
            from => stored.UseAsync<Unit>(cred, newParent, newName, adds: true, call,
                async to => await names.RenameAsync(cred, parent, from.Name, newParent, to.Name, flags, seen, call))))
            .Error;
        pins.Doubt(parent, name);
        pins.Doubt(newParent, newName);
        if (!pins.IsSettled)
        {
            // The rename has happened, so an error here is ignored. The next call settles the pins again.
            _ = await pins.SettleAsync(cred);
        }
        return status;
    }

    /// <summary>Decrypts the name of a directory, where the mount can.</summary>
    public async ValueTask<Outcome<FoundName>> PresentAsync(Credentials cred, ValueTask<Outcome<FoundName>> pending,
        CallToken? call)
    {
        Outcome<FoundName> found = await pending;
        if (found.Failed)
        {
            return found;
        }
        FileKeys known = (await keys.GetAsync(cred, found.Value.Directory, isCurrent: false, call)).Value;
        ReadOnlyMemory<byte> name = found.Value.Name;
        return found.Value with
        {
            Name = known.Keys?.DecryptName(known.Mark, name.Span)
                ?? name[..Math.Min(name.Length, FileLimits.MaxNameBytes)],
        };
    }

    /// <returns>Null in a plain directory.</returns>
    public ulong? NewSalt(in EncryptionMark directory)
    {
        if (!directory.Exists)
        {
            return null;
        }
        Span<byte> random = stackalloc byte[sizeof(ulong)];
        entropy.Fill(random);
        return BitConverter.ToUInt64(random) >> (64 - EncryptionMark.SaltBits);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AddAsync(Credentials cred, FileHandle parent, byte[] name,
        CallToken? call, Func<StoredPlace, ValueTask<Outcome<FileAttributes>>> add)
    {
        Outcome<FileAttributes> added = await stored.UseAsync(cred, parent, name, adds: true, call, add);
        if (!added.Failed)
        {
            // Nothing lies below a new file, so the pins need not be settled before the next call.
            pins.Notice(parent, name, added);
        }
        return marks.Present(added);
    }

    private void Notice(in Credentials cred, FileHandle parent, ReadOnlySpan<byte> name,
        in Outcome<FileAttributes> found)
    {
        pins.Notice(parent, name, found);
        if (!found.Failed)
        {
            keys.Notice(cred, found.Value);
        }
    }

    /// <summary>Reports a lookup's result to the pins and keys, and returns it once the pins are settled.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> PresentAsync(Credentials cred, FileHandle parent, byte[] name,
        Outcome<FileAttributes> found)
    {
        Notice(cred, parent, name, found);
        Errno status = pins.IsSettled ? Errno.Ok : await pins.SettleAsync(cred);
        return status != Errno.Ok ? status : marks.Present(found);
    }

    /// <summary>
    /// Refuses a link or a move across the boundary of an encrypted directory. The replicas check that too, but the
    /// request would reveal the file's new name. A move into a plain directory gives EPERM, because after EXDEV mv
    /// would copy the file as plaintext.
    /// </summary>
    private async ValueTask<Errno> CheckBoundaryAsync(Credentials cred, FileHandle one, FileHandle other, bool moves,
        CallToken? call)
    {
        Outcome<EncryptionMark> first = await marks.GetAsync(cred, one, isCurrent: false, call);
        Outcome<EncryptionMark> second = first.Failed ? first
            : await marks.GetAsync(cred, other, isCurrent: false, call);
        if (second.Failed)
        {
            return second.Error;
        }
        if (!moves || !first.Value.Exists || second.Value.Exists)
        {
            return first.Value.SharesKeysWith(second.Value) ? Errno.Ok : Errno.EXDEV;
        }
        if (!_hasWarned)
        {
            _hasWarned = true;
            warn("refused to move a file out of an encrypted directory, because the replicas could then read it. If "
                + "that is intended, copy it");
        }
        return Errno.EPERM;
    }

    /// <summary>
    /// Ends a lookup in a directory that was believed plain. After ENOKEY, repeats it with the stored name, because the
    /// directory was encrypted since the mount saw it.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AwaitPlainAsync(ValueTask<Outcome<FileAttributes>> pending,
        Credentials cred, FileHandle parent, byte[] name, CallToken? call)
    {
        Outcome<FileAttributes> found = await pending;
        if (found.Error != Errno.ENOKEY)
        {
            return await PresentAsync(cred, parent, name, found);
        }
        Outcome<EncryptionMark> current = await marks.GetAsync(cred, parent, isCurrent: true, call);
        return current.Failed ? current.Error : await LookUpStoredAsync(cred, parent, name, call);
    }

    private ValueTask<Outcome<FileAttributes>> LookUpStoredAsync(Credentials cred, FileHandle parent, byte[] name,
        CallToken? call) => stored.UseAsync(cred, parent, name, adds: false, call, async place =>
        {
            Errno status = await trash.CheckLookupAsync(cred, place, call);
            Outcome<FileAttributes> found = status != Errno.Ok ? status
                : await attributes.LookupAsync(cred, parent, place.Name, call);
            bool isForeign = !found.Failed && place.Mark.Exists && !StoredNames.LeadsOut(parent, name)
                && !Belongs(place.Mark, found.Value);
            return isForeign ? Errno.EIO : await PresentAsync(cred, parent, place.Name, found);
        });
}
