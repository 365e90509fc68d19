using System.Text;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Re-encrypts data that is under earlier keys with the newest, for "bfs rewrite", while the files are in use.
/// Modification times do not change. Each step returns how many bytes, names and attributes it has re-encrypted.
/// </summary>
internal sealed class KeyRewriter(MountStackOptions options, KeyTable keys, WriteKeys writeKeys, LockLeases leases,
    WriteBuffer writes, InodeReader inodes, DirectoryReader directories, ChunkedFileReader reader, BlockReader blocks,
    StoredNames stored, EncryptedNames plainNames, NameOperations names, AttributeOperations attributes,
    EncryptedXattrs xattrs, SeekOperations seeks, FrontEndEvents events)
{
    private const int StepBytes = ChunkWire.WindowBytes;

    /// <summary>
    /// Bounds the passes over a directory. Its first key is raised only after a pass during which it did not change.
    /// </summary>
    private const int MaxPasses = 4;

    /// <summary>Rewrites one MiB of a stored file. The first step also rewrites its extended attributes.</summary>
    /// <returns>EBUSY if the file has changed meanwhile, and ENODATA if it is plain.</returns>
    public async ValueTask<Outcome<RewriteStep>> StepFileAsync(OpenFile file, ulong offset, CallToken? call)
    {
        Outcome<FileKeys> known = await BeginAsync(file, call);
        if (known.Failed || known.Value.Mark.FirstKey == known.Value.Keys!.Count)
        {
            return known.Failed ? known.Error : new RewriteStep(RewriteStep.End);
        }
        Outcome<int> moved = offset == 0 ? await xattrs.RewriteAsync(file.Opener, file.Handle, known.Value, call) : 0;
        Outcome<ulong> data = moved.Failed ? moved.Error
            : await seeks.SeekAtReplicasAsync(file, offset, SeekTarget.Data, call);
        if (data.Failed)
        {
            return data.Error == Errno.ENXIO ? new RewriteStep(RewriteStep.End, moved.Value) : data.Error;
        }
        ulong start = data.Value / StepBytes * StepBytes;
        Outcome<int> bytes = await RewriteBlocksAsync(file, start, known.Value.Keys.Count, call);
        return bytes.Failed ? bytes.Error
            : new RewriteStep(start + StepBytes, moved.Value + bytes.Value, IsBusy: writes.DirtyBytes > 0);
    }

    /// <summary>
    /// Rewrites the names and links in one page of a directory. The first step also rewrites its extended attributes.
    /// </summary>
    public async ValueTask<Outcome<RewriteStep>> StepDirectoryAsync(OpenFile directory, ulong cookie, CallToken? call)
    {
        (Credentials cred, FileHandle handle) = (directory.Opener, directory.Handle);
        Outcome<FileKeys> known = await BeginAsync(directory, call);
        // Even a new directory may have an old link that was moved there.
        if (known.Failed || known.Value.Keys!.Count == 1)
        {
            return known.Failed ? known.Error : new RewriteStep(RewriteStep.End);
        }
        known = await stored.RekeyAsync(cred, handle, known.Value, call);
        if (known.Failed)
        {
            return known.Error;
        }
        Outcome<int> moved = cookie == 0 ? await xattrs.RewriteAsync(cred, handle, known.Value, call) : 0;
        Outcome<FileAttributes> before = moved.Failed ? moved.Error
            : await inodes.OpenAsync(cred, handle, withContent: false, call);
        DirectoryPage page = new();
        Errno status = before.Failed ? before.Error
            : await directories.ListAsync(cred, handle, cookie, FileLimits.MaxTransferBytes, page, call);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (cookie == 0)
        {
            directory.RewritePass = (directory.RewritePass.Count + 1, before.Value.CtimeNanos);
        }
        int renamed = 0;
        foreach (DirectoryPage.Entry entry in page.Entries)
        {
            Outcome<bool> done = await RewriteEntryAsync(cred, handle, known.Value, entry, call);
            // What was removed meanwhile needs no new key.
            if (done.Error is not (Errno.Ok or Errno.ENOENT or Errno.ESTALE))
            {
                status = done.Error;
            }
            renamed += done.Value ? 1 : 0;
        }
        if (renamed > 0)
        {
            // Restore the directory's times. Only its owner may, so an error is ignored.
            _ = await attributes.SetAsync(cred, handle, TimesOf(before.Value), call);
            events.StaleAttributes.Post(handle);
        }
        ulong next = page.Entries is [.., { Next: not FileLimits.EndCookie } last] ? last.Next : RewriteStep.End;
        if (status == Errno.Ok && next == RewriteStep.End && known.Value.Mark.FirstKey < known.Value.Mark.Key)
        {
            (int passes, long listedNanos) = directory.RewritePass;
            status = await stored.DropEarlierKeysAsync(cred, handle, known.Value.Mark.Key, listedNanos, call);
            if (status == Errno.EBUSY && passes < MaxPasses)
            {
                (status, next) = (Errno.Ok, 0);
            }
        }
        return status != Errno.Ok ? status : new RewriteStep(next, moved.Value + renamed);
    }

    private static AttributeChange TimesOf(in FileAttributes file) =>
        new(SetAttrMask.Atime | SetAttrMask.Mtime, 0, file.Uid, file.Gid, 0, file.AtimeNanos, file.MtimeNanos);

    private async ValueTask<Outcome<FileKeys>> BeginAsync(OpenFile file, CallToken? call)
    {
        await writes.FlushAsync(file.Inode);
        Outcome<FileKeys> known = await keys.GetAsync(file.Opener, file.Handle, isCurrent: true, call);
        Errno status = known switch
        {
            { Failed: true } => known.Error,
            { Value.Mark.Exists: false } => Errno.ENODATA,
            _ when options.IsReadOnly => Errno.EROFS,
            _ => await writeKeys.PrepareAsync(file.Opener, known.Value.Tree, file.Handle, call),
        };
        return status != Errno.Ok ? status : known.Value with { Keys = known.Value.Tree!.KeysFor(file.Handle) };
    }

    /// <summary>
    /// Each WriteBlocks names the change time of what was read, so the replicas refuse it after any change.
    /// </summary>
    private async ValueTask<Outcome<int>> RewriteBlocksAsync(OpenFile file, ulong start, int newestKey, CallToken? call)
    {
        Outcome<FileAttributes> before = await inodes.OpenAsync(file.Opener, file.Handle, withContent: false, call);
        if (before.Failed || before.Value.SizeBytes <= start)
        {
            return new(before.Error, 0);
        }
        byte[] content = new byte[Math.Min(StepBytes, before.Value.SizeBytes - start)];
        // Drop the chunk map, which may be older than the change time that was just read.
        file.Chunks?.Map = null;
        Outcome<int> read = await reader.ReadAsync(file, start, content, readsAhead: false, call);
        // Check the time again: the content may include a later write, which a power failure could undo.
        Outcome<FileAttributes> after = read.Failed ? read.Error
            : await inodes.OpenAsync(file.Opener, file.Handle, withContent: false, call);
        if (after.Failed || after.Value.CtimeNanos != before.Value.CtimeNanos)
        {
            return after.Failed ? after.Error : Errno.EBUSY;
        }
        IEnumerable<int> outdated = Enumerable.Range(0, (read.Value + StoredBytes - 1) / StoredBytes)
            .Where(i => FileCipher.KeyOf(content.AsSpan(i * StoredBytes)) is > 0 and var key && key != newestKey);
        (long ctimeNanos, int total) = (before.Value.CtimeNanos, 0);
        byte[] plain = new byte[PlainBytes];
        foreach (int[] group in outdated.Chunk(MaxPerOperation))
        {
            using BlockUpdate update = new() { UnchangedNanos = ctimeNanos };
            foreach (int i in group)
            {
                ulong index = (start / StoredBytes) + (ulong)i;
                Memory<byte> block =
                    content.AsMemory(i * StoredBytes, Math.Min(StoredBytes, read.Value - (i * StoredBytes)));
                Outcome<int> length = await blocks.DecryptAsync(file, index, block, plain, call);
                if (length.Failed)
                {
                    return length;
                }
                file.Inode.Encrypted!.Encrypt(index, plain.AsSpan(0, length.Value), update.Add(index, block.Length));
                total += length.Value;
            }
            BlockMutation rewrite = new(file, update);
            if (await leases.MutateAsync(file.Inode, rewrite, call) is not Errno.Ok and var refusal)
            {
                return refusal;
            }
            ctimeNanos = rewrite.Result.First.CtimeNanos;
            events.StaleAttributes.Post(file.Handle);
        }
        return total;
    }

    private async ValueTask<Outcome<bool>> RewriteEntryAsync(Credentials cred, FileHandle directory, FileKeys known,
        DirectoryPage.Entry entry, CallToken? call)
    {
        if (StoredNames.IsLiteral(directory, entry.Name))
        {
            return false;
        }
        if (known.Keys!.DecryptName(known.Mark, entry.Name) is not { } name)
        {
            return Errno.EIO;
        }
        byte[] newest = known.Keys[known.Mark.Key].EncryptName(known.Mark.Salt, name);
        bool renames = !newest.AsSpan().SequenceEqual(entry.Name);
        Errno status = !renames ? Errno.Ok
            : await names.RenameAsync(cred, directory, entry.Name, directory, newest, RenameFlags.NoReplace,
                default, call);
        // A link is encrypted under the key of its creation.
        bool replaces = (entry.Attributes.Mode & ModeBits.TypeMask) == ModeBits.Symlink
            && entry.Attributes.Encryption.FirstKey < known.Mark.Key;
        if (status == Errno.Ok && replaces)
        {
            status = await ReplaceLinkAsync(cred, new StoredPlace(directory, newest, known), entry.Attributes, call);
        }
        return status != Errno.Ok ? status : renames || replaces;
    }

    /// <summary>
    /// Replaces a symbolic link by a re-encrypted copy, since a target cannot be changed. The two names are exchanged,
    /// which shows whether another program has replaced the link meanwhile, and can be undone if so.
    /// </summary>
    private async ValueTask<Errno> ReplaceLinkAsync(Credentials cred, StoredPlace place, FileAttributes link,
        CallToken? call)
    {
        byte[] target = new byte[FileLimits.MaxSymlinkBytes];
        Outcome<int> length = await plainNames.ReadLinkAsync(cred, link.Handle, target, call);
        byte[] spare = place.Keys.Keys![place.Mark.Key].EncryptName(place.Mark.Salt,
            Encoding.ASCII.GetBytes(FormattableString.Invariant($".rewrite-{plainNames.NewSalt(place.Mark):x}")));
        Outcome<FileAttributes> copy = length.Failed ? length.Error
            : await plainNames.SymlinkAsync(cred, place with { Name = spare }, target[..length.Value], call);
        if (copy.Failed)
        {
            return copy.Error;
        }
        AttributeChange same = TimesOf(link);
        Errno status = (await attributes.SetAsync(cred, copy.Value.Handle,
            same with { Mask = same.Mask | SetAttrMask.Uid | SetAttrMask.Gid }, call)).Error;
        if (status == Errno.Ok)
        {
            status = await ExchangeAsync();
        }
        if (status == Errno.Ok
            && (await directories.LookUpAsync(cred, place.Directory, spare, call)).Value.Handle != link.Handle)
        {
            // Another program has replaced the link. Swap back; if that fails, its file must keep the spare name.
            if (await ExchangeAsync() is not Errno.Ok and var failure)
            {
                return failure;
            }
            status = Errno.EBUSY;
        }
        Errno removal = await names.RemoveAsync(FileOp.Unlink, cred, place.Directory, spare, seen: default, call);
        return status != Errno.Ok ? status : removal;

        ValueTask<Errno> ExchangeAsync() => names.RenameAsync(cred, place.Directory, spare, place.Directory, place.Name,
            RenameFlags.Exchange, seen: default, call);
    }
}
