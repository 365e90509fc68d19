using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>What a call has found out about the keys of a file or directory.</summary>
/// <param name="Tree">Null for a plain file, and if the mount has not seen the root of the file's encrypted
/// directory.</param>
/// <param name="Keys">Null unless the mount may use the file.</param>
internal readonly record struct FileKeys(EncryptionMark Mark, EncryptedTree? Tree = null, KeyChain? Keys = null);

/// <summary>
/// The keys of the encrypted directories that this mount has entered. It reads their keyrings, and follows grants and
/// revocations (docs/internals/encryption.md, "New keys").
/// </summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class KeyTable(ClientKey? own, OrderedRpc rpc, ClientCache cache, Syncer syncer, InodeReader reader,
    EncryptionMarks marks, PinnedRoots pins, BackgroundWork work, Func<long> nowMicros, Action<string> warn)
{
    /// <summary>The time to live of a root's cached number of keys, without a lease.</summary>
    public const long TtlMicros = 1_000_000;

    private readonly Dictionary<uint, EncryptedTree> _trees = [];

    /// <inheritdoc cref="EncryptionMarks.GetAsync" path="/param"/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<FileKeys>> GetAsync(Credentials cred, FileHandle file, bool isCurrent,
        CallToken? call)
    {
        Outcome<EncryptionMark> mark = await marks.GetAsync(cred, file, isCurrent, call);
        return mark.Failed ? mark.Error : await GetAsync(cred, file, mark.Value, call);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<FileKeys>> GetAsync(Credentials cred, FileHandle file, EncryptionMark mark,
        CallToken? call)
    {
        marks.Note(mark);
        if (mark.IsRoot && NoteRoot(file, mark) is null)
        {
            return Errno.EIO;
        }
        if (!mark.Exists || !_trees.TryGetValue(mark.Keyring, out EncryptedTree? tree))
        {
            return new FileKeys(mark);
        }
        Errno status = await RefreshAsync(cred, tree, file, mark.Key, call);
        return status != Errno.Ok ? status : new FileKeys(mark, tree, tree.KeysFor(file));
    }

    /// <summary>
    /// Takes a file from a lookup or a listing. If it is a locked root that has changed, checks for a new grant, so
    /// that the root is pinned before any program enters it.
    /// </summary>
    public void Notice(in Credentials cred, in FileAttributes stored)
    {
        if (own is not null && stored.Encryption.IsRoot && !stored.Handle.IsOfSnapshot()
            && NoteRoot(stored.Handle, stored.Encryption) is { IsUnlocked: false } root
            && root.NoticedCtimeNanos != stored.CtimeNanos)
        {
            root.NoticedCtimeNanos = stored.CtimeNanos;
            work.Start(VisitAsync(cred, stored.Handle, stored.Encryption));
        }
    }

    /// <summary>
    /// Loads a root's keys in the background. Ignores errors, which recur when a program enters the root.
    /// </summary>
    private async ValueTask VisitAsync(Credentials cred, FileHandle root, EncryptionMark mark) =>
        _ = await GetAsync(cred, root, mark, call: null);

    /// <returns>Null if another encrypted directory has the same keyring identifier, whose keys must not be used for
    /// this one.</returns>
    private TreeRoot? NoteRoot(FileHandle root, in EncryptionMark mark)
    {
        if (!_trees.TryGetValue(mark.Keyring, out EncryptedTree? tree))
        {
            _trees[mark.Keyring] = tree = new EncryptedTree(mark);
        }
        return tree.Mark.IsAlike(mark) ? tree.NoteRoot(root) : null;
    }

    /// <summary>Whether <see cref="RefreshAsync"/> would send nothing for a live file.</summary>
    public bool IsCurrent(EncryptedTree tree)
    {
        foreach (TreeRoot root in tree.LiveRoots)
        {
            if (!IsCurrent(root, wantedKey: 0))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>Reads the keyrings that may have changed.</summary>
    /// <param name="wantedKey">The number of a key that the file's mark or one of its blocks refers to.</param>
    public async ValueTask<Errno> RefreshAsync(Credentials cred, EncryptedTree tree, FileHandle file, int wantedKey,
        CallToken? call)
    {
        if (file.IsOfSnapshot() && tree.SnapshotRootOf(file) is { } own)
        {
            Errno status = own.KeyCount > 0 ? Errno.Ok : await LoadAsync(cred, tree, own, call);
            if (status != Errno.Ok || own.IsUnlocked)
            {
                return status;
            }
        }
        // Backwards, because a removed root leaves the list.
        for (int i = tree.LiveRoots.Count - 1; i >= 0; i = Math.Min(i, tree.LiveRoots.Count) - 1)
        {
            // While two live roots have different keys, writes are refused. So check each time whether one was removed.
            bool isBlocked = tree.LiveRoots.Count > 1 && tree.WriteKey is null;
            if ((isBlocked || !IsCurrent(tree.LiveRoots[i], wantedKey))
                && await LoadAsync(cred, tree, tree.LiveRoots[i], call) is not Errno.Ok and var failure)
            {
                return failure;
            }
        }
        return Errno.Ok;
    }

    /// <returns>EIO if it is malformed.</returns>
    public async ValueTask<Outcome<Keyring>> ReadKeyringAsync(Credentials cred, FileHandle root, CallToken? call)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetExtended, cred, root);
        writer.Name(KeyringLayout.AttributeName);
        byte[] body = new byte[FileLimits.MaxExtendedBytes];
        InvokeResult result = await rpc.ReadAsync(buffer.Written(writer), body, call);
        if (result.Status != Errno.Ok)
        {
            return result.Status;
        }
        return Keyring.Parse(body.AsSpan(0, result.BodyBytes)) is { } keyring ? keyring : Errno.EIO;
    }

    /// <summary>
    /// Whether the loaded keyring is still that of a root with these attributes. A locked root is reloaded after every
    /// change, which may have added a grant.
    /// </summary>
    private static bool Describes(TreeRoot root, in FileAttributes attributes) =>
        attributes.Encryption.Key == root.KeyCount && (root.IsUnlocked || attributes.CtimeNanos == root.CtimeNanos);

    private bool IsCurrent(TreeRoot root, int wantedKey)
    {
        if (root.IsRemoved)
        {
            return true;
        }
        if (!cache.Inodes.TryGetLeased(root.Handle, out FileAttributes leased))
        {
            return root.IsUnlocked && wantedKey <= root.KeyCount && nowMicros() - root.CheckedMicros < TtlMicros;
        }
        if (!Describes(root, leased) || leased.Nlink == 0)
        {
            return false;
        }
        root.CheckedMicros = nowMicros();
        return true;
    }

    /// <summary>Reads the keyring again even if its number of keys has not changed.</summary>
    public ValueTask<Errno> ReloadAsync(in Credentials cred, EncryptedTree tree, TreeRoot root, CallToken? call) =>
        LoadAsync(cred, tree, root, call, hasChanged: true);

    private async ValueTask<Errno> LoadAsync(Credentials cred, EncryptedTree tree, TreeRoot root, CallToken? call,
        bool hasChanged = false)
    {
        long begunMicros = nowMicros();
        Outcome<FileAttributes> found = await reader.OpenAsync(cred, root.Handle, withContent: false, call);
        if (found.Error == Errno.ESTALE || (!found.Failed && found.Value.Nlink == 0))
        {
            tree.NoteRemoved(root);
            return Errno.Ok;
        }
        if (found.Failed)
        {
            return found.Error;
        }
        if (!hasChanged && Describes(root, found.Value))
        {
            root.CheckedMicros = begunMicros;
            return Errno.Ok;
        }
        Outcome<Keyring> keyring = await ReadKeyringAsync(cred, root.Handle, call);
        // A restore creates the root before it gives it the keyring.
        if (keyring.Failed && keyring.Error != Errno.ENODATA)
        {
            return keyring.Error;
        }
        if (own is not null && !keyring.Failed && keyring.Value.Grants(own.PublicKey))
        {
            if (own.Unlock(keyring.Value, tree.Mark) is { } keys)
            {
                Errno status = await UnlockDurablyAsync(cred, tree, root, keys, call);
                return status == Errno.EAGAIN ? await LoadAsync(cred, tree, root, call, hasChanged) : status;
            }
            warn($"the keyring of the directory with inode number {root.Handle.LiveInode()} is not authentic");
        }
        (root.KeyCount, root.CtimeNanos) = (found.Value.Encryption.Key, found.Value.CtimeNanos);
        if (!keyring.Failed && root.IsUnlocked && !keyring.Value.IsAuthentic(root.Keys!))
        {
            root.Keys = null;
        }
        return Errno.Ok;
    }

    /// <summary>
    /// Makes the keyring durable, and then unlocks the root. If a power failure undid a new key, nothing written under
    /// it could ever be read.
    /// </summary>
    /// <returns>EAGAIN if the keyring has other keys by now.</returns>
    public async ValueTask<Errno> UnlockDurablyAsync(Credentials cred, EncryptedTree tree, TreeRoot root, KeyChain keys,
        CallToken? call)
    {
        if (!root.Handle.IsOfSnapshot())
        {
            Errno status = await syncer.SyncAsync(cred, root.Handle);
            Outcome<Keyring> durable = status != Errno.Ok ? status : await ReadKeyringAsync(cred, root.Handle, call);
            if (durable.Failed)
            {
                return durable.Error;
            }
            if (!durable.Value.IsAuthentic(keys))
            {
                return Errno.EAGAIN;
            }
            status = await pins.NoteUnlockedAsync(cred, root.Handle, tree.Mark, durable.Value);
            if (status != Errno.Ok)
            {
                return status;
            }
        }
        (root.Keys, root.KeyCount, root.CheckedMicros) = (keys, keys.Count, nowMicros());
        return Errno.Ok;
    }
}
