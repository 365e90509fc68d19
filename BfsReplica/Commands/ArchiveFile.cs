using BfsCore.Platform;
using BfsCore.Storage;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;
using Microsoft.Win32.SafeHandles;

namespace BfsReplica.Commands;

/// <summary>The output of "bfs rescue". It never fills its disk, which may be the last replica's.</summary>
/// <param name="path">A file to create, or <see cref="StandardOutput"/>.</param>
/// <param name="replicas">The directories that are read.</param>
internal sealed class ArchiveFile(string path, params string[] replicas) : IArchiveOutput, IDisposable
{
    public const string StandardOutput = "-";

    /// <summary>The margin of a disk that is not the replica's.</summary>
    private const long OtherMarginBytes = 16 << 20;

    private const string StandardOutputLink = "/proc/self/fd/1";
    private const int BufferBytes = 1 << 20;
    private const string Remedy = "write it to another disk, or pipe \"--output -\" to another machine";

    private SafeFileHandle? _handle;
    private FileStream? _stream;
    private DiskMargin? _margin;
    private bool _isFile;

    /// <summary>A part of the archive has been written, and is still there.</summary>
    public bool IsBegun => _stream is not null;

    public void Begin(long sizeBytes)
    {
        // The console's own stream would ignore a closed pipe.
        SafeFileHandle? given = path == StandardOutput ? new SafeFileHandle(1, ownsHandle: false) : null;
        _isFile = given is null || IsRegularFile(given);
        if (_isFile)
        {
            RequireSpace(given is null ? Path.GetDirectoryName(path)! : StandardOutputLink, sizeBytes);
        }
        _stream = given is not null ? new FileStream(given, FileAccess.Write, BufferBytes)
            : new FileStream(path, new FileStreamOptions
            {
                Mode = FileMode.CreateNew,
                Access = FileAccess.Write,
                BufferSize = BufferBytes,
                // It holds everybody's data.
                UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            });
        _handle = _stream.SafeFileHandle;
    }

    public void Write(ReadOnlySpan<byte> bytes)
    {
        if (_margin?.IsKeptAfter(bytes.Length) == false)
        {
            throw Abandon($"its disk has less than {_margin.Bytes >> 20} MB left; {Remedy}");
        }
        try
        {
            _stream!.Write(bytes);
        }
        catch (Exception e) when (IsOfWriting(e))
        {
            throw Abandon(e.Message);
        }
    }

    public void End()
    {
        try
        {
            _stream!.Flush();
            Sync();
        }
        catch (Exception e) when (IsOfWriting(e))
        {
            throw Abandon(e.Message);
        }
    }

    /// <summary>Closes the handle alone: the stream would try again to write its buffer.</summary>
    public void Dispose() => _handle?.Dispose();

    /// <summary>.NET reports a file that is too large for its file system, such as FAT, as a bad argument.</summary>
    private static bool IsOfWriting(Exception e) => e is IOException or ArgumentOutOfRangeException;

    /// <summary>Nothing else can be truncated, be it to its own length.</summary>
    private static bool IsRegularFile(SafeFileHandle file)
    {
        try
        {
            RandomAccess.SetLength(file, RandomAccess.GetLength(file));
            return true;
        }
        catch (Exception e) when (e is IOException or NotSupportedException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Makes the content durable, and a file's name. A pipe or a terminal has neither.</summary>
    private void Sync()
    {
        try
        {
            DurableFile.FlushContent(_handle!, "the archive");
        }
        catch (IOException e) when (!_isFile && e.HResult == LibC.Einval)
        {
            return;
        }
        if (_isFile)
        {
            SyncName(path == StandardOutput ? new FileInfo(StandardOutputLink).LinkTarget! : path);
        }
    }

    private void SyncName(string file)
    {
        try
        {
            DurableFile.SyncDirectory(Path.GetDirectoryName(file)!);
        }
        catch (IOException e) when (e.HResult is LibC.Enoent or LibC.Eacces or LibC.Einval)
        {
            // The directory cannot be opened here, or cannot be synced by itself.
            if (LibC.SyncFileSystem(_handle!) != 0)
            {
                throw LibC.Error("the archive's name does not reach the disk");
            }
        }
    }

    private void RequireSpace(string disk, long sizeBytes)
    {
        bool isShared = replicas.Any(replica => HostDisks.ShareSpace(disk, replica));
        _margin = new DiskMargin(disk, isShared ? DiskMargin.ReplicaBytes : OtherMarginBytes);
        if (!_margin.HasRoomFor(sizeBytes))
        {
            throw new OfflineException($"the archive needs {(sizeBytes >> 20) + 1} MB, but "
                + $"{(isShared ? "the replica's" : "its")} disk has {_margin.FreeBytes >> 20} MB free, of which "
                + $"{_margin.Bytes >> 20} MB must remain; {Remedy}");
        }
    }

    /// <summary>Returns the space. If reading fails instead, the part stays: it may be all that can be saved.</summary>
    private OfflineException Abandon(string reason)
    {
        if (path == StandardOutput)
        {
            return new OfflineException($"cannot write the archive: {reason}");
        }
        Dispose();
        try
        {
            File.Delete(path);
        }
        catch (IOException)
        {
            return new OfflineException($"cannot write {path}, which is incomplete and cannot be removed: {reason}");
        }
        _stream = null;
        return new OfflineException($"cannot write {path}, which was removed: {reason}");
    }
}
