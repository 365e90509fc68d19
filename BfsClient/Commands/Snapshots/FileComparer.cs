using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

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
    private const int ChunkBytes = FileLimits.MaxTransferBytes;
    private const int MaxChunksAtOnce = 8;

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
        if ((a.Mode, a.Uid, a.Gid, a.Flags) != (b.Mode, b.Uid, b.Gid, b.Flags)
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

    /// <summary>Most files that differ do so at the start, so the window grows from one chunk.</summary>
    private async Task<bool> HasSameDataAsync(FileAttributes a, FileAttributes b)
    {
        ulong offset = 0;
        for (int window = 1; offset < a.SizeBytes; window = Math.Min(2 * window, MaxChunksAtOnce))
        {
            ulong start = !IsSparse(a) || !IsSparse(b) ? offset
                : (await Task.WhenAll(NextDataAsync(a, offset), NextDataAsync(b, offset))).Min();
            ulong[] chunks = [.. Enumerable.Range(0, window).Select(i => start + (ulong)(i * ChunkBytes))
                .TakeWhile(at => at < a.SizeBytes)];
            bool[] equal = await Task.WhenAll(chunks.Select(at =>
                AreEqualAsync(a, b, file => DriveCall.From(FileOp.Read, file, at))));
            if (equal.Contains(false))
            {
                return false;
            }
            offset = Math.Min(start + (ulong)(window * ChunkBytes), a.SizeBytes);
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
