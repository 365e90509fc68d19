using System.Text;
using BfsCore.Storage;

namespace BfsCore.Supervisor;

/// <summary>
/// The append-only file of one replica's recovery records. A full file becomes NAME.1, and replaces the one before.
/// </summary>
internal static class RecoveryJournal
{
    /// <summary>About two months of hourly recoveries.</summary>
    internal const int RotationBytes = 1 << 20;

    private const int MaxFileBytes = 256 << 20;
    private const int BlockBytes = 4096;

    /// <summary>Appends a record durably, after terminating a line that a crash has torn.</summary>
    /// <exception cref="IOException">It cannot be written.</exception>
    public static void Append(string path, RecoveryRecord record)
    {
        byte[] line = Encoding.UTF8.GetBytes(RecoveryJson.Write(record) + "\n");
        // An operator who links the file to another place also rotates it there.
        if (new FileInfo(path) is { Exists: true, Length: >= RotationBytes, LinkTarget: null })
        {
            File.Move(path, RotatedPath(path), overwrite: true);
        }
        bool isNew = !File.Exists(path);
        using (var file = new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.Read))
        {
            bool torn = !SeekEnd(file);
            file.Write(torn ? [(byte)'\n', .. line] : line);
            DurableFile.Flush(file);
        }
        if (isNew)
        {
            DurableFile.SyncDirectory(Path.GetDirectoryName(path)!);
        }
    }

    /// <summary>All records, oldest first. Malformed lines, such as torn or unreadable ones, are skipped.</summary>
    /// <param name="unreadable">The number of skipped lines.</param>
    /// <exception cref="IOException">The file cannot be read.</exception>
    public static IReadOnlyList<RecoveryRecord> Read(string path, out int unreadable)
    {
        var records = new List<RecoveryRecord>();
        unreadable = ReadInto(records, RotatedPath(path)) + ReadInto(records, path);
        return records;
    }

    private static string RotatedPath(string path) => path + ".1";

    /// <returns>The number of skipped lines.</returns>
    private static int ReadInto(List<RecoveryRecord> records, string path)
    {
        if (!File.Exists(path))
        {
            return 0;
        }
        if (new FileInfo(path).Length > MaxFileBytes)
        {
            throw new IOException($"{path} is larger than {MaxFileBytes} bytes; move it away");
        }
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        using var reader = new StreamReader(new MemoryStream(ReadBlocks(file)), Encoding.UTF8);
        int unreadable = 0;
        while (reader.ReadLine() is { } line)
        {
            if (line.Length > 0 && RecoveryJson.TryParse<RecoveryRecord>(line) is { } record)
            {
                records.Add(record);
            }
            else if (line.Length > 0)
            {
                unreadable++;
            }
        }
        return unreadable;
    }

    /// <summary>Seeks to the end, or to the next block if the last one is unreadable.</summary>
    /// <returns>Whether a line begins there.</returns>
    private static bool SeekEnd(FileStream file)
    {
        file.Position = file.Length;
        try
        {
            Span<byte> last = stackalloc byte[1];
            return file.Length == 0
                || (RandomAccess.Read(file.SafeFileHandle, last, file.Length - 1) == 1 && last[0] == '\n');
        }
        catch (IOException)
        {
            file.Position = (file.Length + BlockBytes - 1) / BlockBytes * BlockBytes;
            return false;
        }
    }

    /// <summary>An unreadable block becomes a malformed line.</summary>
    private static byte[] ReadBlocks(FileStream file)
    {
        var content = new byte[file.Length];
        for (int at = 0; at < content.Length; at += BlockBytes)
        {
            Span<byte> block = content.AsSpan(at, Math.Min(BlockBytes, content.Length - at));
            try
            {
                _ = RandomAccess.Read(file.SafeFileHandle, block, at);
            }
            catch (IOException)
            {
                block[^1] = (byte)'\n';
            }
        }
        return content;
    }
}
