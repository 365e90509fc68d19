using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>A live keyring, and the public keys of the cluster's clients that it names.</summary>
/// <param name="Stamp">Of the request.</param>
/// <param name="InheritedKeys">How many of its keys an earlier cluster had, whose last grants may be unknown.</param>
internal sealed record Grants(Keyring Keyring, byte[][] Clients, CacheStamp Stamp, int InheritedKeys)
{
    /// <summary>A client that is not in the cluster may know the newest key.</summary>
    public bool IsStale => Clients.Length < Keyring.Layout.Grants || InheritedKeys >= Keyring.Layout.Keys;
}

/// <summary>
/// Decides under which key new data is encrypted (docs/internals/encryption.md, "New keys"). Before a write it confirms
/// that its key is the keyring's newest and that no former client has it, and otherwise starts a new one.
/// </summary>
/// <param name="self">Used if the writer may not change the keyring.</param>
internal sealed class WriteKeys(MountStackOptions options, RpcClient rpc, Validity validity, KeyTable keys,
    PinnedRoots pins, Mutator mutator, Credentials self, Action<string> warn)
{
    /// <summary>Each further attempt follows a change of the keyring.</summary>
    private const int MaxAttempts = 8;

    private const int MaxGrantsBytes = 2 * FileLimits.MaxExtendedBytes;

    /// <summary>Whether <see cref="PrepareAsync"/> would succeed at once.</summary>
    public bool IsReady(EncryptedTree tree)
    {
        foreach (TreeRoot root in tree.LiveRoots)
        {
            if (!pins.Trusts(root.Handle) || !IsConfirmed(root))
            {
                return false;
            }
        }
        return keys.IsCurrent(tree) && tree.WriteKey is not null;
    }

    /// <summary>After a success, the tree's <see cref="EncryptedTree.WriteKey"/> may be used.</summary>
    /// <param name="tree">Null if the mount has not seen the root of the file's encrypted directory.</param>
    public ValueTask<Errno> PrepareAsync(in Credentials cred, EncryptedTree? tree, FileHandle file, CallToken? call)
    {
        if (tree is null || file.IsOfSnapshot())
        {
            return new(file.IsOfSnapshot() ? Errno.EROFS : Errno.ENOKEY);
        }
        return IsReady(tree) ? new(Errno.Ok) : RefreshAsync(cred, tree, file, call);
    }

    /// <summary>
    /// Reads a keyring and its clients. Needs no flush, because changes of keyrings are never queued.
    /// </summary>
    public async ValueTask<Outcome<Grants>> ReadGrantsAsync(Credentials cred, FileHandle root, CallToken? call)
    {
        byte[] operation = [.. cred.Encode(FileOp.GetGrants), .. BitConverter.GetBytes(root.Packed)];
        byte[] body = new byte[MaxGrantsBytes];
        CacheStamp stamp = validity.Stamp(mutation: 0);
        InvokeResult result = await rpc.InvokeAsync(operation, readOnly: true, body, call);
        if (result.Status != Errno.Ok)
        {
            return result.Status;
        }
        WireReader reader = new(body.AsSpan(0, result.BodyBytes));
        if (Keyring.Parse(reader.Name()) is not { } keyring)
        {
            return Errno.EIO;
        }
        int inheritedKeys = reader.U8();
        // Keep only clients that the keyring names, so that the replicas can omit a client but not add one.
        byte[][] clients = [.. reader.ToEnd().ToArray().Chunk(KeyringLayout.PointBytes)
            .DistinctBy(Convert.ToHexString).Where(client => keyring.Grants(client))];
        return new Grants(keyring, clients, stamp.ForReply(result.IsLeased), inheritedKeys);
    }

    /// <summary>Adds a key to a keyring, and makes the mount use it.</summary>
    /// <param name="present">Must be authentic under the root's keys.</param>
    /// <param name="kept">The public keys that get the new key.</param>
    /// <param name="recoveryPublicKey">Replaces the recovery key, unless it is null.</param>
    /// <returns>EAGAIN if the keyring has changed meanwhile.</returns>
    public async ValueTask<Errno> StartKeyAsync(Credentials cred, EncryptedTree tree, TreeRoot root, Keyring present,
        byte[][] kept, byte[]? recoveryPublicKey, CallToken? call)
    {
        KeyChain chain = root.Keys!;
        var next = DirectoryKey.Generate(chain.Count + 1, options.Entropy);
        Keyring keyring = present.WithKey(chain, next, kept, recoveryPublicKey);
        Errno status = await SetKeyringAsync(cred, root.Handle, tree.Mark, keyring, chain.Newest, call);
        // Confirm the key again: our own change does not break our lease, and may have executed despite a timeout.
        root.Confirmed = CacheStamp.OnlyLeased(CacheStamp.NoLease, mutation: 0);
        return status != Errno.Ok ? status : await keys.ReloadAsync(cred, tree, root, call);
    }

    /// <param name="signer">The newest key of the present keyring; for a new root, its first key.</param>
    public async ValueTask<Errno> SetKeyringAsync(Credentials cred, FileHandle root, EncryptionMark mark,
        Keyring keyring, DirectoryKey signer, CallToken? call)
    {
        if (options.IsReadOnly)
        {
            return Errno.EROFS;
        }
        byte[] arguments = keyring.ToArguments(root, mark, signer);
        return await mutator.MutateAsync(
            new OpaqueMutation(FileOp.SetKeyring, cred, root, arguments) { Delivery = Delivery.Durable }, call);
    }

    /// <summary>
    /// Whether the root's key is confirmed, under the lease or within the TTL. A revocation ends all leases, and its
    /// command waits out the TTL.
    /// </summary>
    private bool IsConfirmed(TreeRoot root)
    {
        if (validity.Holds(root.Handle, root.Confirmed.Lease))
        {
            root.Confirmed = root.Confirmed with { Micros = validity.NowMicros };
        }
        return root.IsRemoved || validity.NowMicros - root.Confirmed.Micros < KeyTable.TtlMicros;
    }

    private async ValueTask<Errno> RefreshAsync(Credentials cred, EncryptedTree tree, FileHandle file, CallToken? call)
    {
        Errno status = Errno.EAGAIN;
        for (int attempt = 0; attempt < MaxAttempts && status == Errno.EAGAIN; attempt++)
        {
            status = await keys.RefreshAsync(cred, tree, file, wantedKey: 0, call);
            foreach (TreeRoot root in tree.LiveRoots.ToArray())
            {
                if (status == Errno.Ok)
                {
                    status = await ConfirmOnceAsync(cred, tree, root, call);
                }
            }
        }
        if (status == Errno.EAGAIN)
        {
            return Errno.EIO;
        }
        return status == Errno.Ok && tree.WriteKey is null ? Errno.ENOKEY : status;
    }

    /// <summary>Confirms the key. Concurrent writers share one check, so that they start at most one new key.</summary>
    private async ValueTask<Errno> ConfirmOnceAsync(Credentials cred, EncryptedTree tree, TreeRoot root,
        CallToken? call)
    {
        Errno status = tree.WriteKey is null ? Errno.ENOKEY : await pins.CheckAsync(cred, root.Handle);
        while (root.Confirming is { } running)
        {
            await running.WaitAsync();
        }
        if (status != Errno.Ok || IsConfirmed(root))
        {
            return status;
        }
        Latch confirming = root.Confirming = new Latch();
        try
        {
            return await ConfirmAsync(cred, tree, root, call);
        }
        finally
        {
            root.Confirming = null;
            confirming.Set();
        }
    }

    /// <returns>EAGAIN if the keyring has changed, and must be confirmed again.</returns>
    private async ValueTask<Errno> ConfirmAsync(Credentials cred, EncryptedTree tree, TreeRoot root, CallToken? call)
    {
        Outcome<Grants> read = await ReadGrantsAsync(cred, root.Handle, call);
        if (read.Error == Errno.ESTALE)
        {
            tree.NoteRemoved(root);
            return Errno.Ok;
        }
        if (read.Failed)
        {
            return read.Error == Errno.ENODATA ? Errno.ENOKEY : read.Error;
        }
        Grants grants = read.Value;
        if (root.Keys is not { } chain || !grants.Keyring.IsAuthentic(chain))
        {
            return Retry(await keys.ReloadAsync(cred, tree, root, call));
        }
        if (!grants.IsStale)
        {
            root.Confirmed = grants.Stamp;
            return Errno.Ok;
        }
        return Retry(await DropFormerClientsAsync(cred, tree, root, grants, call));

        static Errno Retry(Errno status) => status == Errno.Ok ? Errno.EAGAIN : status;
    }

    private async ValueTask<Errno> DropFormerClientsAsync(Credentials cred, EncryptedTree tree, TreeRoot root,
        Grants grants, CallToken? call)
    {
        Errno status = Errno.EPERM;
        // Only a mount with a grant may start a key. One unlocked by the recovery key would know the new key without
        // appearing in the keyring.
        if (options.Key is { } own && grants.Keyring.Grants(own.PublicKey))
        {
            status = await StartKeyAsync(cred, tree, root, grants.Keyring, grants.Clients, null, call);
            if (status == Errno.EPERM && self.Uid != cred.Uid)
            {
                status = await StartKeyAsync(self, tree, root, grants.Keyring, grants.Clients, null, call);
            }
        }
        if (status is Errno.Ok or Errno.EAGAIN or Errno.EINTR)
        {
            return status;
        }
        if (root.ReportedSerial != grants.Keyring.Layout.Serial)
        {
            root.ReportedSerial = grants.Keyring.Layout.Serial;
            warn($"a former client may have the key of the encrypted directory with inode number {root.Handle.Inode}, "
                + $"and this mount cannot start a new one ({status}). Writes there fail until its owner runs \"bfs "
                + "encryption rotate\"");
        }
        return status == Errno.EPERM ? Errno.ENOKEY : status;
    }
}
