using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>A read of a comparison has failed.</summary>
#pragma warning disable CA1032, CA1064 // Never seen outside, and always has an errno.
internal sealed class UnreadableException(FileHandle file, Errno error) : Exception(error.ToString())
#pragma warning restore CA1032, CA1064
{
    public FileHandle File => file;
    public Errno Error => error;
}

/// <summary>Compares two files of one type, reading as little as it can.</summary>
internal sealed class FileComparer(BatchedReads reads)
{
    private const int ReadBytes = FileLimits.MaxTransferBytes;
    private const int MaxReadsAtOnce = 8;

    private const int WindowBytes = ChunkWire.WindowBytes, UnitBytes = ChunkWire.UnitBytes;

    /// <summary>Bounds what a batch of replies takes.</summary>
    private const int UnitsPerFetch = 8;

    /// <summary>The content that was read of each side.</summary>
    public long Bytes { get; private set; }

    /// <summary>Every change of a file gives it a later change time, and a reused inode a later birth time.</summary>
    public static bool IsUntouched(in FileAttributes a, in FileAttributes b) =>
        (a.Handle.LiveInode(), a.BtimeNanos, a.CtimeNanos) == (b.Handle.LiveInode(), b.BtimeNanos, b.CtimeNanos);

    public async Task<bool> HasSameContentAsync(FileAttributes a, FileAttributes b) =>
        (a.Mode & ModeBits.TypeMask) switch
        {
            ModeBits.Regular => a.SizeBytes == b.SizeBytes && await HasSameDataAsync(a, b),
            ModeBits.Symlink => await AreEqualAsync(a, b, file => DriveCall.On(FileOp.Readlink, file)),
            _ => a.Rdev == b.Rdev,
        };

    /// <summary>A directory's modification time is left out: its added and removed names say more.</summary>
    public async Task<bool> HasSameAttributesAsync(FileAttributes a, FileAttributes b)
    {
        // Where the content is stored is no attribute.
        if ((a.Mode, a.Uid, a.Gid) != (b.Mode, b.Uid, b.Gid) || ((a.Flags ^ b.Flags) & ~AttributeFlags.HasChunks) != 0
            || (a.MtimeNanos != b.MtimeNanos && !FileTypes.IsDirectory(a)))
        {
            return false;
        }
        if ((a.Flags & AttributeFlags.HasExtended) == 0)
        {
            return true;
        }
        byte[][] lists = await ReadBothAsync(a, b, file => DriveCall.On(FileOp.ListExtended, file));
        List<byte[]> names = NamesIn(lists[0]), others = NamesIn(lists[1]);
        return names.Count == others.Count && names.All(name => others.Any(other => other.SequenceEqual(name)))
            && (await Task.WhenAll(names.Select(name =>
                AreEqualAsync(a, b, file => DriveCall.On(FileOp.GetExtended, file, name))))).All(equal => equal);
    }

    private static List<byte[]> NamesIn(byte[] list)
    {
        List<byte[]> names = [];
        foreach (Range name in list.AsSpan().TrimEnd((byte)0).Split((byte)0))
        {
            names.Add(list[name]);
        }
        return list.Length == 0 ? [] : names;
    }

    private static bool IsSparse(in FileAttributes file) => file.Blocks512 * 512 < file.SizeBytes;

    private async Task<bool> HasSameDataAsync(FileAttributes a, FileAttributes b)
    {
        try
        {
            if (((a.Flags | b.Flags) & AttributeFlags.HasChunks) == 0)
            {
                return await HasSamePagesAsync(a, b);
            }
        }
        catch (UnreadableException e) when (e.Error == Errno.EREMOTE)
        {
            // The live file has got a chunk since it was listed.
        }
        return await HasSameWindowsAsync(a, b);
    }

