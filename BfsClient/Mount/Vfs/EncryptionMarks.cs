using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Tells whether a file is encrypted, and converts attributes for front ends. Until the mount has seen an encrypted
/// file, it assumes that uncached files are plain. Even expired attributes suffice, because the replicas refuse an
/// operation that relies on an outdated mark.
/// </summary>
internal sealed class EncryptionMarks(ClientCache cache, InodeReader reader)
{
    private bool _hasMetAny;

    public bool IsKnownPlain(FileHandle file) => FindCached(file) is { Exists: false };

    /// <param name="isCurrent">Uses the cache only if it is leased.</param>
    public ValueTask<Outcome<EncryptionMark>> GetAsync(in Credentials cred, FileHandle file, bool isCurrent,
        CallToken? call) => !isCurrent && FindCached(file) is { } cached ? new(cached) : FetchAsync(cred, file, call);

    public void Note(in EncryptionMark mark) => _hasMetAny |= mark.Exists;

    /// <summary>
    /// Converts stored attributes to those of the plaintext. All attributes for front ends must pass through here.
    /// </summary>
    public FileAttributes Present(in FileAttributes stored)
    {
        _hasMetAny |= stored.IsEncrypted;
        return stored.AsPlaintext();
    }

    public Outcome<FileAttributes> Present(in Outcome<FileAttributes> stored) =>
        stored.Failed || !stored.Value.IsEncrypted ? stored : Present(stored.Value);

    public ValueTask<Outcome<FileAttributes>> PresentAsync(ValueTask<Outcome<FileAttributes>> pending) =>
        pending.IsCompletedSuccessfully ? new(Present(pending.Result)) : AwaitAsync(pending);

    private EncryptionMark? FindCached(FileHandle file)
    {
        if (cache.Inodes.Find(file) is { } inode && inode.Last.Handle == file)
        {
            return inode.Last.Encryption;
        }
        return _hasMetAny ? null : default(EncryptionMark);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<FileAttributes>> AwaitAsync(ValueTask<Outcome<FileAttributes>> pending) =>
        Present(await pending);

    private async ValueTask<Outcome<EncryptionMark>> FetchAsync(Credentials cred, FileHandle file, CallToken? call)
    {
        // So that the reply is kept even without a lease.
        cache.Inodes.GetOrAdd(file);
        Outcome<FileAttributes> found = await reader.OpenAsync(cred, file, withContent: false, call);
        Note(found.Value.Encryption);
        return found.Failed ? found.Error : found.Value.Encryption;
    }
}
