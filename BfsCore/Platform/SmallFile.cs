using Microsoft.Win32.SafeHandles;

namespace BfsCore.Platform;

/// <summary>Reads files of bounded size. A link to /dev/zero or a FIFO has length 0, and would never end.</summary>
internal static class SmallFile
{
    /// <returns>The content; null if it is longer than <paramref name="maxBytes"/>, or no regular file.</returns>
    /// <exception cref="IOException">It is missing or cannot be read.</exception>
    /// <exception cref="UnauthorizedAccessException">It may not be read.</exception>
    public static byte[]? Read(string path, int maxBytes)
    {
        using SafeFileHandle handle = Open(path);
        using var stream = new FileStream(handle, FileAccess.Read, bufferSize: 0);
        if (!stream.CanSeek || stream.Length is var length && length > maxBytes)
        {
            return null;
        }
        // Reading one byte more detects a device, whose length is meaningless.
        byte[] bytes = new byte[length + 1];
        int count = stream.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
        return count <= length ? bytes[..count] : null;
    }

    /// <summary>Like <see cref="Read"/>, but also null if the disk cannot read it.</summary>
    /// <exception cref="UnauthorizedAccessException">It may not be read.</exception>
    public static byte[]? TryRead(string path, int maxBytes)
    {
        try
        {
            return Read(path, maxBytes);
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>Like <see cref="Read"/>, but also null if the file is missing or cannot be read at all.</summary>
    public static byte[]? ReadOptional(string path, int maxBytes)
    {
        try
        {
            return File.Exists(path) ? Read(path, maxBytes) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Opens any file for reading, without waiting, and on Linux without a lock.</summary>
    public static SafeFileHandle Open(string path)
    {
        // Opening a FIFO waits for a writer otherwise. If that fails, .NET fails too, with the usual exception.
        if (OperatingSystem.IsWindows()
            || LibC.Open(path, LibC.OpenReadOnly | LibC.NonBlocking) is not (>= 0 and var descriptor))
        {
            return File.OpenHandle(path);
        }
        var file = new SafeFileHandle(descriptor, ownsHandle: true);
        // RandomAccess.Read ignores its offset if the descriptor is non-blocking, even for a regular file.
        if (LibC.Control(descriptor, LibC.SetStatusFlags, 0) != 0)
        {
            using (file)
            {
                throw LibC.Error("fcntl on " + path);
            }
        }
        return file;
    }
}
