using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Writes back the pages that programs have changed through memory maps.</summary>
internal static class MappedPages
{
    /// <summary>
    /// Writes dirty pages. After a conflict, a page that the system has read since then goes to the original file: it
    /// has the original's content, and would overwrite this mount's version in the conflict file.
    /// </summary>
    public static ValueTask<Errno> WriteAsync(FileOperations files, OpenFile file, ulong offset,
        ReadOnlySpan<byte> data, int pageBytes, bool keepSetId)
    {
        if (file.ConflictFile == default)
        {
            return files.WritePagesAsync(file, offset, data, keepSetId);
        }
        OpenFile original = file.Undiverted();
        List<Task<Errno>> writes = [];
        for (int start = 0; start < data.Length; start += pageBytes)
        {
            ulong at = offset + (ulong)start;
            writes.Add(files.WritePagesAsync(file.Inode.MayHavePageOfConflict(at) ? file : original, at,
                data.Slice(start, Math.Min(pageBytes, data.Length - start)), keepSetId).AsTask());
        }
        return FirstErrorAsync(writes);
    }

    private static async ValueTask<Errno> FirstErrorAsync(List<Task<Errno>> writes)
    {
        Errno first = Errno.Ok;
        foreach (Task<Errno> write in writes)
        {
            Errno error = await write;
            first = first == Errno.Ok ? error : first;
        }
        return first;
    }
}