    private async Task<bool> HasSameWindowsAsync(FileAttributes a, FileAttributes b)
    {
        ChunkedFile[] files = [new(reads, a.Handle), new(reads, b.Handle)];
        for (ulong next = 0; next < a.SizeBytes;)
        {
            ulong start = next;
            next += WindowBytes;
            ChunkWindow[] windows = await Task.WhenAll(files.Select(file => file.WindowAtAsync(start)));
            ulong data = windows.Any(window => window.Chunk.Exists) ? start
                : (await Task.WhenAll(NextDataAsync(a, start), NextDataAsync(b, start))).Min();
            if (data >= Math.Min(next, a.SizeBytes))
            {
                next = Math.Max(next, data - (data % WindowBytes));
            }
            else if (!await HasSameWindowAsync(files, windows, start, (int)(Math.Min(next, a.SizeBytes) - start)))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>Reads nothing that both sides have from one chunk. A lost chunk equals no other data.</summary>
    private async Task<bool> HasSameWindowAsync(ChunkedFile[] files, ChunkWindow[] windows, ulong start, int length)
    {
        IEnumerable<int> unshared = Enumerable.Range(0, (length + UnitBytes - 1) / UnitBytes).Where(unit =>
            windows[0].Chunk != windows[1].Chunk
            || !windows.All(window => ChunkedFile.IsInChunk(window, unit * UnitBytes, EndOf(unit))));
        bool[] equal = await Task.WhenAll(unshared.GroupBy(unit => unit / UnitsPerFetch).Select(async units =>
        {
            (int from, int to) = (units.First() * UnitBytes, EndOf(units.Last()));
            byte[]?[] sides =
                await Task.WhenAll(files.Select((file, i) => file.ReadAsync(start, windows[i], from, to)));
            Bytes += to - from;
            return sides is [{ } one, { } other] && one.AsSpan().SequenceEqual(other);
        }));
        return !equal.Contains(false);

        int EndOf(int unit) => Math.Min(length, (unit + 1) * UnitBytes);
    }

    /// <summary>Most files that differ do so at the start, so the number of reads at once grows from one.</summary>
    private async Task<bool> HasSamePagesAsync(FileAttributes a, FileAttributes b)
    {
        ulong offset = 0;
        for (int count = 1; offset < a.SizeBytes; count = Math.Min(2 * count, MaxReadsAtOnce))
        {
            ulong start = !IsSparse(a) || !IsSparse(b) ? offset
                : (await Task.WhenAll(NextDataAsync(a, offset), NextDataAsync(b, offset))).Min();
            ulong[] offsets = [.. Enumerable.Range(0, count).Select(i => start + (ulong)(i * ReadBytes))
                .TakeWhile(at => at < a.SizeBytes)];
            bool[] equal = await Task.WhenAll(offsets.Select(at =>
                AreEqualAsync(a, b, file => DriveCall.From(FileOp.Read, file, at))));
            if (equal.Contains(false))
            {
                return false;
            }
            offset = Math.Min(start + (ulong)(count * ReadBytes), a.SizeBytes);
            Bytes += (long)(offset - Math.Min(start, offset));
        }
        return true;
    }

    /// <summary>An offset before which the file has only zeros.</summary>
    private async Task<ulong> NextDataAsync(FileAttributes file, ulong offset)
    {
        RawReply reply = await reads.ReadAsync(new DriveCall(FileOp.Seek, (ref writer) =>
        {
            writer.Handle(file.Handle);
            writer.U64(offset);
            writer.U8((byte)SeekTarget.Data);
        }));
        if (reply.Status == Errno.ENXIO)
        {
            return file.SizeBytes;
        }
        return reply.Status == Errno.Ok ? reply.Reader.U64() : throw new UnreadableException(file.Handle, reply.Status);
    }

    private async Task<bool> AreEqualAsync(FileAttributes a, FileAttributes b, Func<FileHandle, DriveCall> call) =>
        await ReadBothAsync(a, b, call) is [var one, var other] && one.SequenceEqual(other);

    private Task<byte[][]> ReadBothAsync(FileAttributes a, FileAttributes b, Func<FileHandle, DriveCall> call) =>
        Task.WhenAll(((FileHandle[])[a.Handle, b.Handle]).Select(async file =>
            await reads.ReadAsync(call(file)) is var reply && reply.Status == Errno.Ok ? reply.Body
                : throw new UnreadableException(file, reply.Status)));
}
