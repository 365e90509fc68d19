using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Crypto;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>What "bfs encryption" learns of a file or directory. Nothing in it is secret.</summary>
/// <param name="Keyring">Of a root; null if it is malformed.</param>
/// <param name="OwnKey">The public key of the mount's client; empty if it has none.</param>
/// <param name="IsImpostor">It has taken the place of a directory that this machine has pinned.</param>
internal sealed record EncryptionStatus(EncryptionMark Mark, bool IsUnlocked, Keyring? Keyring, byte[] OwnKey,
    bool IsImpostor);

/// <summary>
/// Changes the keyrings of encrypted directories, for "bfs encryption". Directory keys never leave the mount. Each call
/// gives ENODATA for a directory that is not a root, and ENOKEY if the mount lacks its keys.
/// </summary>
internal sealed class KeyringOperations(MountStackOptions options, RpcClient rpc, KeyTable keys, WriteKeys writeKeys,
    PinnedRoots pins, StoredNames names)
{
    private sealed record OpenedRoot(EncryptedTree Tree, TreeRoot Root, Keyring Keyring);

    public async ValueTask<Outcome<EncryptionStatus>> DescribeAsync(Credentials cred, FileHandle file, CallToken? call)
    {
        Outcome<FileKeys> known = await keys.GetAsync(cred, file, isCurrent: true, call);
        if (known.Failed)
        {
            return known.Error;
        }
        Keyring? keyring = known.Value.Mark.IsRoot ? (await keys.ReadKeyringAsync(cred, file, call)).Value : null;
        return new EncryptionStatus(known.Value.Mark, known.Value.Keys is not null, keyring,
            options.Key?.PublicKey ?? [], await pins.CheckAsync(cred, file) == Errno.ENOKEY);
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
        var keyring = Keyring.Create(first, recoveryPublicKey, [own.PublicKey]);
        Errno status = await writeKeys.SetKeyringAsync(cred, directory, mark, keyring, first, call);
        if (status != Errno.Ok)
        {
            return status;
        }
        await pins.ReplaceAsync(cred, directory);
        // This unlocks the directory, and pins it.
        return (await keys.GetAsync(cred, directory, mark, call)).Error;
    }

    /// <returns>
    /// EEXIST if the client has a grant, EMLINK if the keyring is full, EAGAIN if it has just changed.
    /// </returns>
    public async ValueTask<Errno> GrantAsync(Credentials cred, FileHandle directory, byte[] publicKey, CallToken? call)
    {
        Outcome<OpenedRoot> opened = await OpenAsync(cred, directory, call);
        return opened.Failed ? opened.Error : await GrantAsync(cred, opened.Value, publicKey, call);
    }

    /// <summary>Starts a new key, which former clients do not get.</summary>
    /// <param name="serial">The serial number of the keyring that the caller has seen; EAGAIN if it has changed
    /// since.</param>
    /// <param name="revoked">The fingerprints of further clients that do not get it.</param>
    /// <param name="recoveryPublicKey">Replaces the recovery key, unless it is null.</param>
    /// <returns>EACCES unless this mount's client keeps a grant, and EMLINK if the keyring is full.</returns>
    public async ValueTask<Errno> RotateAsync(Credentials cred, FileHandle directory, uint serial, byte[][] revoked,
        byte[]? recoveryPublicKey, CallToken? call)
    {
        Outcome<OpenedRoot> opened = await OpenAsync(cred, directory, call);
        Outcome<Grants> grants = opened.Failed ? opened.Error : await writeKeys.ReadGrantsAsync(cred, directory, call);
        if (grants.Failed)
        {
            return grants.Error;
        }
        Keyring keyring = grants.Value.Keyring;
        byte[][] kept = Array.FindAll(grants.Value.Clients,
            client => !Array.Exists(revoked, fingerprint => fingerprint.SequenceEqual(Keyring.FingerprintOf(client))));
        if (keyring.Layout.Serial != serial)
        {
            return Errno.EAGAIN;
        }
        if (opened.Value.Root.Keys is not { } chain || !keyring.IsAuthentic(chain))
        {
            return Errno.ENOKEY;
        }
        if (recoveryPublicKey is not null && !PublicKeys.IsOnCurve(recoveryPublicKey))
        {
            return Errno.EINVAL;
        }
        if (!Array.Exists(kept, client => client.AsSpan().SequenceEqual(options.Key?.PublicKey)))
        {
            return Errno.EACCES;
        }
        return chain.Count + 1 + kept.Length > KeyringLayout.MaxEntries ? Errno.EMLINK
            : await writeKeys.StartKeyAsync(cred, opened.Value.Tree, opened.Value.Root, keyring, kept,
                recoveryPublicKey, call);
    }

    /// <summary>
    /// Unlocks, and so pins, every directory for which this mount's client has a grant. Skips those that fail.
    /// </summary>
    /// <param name="renews">Also starts a new key wherever a former client has the present one.</param>
    public async ValueTask<Errno> VisitGrantedAsync(Credentials cred, bool renews, CallToken? call)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        byte[] request = [.. cred.Encode(FileOp.FindGrants), .. Keyring.FingerprintOf(options.Key?.PublicKey)];
        GrantedRoots? page = null;
        while (page is not { Next: 0 })
        {
            byte[] operation = [.. request, .. BitConverter.GetBytes((ushort)(page?.Next ?? 0))];
            InvokeResult result = await rpc.InvokeAsync(operation, readOnly: true, body, call);
            if (result.Status != Errno.Ok)
            {
                return result.Status;
            }
            page = GrantedRoots.Read(new WireReader(body.AsSpan(0, result.BodyBytes)));
            foreach (FileHandle root in page.Roots.Select(root => root.Handle)
                .Where(root => root != default && (renews || !pins.HasPinned(root))))
            {
                Outcome<FileKeys> known = await keys.GetAsync(cred, root, isCurrent: true, call);
                if (renews && !known.Failed)
                {
                    _ = await writeKeys.PrepareAsync(cred, known.Value.Tree, root, call);
                }
            }
        }
        return Errno.Ok;
    }

    /// <summary>Gives this mount the keys, and its client a grant if it can.</summary>
    /// <returns>The status of the grant. The call itself fails with ENOKEY if the recovery key is another
    /// directory's.</returns>
    public async ValueTask<Outcome<Errno>> UnlockAsync(Credentials cred, FileHandle directory, RecoveryKey recovery,
        CallToken? call)
    {
        options.Key?.BeforeUnlock?.Invoke();
        Outcome<OpenedRoot> opened = await OpenAsync(cred, directory, call);
        KeyChain? chain = opened.Failed ? null : opened.Value.Keyring.Open(opened.Value.Tree.Mark, recovery);
        if (chain is null)
        {
            return new(opened.Failed ? opened.Error : Errno.ENOKEY, default);
        }
        Errno status = await keys.UnlockDurablyAsync(cred, opened.Value.Tree, opened.Value.Root, chain, call);
        if (status != Errno.Ok)
        {
            return new(status, default);
        }
        return new(Errno.Ok, await GrantAsync(cred, opened.Value, options.Key?.PublicKey ?? [], call));
    }

    private async ValueTask<Errno> GrantAsync(Credentials cred, OpenedRoot opened, byte[] publicKey, CallToken? call)
    {
        (EncryptedTree tree, TreeRoot root, Keyring keyring) = opened;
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
        // The replicas would see the grant even if they refused it. So first test the permission by sending the
        // unchanged keyring, which gives EAGAIN only if the caller may change it.
        Errno permission = await SetAsync(keyring);
        return permission is not (Errno.Ok or Errno.EAGAIN) ? permission
            : await SetAsync(keyring.WithGrant(chain, publicKey));

        ValueTask<Errno> SetAsync(Keyring next) =>
            writeKeys.SetKeyringAsync(cred, root.Handle, tree.Mark, next, chain.Newest, call);
    }

    private async ValueTask<Outcome<OpenedRoot>> OpenAsync(Credentials cred, FileHandle directory, CallToken? call)
    {
        Outcome<FileKeys> known = await keys.GetAsync(cred, directory, isCurrent: true, call);
        if (known.Failed || !known.Value.Mark.IsRoot)
        {
            return known.Failed ? known.Error : Errno.ENODATA;
        }
        Outcome<Keyring> keyring = await pins.CheckAsync(cred, directory) is not Errno.Ok and var refusal ? refusal
            : await keys.ReadKeyringAsync(cred, directory, call);
        return keyring.Failed ? keyring.Error
            : new OpenedRoot(known.Value.Tree!, known.Value.Tree!.NoteRoot(directory), keyring.Value);
    }
}
