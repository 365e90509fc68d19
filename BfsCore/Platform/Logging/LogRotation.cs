namespace BfsCore.Platform.Logging;

/// <summary>
/// Bounds a log file: a full one is copied to NAME.1 and truncated, and older copies move up to NAME.4. It is not
/// renamed, because several processes append to it through inherited descriptors, as does the runtime when it crashes.
/// </summary>
internal sealed class LogRotation(string path, long maxBytes = LogRotation.DefaultMaxBytes)
{
    public const long DefaultMaxBytes = 4 << 20;
    public const int Copies = 4;

    /// <summary>The locked byte is far beyond the content, since Windows enforces locks on readers too.</summary>
    private const long LockOffset = 1L << 62;

    /// <summary>A process that is suspended while it rotates delays each line of the others by this much.</summary>
    private const int LockTimeoutMillis = 200;

    private const int LockPollMillis = 2;

    /// <summary>Call before each write: it also waits for a rotation by another process.</summary>
    /// <returns>A message for the log if its earlier lines had to be dropped; otherwise null.</returns>
    public string? RotateIfFull()
    {
        try
        {
            // An operator who links the log to another place also rotates it there.
            if (new FileInfo(path) is not { Exists: true } file || file.Length < maxBytes || file.LinkTarget != null)
            {
                return null;
            }
            using var log = new FileStream(path, FileMode.Open, FileAccess.ReadWrite,
                FileShare.ReadWrite | FileShare.Delete, bufferSize: 0);
            return TryLock(log) && log.Length >= maxBytes ? Rotate(log) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The line is written all the same, and the next one retries.
            return null;
        }
    }

    /// <summary>Closing the file releases the lock.</summary>
    private static bool TryLock(FileStream log)
    {
        if (!OperatingSystem.IsLinux() && !OperatingSystem.IsWindows())
        {
            return true;
        }
        for (int waited = 0; waited < LockTimeoutMillis; waited += LockPollMillis)
        {
            try
            {
                log.Lock(LockOffset, 1);
                return true;
            }
            catch (IOException)
            {
                Thread.Sleep(LockPollMillis);
            }
        }
        return false;
    }

    private string? Rotate(FileStream log)
    {
        try
        {
            ShiftCopies();
            var options = new FileStreamOptions
            {
                Mode = FileMode.CreateNew,
                Access = FileAccess.Write,
                BufferSize = 0,
            };
            if (!OperatingSystem.IsWindows())
            {
                options.UnixCreateMode = File.GetUnixFileMode(log.SafeFileHandle);
            }
            using var copy = new FileStream(CopyPath(1), options);
            log.CopyTo(copy);
            log.SetLength(0);
            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The bound holds on a full disk too.
            log.SetLength(0);
            return $"earlier lines of this log were dropped, as they could not be copied: {e.Message}";
        }
    }

    private void ShiftCopies()
    {
        for (int number = Copies - 1; number >= 1; number--)
        {
            if (File.Exists(CopyPath(number)))
            {
                File.Move(CopyPath(number), CopyPath(number + 1), overwrite: true);
            }
        }
    }

    private string CopyPath(int number) => $"{path}.{number}";
}
