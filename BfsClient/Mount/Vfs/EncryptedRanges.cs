using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.Vfs;

/// <summary>Truncations, fallocate and the search for holes, whose offsets differ in an encrypted file.</summary>
internal sealed class EncryptedRanges(EncryptionMarks marks, WriteBuffer writes, OpenInodeTable inodes, OpenFiles files,
    EncryptedOpens opens, BlockReader blocks, AttributeOperations attributes, RangeOperations ranges,
    SeekOperations seeks, WriteKeys keys)
{
    /// <summary>Holes begin and end at multiples of this: tar and qemu-img fail unless they span sectors.</summary>
    private const ulong PageBytes = 4096;

    /// <inheritdoc cref="FileOperations.SetAttrAsync"/>
    public ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Credentials cred, FileHandle file,
        in AttributeChange change, CallToken? call) =>
        (change.Mask & SetAttrMask.Size) == 0 || marks.IsKnownPlain(file)
            ? marks.PresentAsync(attributes.SetAsync(cred, file, change, call))
            : marks.PresentAsync(ResizeAsync(cred, file, change, call));

    /// <inheritdoc cref="FileOperations.AllocateAsync"/>
    public async ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change,
        CallToken? call)
    {
        await writes.FlushAsync(file.Inode);
        if (file.ConflictFile == default)
        {
            return await AllocateInAsync(file, offset, length, change, call);
        }
        Outcome<EncryptionMark> mark = await marks.GetAsync(file.Opener, file.ConflictFile, isCurrent: false, call);
        Outcome<OpenFile> copy = mark.Failed ? mark.Error
            : await opens.BorrowAsync(file.Opener, file.ConflictFile, mark.Value, call);
        if (copy.Failed)
        {
            return copy.Error;
        }
        Errno status = await AllocateInAsync(copy.Value, offset, length, change, call);
        files.Release(copy.Value);
        return status;
    }

    private async ValueTask<Errno> AllocateInAsync(OpenFile file, ulong offset, ulong length, AllocateChange change,
        CallToken? call)
    {
        if (!file.Mark.Exists)
        {
            return await ranges.AllocateAsync(file, offset, length, change, call);
        }
        (ulong first, ulong from) = Math.DivRem(offset, PlainBytes);
        if (change != AllocateChange.Free)
        {
            ulong start = first * StoredBytes;
            return await ranges.AllocateAsync(file, start, StoredSize(offset + length) - start, change, call);
        }
        (ulong last, ulong to) = Math.DivRem(offset + length, PlainBytes);
        if (first == last)
        {
            return await ClearAsync(file, first, (int)from..(int)to, call);
        }
        Errno status = Errno.Ok;
        if (from > 0)
        {
            status = await ClearAsync(file, first++, (int)from.., call);
        }
        if (status == Errno.Ok && first < last)
        {
            status = await ranges.AllocateAsync(file, first * StoredBytes, (last - first) * StoredBytes, change, call);
        }
        if (status == Errno.Ok && to > 0)
        {
            status = await ClearAsync(file, last, ..(int)to, call);
        }
        // A hole may end beyond the largest file.
        return status == Errno.EFBIG ? Errno.Ok : status;
    }

    /// <summary>A page of plaintext is a hole if no stored block holds any of its bytes.</summary>
    public async ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call)
    {
        Outcome<FileAttributes> stored = await attributes.GetAsync(file.Opener, file.Handle, call);
        if (stored.Failed)
        {
            return stored.Error;
        }
        // The size may be outdated, so the replicas decide whether the offset is beyond the end.
        ulong size = PlainSize(stored.Value.SizeBytes);
        ulong start = offset < size ? PageStart(offset) : offset;
        if (target == SeekTarget.Hole)
        {
            Outcome<ulong> hole = await FindEmptyPageAsync(file, start, size, call);
            return hole.Failed ? hole : Math.Max(offset, hole.Value);
        }
        Outcome<ulong> data = await SeekBlockAsync(file, start, SeekTarget.Data, call);
        return data.Failed ? data : Math.Max(offset, PageStart(data.Value));
    }

    private static ulong PageStart(ulong offset) => offset - (offset % PageBytes);

    /// <returns>The file's end if there is none.</returns>
    private async ValueTask<Outcome<ulong>> FindEmptyPageAsync(OpenFile file, ulong start, ulong size, CallToken? call)
    {
        while (true)
        {
            Outcome<ulong> hole = await SeekBlockAsync(file, start, SeekTarget.Hole, call);
            ulong page = PageStart(hole.Value + PageBytes - 1);
            if (hole.Failed || page >= size)
            {
                return hole.Failed ? hole : Math.Max(hole.Value, size);
            }
            Outcome<ulong> data = await SeekBlockAsync(file, hole.Value, SeekTarget.Data, call);
            if (data.Failed)
            {
                return data.Error == Errno.ENXIO ? page : data;
            }
            if (data.Value >= page + PageBytes)
            {
                return page;
            }
            start = data.Value;
        }
    }

    /// <summary>In offsets of plaintext, where stored blocks begin at multiples of <see cref="PlainBytes"/>.</summary>
    private async ValueTask<Outcome<ulong>> SeekBlockAsync(OpenFile file, ulong offset, SeekTarget target,
        CallToken? call)
    {
        Outcome<ulong> found = await seeks.SeekAsync(file, StoredOffset(offset), target, call);
        return found.Failed ? found : PlainSize(found.Value);
    }

    private async ValueTask<Outcome<FileAttributes>> ResizeAsync(Credentials cred, FileHandle handle,
        AttributeChange change, CallToken? call)
    {
        Outcome<EncryptionMark> mark = await marks.GetAsync(cred, handle, isCurrent: false, call);
        if (mark.Failed || !mark.Value.Exists)
        {
            return mark.Failed ? mark.Error : await attributes.SetAsync(cred, handle, change, call);
        }
        Outcome<OpenFile> file = await opens.BorrowAsync(cred, handle, mark.Value, call);
        if (file.Failed)
        {
            return file.Error;
        }
        (ulong index, ulong kept) = Math.DivRem(change.SizeBytes, PlainBytes);
        change = change with { Mask = change.Mask | SetAttrMask.StoredSize, SizeBytes = StoredSize(change.SizeBytes) };
        Outcome<FileAttributes> resized = kept == 0 ? await attributes.SetAsync(cred, handle, change, call)
            : await EditAsync(file.Value, index, (int)kept.., change, call);
        files.Release(file.Value);
        return resized;
    }

    private async ValueTask<Errno> ClearAsync(OpenFile file, ulong index, Range cleared, CallToken? call)
    {
        uint setId = file.Inode.SetId;
        Errno status = (await EditAsync(file, index, cleared, truncation: default, call)).Error;
        inodes.ReportSetIdChange(file.Inode, setId);
        return status;
    }

    /// <summary>
    /// Zeroes a range of a block; with a truncation, the block ends where the range begins. The block's version is a
    /// condition even if the block does not change, because another mount may be writing to it.
    /// </summary>
    private async ValueTask<Outcome<FileAttributes>> EditAsync(OpenFile file, ulong index, Range cleared,
        AttributeChange truncation, CallToken? call)
    {
        bool truncates = truncation.Mask != SetAttrMask.None;
        Errno status = await keys.PrepareAsync(file.Opener, file.Inode.Encrypted!.Tree, file.Handle, call);
        if (status != Errno.Ok)
        {
            return status;
        }
        await writes.FlushAsync(file.Inode);
        byte[] plain = new byte[PlainBytes];
        KnownBlock? conflict = null;
        for (int conflicts = 0; ; conflicts++)
        {
            Outcome<BaseBlock> found = await blocks.FindAsync(file, index, conflict, call);
            Outcome<int> decrypted = found.Failed ? found.Error
                : await blocks.DecryptAsync(file, index, found.Value.Block.Bytes, plain, call);
            if (decrypted.Failed)
            {
                return decrypted.Error;
            }
            // The truncation itself decides about setuid and setgid.
            using BlockUpdate update = new() { Truncation = truncation, KeepsSetId = truncates, Conflicts = conflicts };
            update.Expect(index, found.Value.Block.Version);
            int length = FileCipher.UsedBytesOf(found.Value.Block.Bytes) - HeaderBytes;
            if (cleared.Start.Value < length)
            {
                length = truncates ? cleared.Start.Value : length;
                plain.AsSpan(cleared).Clear();
                file.Inode.Encrypted!.Encrypt(index, plain.AsSpan(0, length), update.Add(index, HeaderBytes + length));
            }
            Outcome<FileAttributes> result = await attributes.MutateAsync(new BlockMutation(file, update), call);
            if (result.Error != Errno.ECHANGED)
            {
                return result;
            }
            conflict = update.Conflict;
        }
    }
}
