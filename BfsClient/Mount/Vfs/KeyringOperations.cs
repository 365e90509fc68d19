using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.Crypto;
using BfsCore.FileEncryption;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>What "bfs encryption" learns of a file or directory. Nothing in it is secret.</summary>
/// <param name="Keyring">Of a root; null if it is malformed.</param>
/// <param name="OwnKey">The public key of the mount's client; empty if it has none.</param>
internal sealed record EncryptionStatus(EncryptionMark Mark, bool IsUnlocked, Keyring? Keyring, byte[] OwnKey);

/// <summary>
/// Changes the keyrings of encrypted directories, for "bfs encryption". No directory's key leaves the mount. Each call
/// gives ENODATA for a directory that is not a root, and ENOKEY if the mount lacks its keys.
/// </summary>
internal sealed class KeyringOperations(MountStackOptions options, EncryptionMarks marks, KeyTable keys,
    Mutator mutator, StoredNames names)
{
    private sealed record OpenedRoot(EncryptionMark Mark, TreeRoot Root, Keyring Keyring);

    public async ValueTask<Outcome<EncryptionStatus>> DescribeAsync(Credentials cred, FileHandle file, CallToken? call)
    {
        Outcome<FileKeys> known = await keys.GetAsync(cred, file, isCurrent: true, call);
        if (known.Failed)
        {
            return known.Error;
        }
        Keyring? keyring = known.Value.Mark.IsRoot ? (await keys.ReadKeyringAsync(cred, file, call)).Value : null;
        return new EncryptionStatus(known.Value.Mark, known.Value.Keys is not null, keyring,
            options.Key?.PublicKey ?? []);
    }

    /// <summary>The name under which a directory has an entry, or would have it.</summary>
    public ValueTask<Outcome<byte[]>> FindStoredNameAsync(Credentials cred, FileHandle directory, byte[] name,
        CallToken? call) => names.UseAsync<byte[]>(cred, directory, name, adds: false, call, place => new(place.Name));

    /// <returns>EEXIST if the directory is encrypted already, or is below one that is.</returns>
    public async ValueTask<Errno> EnableAsync(Credentials cred, FileHandle directory, byte[] recoveryPublicKey,
        CallToken? call)
    {
        if (options.Key is not { } own || !PublicKeys.IsOnCurve(recoveryPublicKey))
        {
            return Errno.EINVAL;
        }
        own.BeforeUnlock?.Invoke();
        var first = DirectoryKey.Generate(1, options.Entropy);
        EncryptionMark mark = first.RootMark(recoveryPublicKey);
        Errno status =
            await SetAsync(cred, directory, mark, Keyring.Create(first, recoveryPublicKey, [own.PublicKey]), call);
        if (status == Errno.Ok)
        {
            marks.Note(mark);
        }
        return status;
    }

    /// <returns>
    /// EEXIST if the client has a grant, EMLINK if the keyring is full, EAGAIN if it has just changed.
    /// </returns>
    public async ValueTask<Errno> GrantAsync(Credentials cred, FileHandle directory, byte[] publicKey, CallToken? call)
    {
        Outcome<OpenedRoot> opened = await OpenAsync(cred, directory, call);
        return opened.Failed ? opened.Error : await GrantAsync(cred, opened.Value, publicKey, call);
    }

    /// <summary>Starts a new key, which only some of the clients get.</summary>
    /// <param name="serial">Of the keyring that the caller has chosen from; EAGAIN if it has changed since.</param>
    /// <param name="kept">Public keys that have grants, with this mount's own, and without at least one.</param>
    public async ValueTask<Errno> RevokeAsync(Credentials cred, FileHandle directory, uint serial, byte[][] kept,
        CallToken? call)
    {
        Outcome<OpenedRoot> opened = await OpenAsync(cred, directory, call);
        if (opened.Failed)
        {
            return opened.Error;
        }
        (EncryptionMark mark, TreeRoot root, Keyring keyring) = opened.Value;
        if (keyring.Layout.Serial != serial)
        {
            return Errno.EAGAIN;
        }
        if (root.Keys is not { } chain || !keyring.IsAuthentic(chain))
        {
            return Errno.ENOKEY;
        }
        if (kept.Length >= keyring.Layout.Grants || !Array.TrueForAll(kept, client => keyring.Grants(client))
            || !Array.Exists(kept, client => client.AsSpan().SequenceEqual(options.Key?.PublicKey)))
        {
            return Errno.EINVAL;
        }
        var next = DirectoryKey.Generate(chain.Count + 1, options.Entropy);
        Errno status = await SetAsync(cred, directory, mark, keyring.WithKey(chain, next, kept), call);
        // The mount must not go on with the earlier key, even for a moment.
        return status != Errno.Ok ? status : (await keys.GetAsync(cred, directory, isCurrent: true, call)).Error;
    }

    /// <summary>Gives this mount the keys, and its client a grant if it can.</summary>
    /// <returns>The status of the grant; it fails with ENOKEY if the recovery key is another directory's.</returns>
    public async ValueTask<Outcome<Errno>> UnlockAsync(Credentials cred, FileHandle directory, RecoveryKey recovery,
        CallToken? call)
    {
        options.Key?.BeforeUnlock?.Invoke();
        Outcome<OpenedRoot> opened = await OpenAsync(cred, directory, call);
        KeyChain? chain = opened.Failed ? null : opened.Value.Keyring.Open(opened.Value.Mark, recovery);
        if (chain is null)
        {
            return new(opened.Failed ? opened.Error : Errno.ENOKEY, default);
        }
        Errno status = await keys.UnlockDurablyAsync(cred, opened.Value.Root, chain, call);
        if (status != Errno.Ok)
        {
            return new(status, default);
        }
        return new(Errno.Ok, await GrantAsync(cred, opened.Value, options.Key?.PublicKey ?? [], call));
    }

    private async ValueTask<Errno> GrantAsync(Credentials cred, OpenedRoot opened, byte[] publicKey, CallToken? call)
    {
        (EncryptionMark mark, TreeRoot root, Keyring keyring) = opened;
        if (root.Keys is not { } chain || !keyring.IsAuthentic(chain))
        {
            return Errno.ENOKEY;
        }
        if (!PublicKeys.IsOnCurve(publicKey))
        {
            return Errno.EINVAL;
        }
        if (keyring.Grants(publicKey))
        {
            return Errno.EEXIST;
        }
        if (keyring.IsFull)
        {
            return Errno.EMLINK;
        }
        // The replicas see even a grant that they refuse. They refuse the present keyring with EAGAIN only if the
        // caller may change it.
        Errno permission = await SetAsync(cred, root.Handle, mark, keyring, call);
        return permission is not (Errno.Ok or Errno.EAGAIN) ? permission
            : await SetAsync(cred, root.Handle, mark, keyring.WithGrant(chain, publicKey), call);
    }

    private async ValueTask<Outcome<OpenedRoot>> OpenAsync(Credentials cred, FileHandle directory, CallToken? call)
    {
        Outcome<FileKeys> known = await keys.GetAsync(cred, directory, isCurrent: true, call);
        if (known.Failed || !known.Value.Mark.IsRoot)
        {
            return known.Failed ? known.Error : Errno.ENODATA;
        }
        Outcome<Keyring> keyring = await keys.ReadKeyringAsync(cred, directory, call);
        return keyring.Failed ? keyring.Error
            : new OpenedRoot(known.Value.Mark, known.Value.Tree!.NoteRoot(directory), keyring.Value);
    }

    /// <summary>The mount then reads the keyring like any other.</summary>
    private ValueTask<Errno> SetAsync(in Credentials cred, FileHandle directory, in EncryptionMark mark,
        Keyring keyring, CallToken? call)
    {
        byte[] arguments = [.. mark.ToArchive(), .. keyring.Bytes];
        return options.IsReadOnly ? new(Errno.EROFS) : mutator.MutateAsync(
            new OpaqueMutation(FileOp.SetKeyring, cred, directory, arguments) { Delivery = Delivery.Durable }, call);
    }
}
