using System.Security.Cryptography;
using BfsCore.Platform;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Storage;

/// <summary>Replaces files atomically: a crash leaves the old content or the new, never a mixture.</summary>
internal static class DurableFile
{
    /// <summary>Writes a temporary file, syncs it, renames it and syncs the directory.</summary>
    /// <param name="secret">The file is readable only by its owner from the start.</param>
    /// <exception cref="IOException">
    /// I/O failed. The old content is still there, unless only the final sync of the directory failed.
    /// </exception>
    public static void Replace(string path, ReadOnlySpan<byte> content, bool secret = false) =>
        Replace(SystemStorage.Instance, path, content, secret);

    internal static void Replace(IStorageSystem system, string path, ReadOnlySpan<byte> content, bool secret = false)
    {
        byte[] bytes = content.ToArray();
        try
        {
            Replace(system, path, file => file.Write(0, bytes), secret);
        }
        finally
        {
            CryptographicOperations.ZeroMemory(bytes);
        }
    }

    /// <param name="write">Fills the new, empty file.</param>
    internal static void Replace(IStorageSystem system, string path, Action<IStorageFile> write, bool secret) =>
        Replace(system, path, path + ".new", write, secret);

    /// <summary>For a file that other processes may replace at the same time: each writes its own copy.</summary>
    internal static void ReplaceShared(string path, ReadOnlyMemory<byte> content) => Replace(SystemStorage.Instance,
        path, $"{path}.{Guid.NewGuid():N}.new", file => file.Write(0, content.Span), secret: false);

    private static void Replace(IStorageSystem system, string path, string temporary, Action<IStorageFile> write,
        bool secret)
    {
        system.Delete(temporary);
        try
        {
            using IStorageFile file = system.Open(temporary, secret ? OpenMode.CreatePrivate : OpenMode.Create);
            write(file);
            file.Sync();
        }
        catch (IOException)
        {
            system.Delete(temporary);
            throw;
        }
        system.Rename(temporary, path);
        system.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
    }

    /// <summary>Like <see cref="FlushContent"/>. On Linux, .NET's own flush ignores a failed fsync.</summary>
    internal static void Flush(FileStream file)
    {
        file.Flush();
        FlushContent(file.SafeFileHandle, file.Name);
    }

    /// <summary>
    /// fdatasync: syncing timestamps too would wait for the file system's journal, and so for all other writers.
    /// </summary>
    /// <param name="name">The file's name, for error messages.</param>
    /// <exception cref="IOException">The sync failed.</exception>
    internal static void FlushContent(SafeFileHandle file, string name)
    {
        if (OperatingSystem.IsWindows())
        {
            RandomAccess.FlushToDisk(file);
        }
        else if (LibC.SyncData(file) != 0)
        {
            throw LibC.Error($"{name} does not reach the disk");
        }
    }

    /// <summary>ENOSPC or EDQUOT. On Linux, HResult is the errno.</summary>
    internal static bool IsDiskFull(IOException error) =>
        error.HResult is 28 or 122 || (error.InnerException is IOException cause && IsDiskFull(cause));

    /// <summary>Makes names that were created, renamed or removed in a directory durable.</summary>
    public static void SyncDirectory(string directory)
    {
        if (OperatingSystem.IsWindows())
        {
            return;
        }
        using SafeFileHandle handle = LibC.OpenDirectory(directory);
        if (LibC.Sync(handle) != 0)
        {
            throw LibC.Error("flushing " + directory);
        }
    }
}
