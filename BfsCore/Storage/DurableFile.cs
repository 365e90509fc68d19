using System.Security.Cryptography;
using BfsCore.Hosting.Storage;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Hosting;

/// <summary>
/// Files that are replaced whole: after a crash there is the old content or the new one, never a mixture.
/// </summary>
public static class DurableFile
{
    /// <summary>Writes beside the file, flushes to the disk, renames, flushes the directory.</summary>
    /// <param name="secret">Only the owner may read it, from the first moment on.</param>
    /// <exception cref="IOException">I/O failed; the old content is still there.</exception>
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

    /// <param name="write">Gets the new file, which is empty.</param>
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

    /// <summary>As <see cref="FlushContent"/>. On Linux, .NET's own calls say nothing when fsync fails.</summary>
    internal static void Flush(FileStream file)
    {
        file.Flush();
        FlushContent(file.SafeFileHandle, file.Name);
    }

    /// <summary>
    /// Brings to the disk what a file holds, but not when it changed: that would wait for the file system's journal,
    /// and so for all that others have written.
    /// </summary>
    /// <param name="name">Of the file, for people.</param>
    /// <exception cref="IOException">The disk refuses.</exception>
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

    /// <summary>ENOSPC or EDQUOT: on Linux, exceptions have the system's number.</summary>
    internal static bool IsDiskFull(IOException error) => error.HResult is 28 or 122;

    /// <summary>Makes names that were created, renamed or removed in a directory durable.</summary>
    public static void SyncDirectory(string directory)
    {
        if (OperatingSystem.IsWindows())
        {
            return;
        }
        int descriptor = LibC.Open(directory, LibC.OpenReadOnly);
        if (descriptor < 0)
        {
            throw LibC.Error("opening " + directory);
        }
        using var handle = new SafeFileHandle(descriptor, ownsHandle: true);
        if (LibC.Sync(descriptor) != 0)
        {
            throw LibC.Error("flushing " + directory);
        }
    }
}
