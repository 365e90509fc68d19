using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>The name under which a directory has an entry, or is to get one.</summary>
/// <param name="Keys">Of the directory.</param>
internal readonly record struct StoredPlace(FileHandle Directory, byte[] Name, FileKeys Keys)
{
    /// <summary>The mark that a new entry belongs to; the default in a plain directory.</summary>
    public EncryptionMark Mark => Keys.Mark;
}

/// <summary>
/// Translates the names that programs use into stored names (docs/internals/encryption.md, "New keys"). Without the key
/// a directory shows its stored names, which can be looked up and removed.
/// </summary>
internal sealed class StoredNames(KeyTable keys, WriteKeys writeKeys, PinnedRoots pins, Mutator mutator,
    DirectoryReader directories)
{
    /// <summary>Each further attempt follows a change of the directory's key, or a rewrite of the name.</summary>
    private const int MaxAttempts = 4;

    /// <summary>Whether this name is sent unencrypted in any directory.</summary>
    public static bool IsLiteral(FileHandle directory, ReadOnlySpan<byte> name) =>
        LeadsOut(directory, name) || StoredName.IsOfRestore(name);

    /// <summary>
    /// Whether the name is ".", ".." or the root's ".snapshots". These are not entries, and may lead to a plain
    /// directory.
    /// </summary>
    public static bool LeadsOut(FileHandle directory, ReadOnlySpan<byte> name) =>
        name.SequenceEqual("."u8) || name.SequenceEqual(".."u8)
        || (directory == FileHandle.Root && name.SequenceEqual(".snapshots"u8));

    /// <summary>
    /// Runs an operation on a name's stored form, and repeats it if that form turns out to be outdated.
    /// </summary>
    /// <param name="adds">The operation may create the name.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<T>> UseAsync<T>(Credentials cred, FileHandle directory, byte[] name, bool adds,
        CallToken? call, Func<StoredPlace, ValueTask<Outcome<T>>> operation)
    {
        Outcome<FileKeys> known = await keys.GetAsync(cred, directory, isCurrent: false, call);
        Errno status = known.Failed || LeadsOut(directory, name) ? known.Error : await pins.CheckAsync(cred, directory);
        Outcome<StoredPlace> place = status != Errno.Ok ? status
            : await FindAsync(cred, directory, known.Value, name, adds, call);
        for (int attempt = 1; !place.Failed; attempt++)
        {
            Outcome<T> result = await operation(place.Value);
            bool mayBeOutdated = result.Error == Errno.ENOKEY
                || (result.Error == Errno.ENOENT && place.Value.Mark.Exists);
            if (!mayBeOutdated || attempt == MaxAttempts)
            {
                return result;
            }
            Outcome<FileKeys> current = await keys.GetAsync(cred, directory, isCurrent: true, call);
            if (current.Failed)
            {
                return current.Error == Errno.ESTALE ? result : current.Error;
            }
            if (current.Value == place.Value.Keys && StoredName.KeyOf(place.Value.Name) == current.Value.Mark.Key)
            {
                return result;
            }
            place = await FindAsync(cred, directory, current.Value, name, adds, call);
        }
        return place.Error;
    }

    /// <summary>Raises a directory's key to the newest, so that names can be added under that.</summary>
    public async ValueTask<Outcome<FileKeys>> RekeyAsync(Credentials cred, FileHandle directory, FileKeys known,
        CallToken? call)
    {
        Errno status = await writeKeys.PrepareAsync(cred, known.Tree, directory, call);
        if (status != Errno.Ok || known.Tree?.WriteKey is not { } key || key.Number < known.Mark.Key)
        {
            return status != Errno.Ok ? status : Errno.ENOKEY;
        }
        if (key.Number == known.Mark.Key)
        {
            return known;
        }
        OpaqueMutation rekey = new(FileOp.Rekey, cred, directory, [(byte)key.Number, 0, .. new byte[sizeof(long)]]);
        status = await mutator.MutateAsync(rekey, call);
        return status != Errno.Ok ? status : await keys.GetAsync(cred, directory, rekey.Result.First.Encryption, call);
    }

    /// <summary>
    /// Declares that a directory has nothing under earlier keys, so that mounts stop sending names under those.
    /// </summary>
    /// <param name="listedNanos">The directory's change time before the listing that showed this. The call gives EBUSY
    /// if it has changed.</param>
    public ValueTask<Errno> DropEarlierKeysAsync(Credentials cred, FileHandle directory, byte key, long listedNanos,
        CallToken? call) => mutator.MutateAsync(
            new OpaqueMutation(FileOp.Rekey, cred, directory, [key, key, .. BitConverter.GetBytes(listedNanos)]), call);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<StoredPlace>> FindAsync(Credentials cred, FileHandle directory, FileKeys known,
        byte[] name, bool adds, CallToken? call)
    {
        if (known is { Mark.Exists: true, Keys: null } && !IsLiteral(directory, name))
        {
            // Any other name is plaintext, which the replicas must not see.
            return !adds && StoredName.KeyOf(name) != 0 ? new StoredPlace(directory, name, known) : Errno.ENOKEY;
        }
        if (name.Length > FileLimits.MaxNameBytes)
        {
            return Errno.ENAMETOOLONG;
        }
        if (!known.Mark.Exists || name.Length == 0 || IsLiteral(directory, name))
        {
            return new StoredPlace(directory, name, known);
        }
        Outcome<FileKeys> raised = adds ? await RekeyAsync(cred, directory, known, call) : known;
        if (raised.Failed || raised.Value.Keys is not { } chain || chain.Count < known.Mark.FirstKey)
        {
            return raised.Failed ? raised.Error : Errno.ENOKEY;
        }
        EncryptionMark mark = raised.Value.Mark;
        int last = Math.Min(mark.Key, chain.Count);
        for (int key = mark.FirstKey; key < last; key++)
        {
            byte[] earlier = chain[key].EncryptName(mark.Salt, name);
            Errno status = (await directories.LookUpAsync(cred, directory, earlier, call)).Error;
            if (status != Errno.ENOENT)
            {
                return status == Errno.Ok ? new StoredPlace(directory, earlier, raised.Value) : status;
            }
        }
        return new StoredPlace(directory, chain[last].EncryptName(mark.Salt, name), raised.Value);
    }
}
