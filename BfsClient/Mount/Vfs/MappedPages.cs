using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Writes back the pages that programs have changed through memory maps.</summary>
internal static class MappedPages
{
    /// <summary>
    /// A page that the system has read since a conflict has the original's content. In the conflict file it would
    /// replace this mount's version, so it goes to the original.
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
