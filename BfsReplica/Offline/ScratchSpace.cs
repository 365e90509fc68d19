using BfsCore.Platform;
using BfsCore.Storage;
using BfsReplica.FileService.Diagnostics.Tables;
using Microsoft.Win32.SafeHandles;
using Directory = System.IO.Directory;

namespace BfsReplica.Offline;

/// <summary>
/// Holds all that grows with the drive: in memory up to a limit, and beyond it in a file that the kernel caches as far
/// as it can. Its files have no names, so they vanish however this process ends. It is thread-safe.
/// </summary>
/// <param name="maxMemoryBytes">The limit once the file cannot grow; null: half of the machine's memory.</param>
internal sealed unsafe class ScratchSpace(string directory, long memoryBytes = ScratchSpace.UsualMemoryBytes,
    long? maxMemoryBytes = null) : IChunkPool, IDisposable
{
    private const long UsualMemoryBytes = 256 << 20;
    private const long MinExtentBytes = 1 << 20;
    private const int MapShared = 1;

    private readonly Lock _lock = new();
    private readonly Stack<Chunk> _free = [];
    private readonly List<(nint Start, long Bytes)> _extents = [];
    private readonly long _maxHeapLimit = maxMemoryBytes ?? (GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 2);
    private SafeFileHandle? _file;
    private long _heapLimit = memoryBytes;
    private long _heapBytes;

    public string Path => directory;

    /// <summary>The size of the file for tables; zero while they fit in memory.</summary>
    public long FileBytes { get; private set; }

    public Chunk Take()
    {
        lock (_lock)
        {
            if (_free.Count == 0 && _heapBytes >= _heapLimit)
            {
                MakeRoom();
            }
            if (_free.Count == 0)
            {
                _heapBytes += Chunk.SizeBytes;
                return Chunk.InHeap();
            }
            Chunk chunk = _free.Pop();
            chunk.As<byte>().Clear();
            return chunk;
        }
    }

    public void Release(Chunk chunk)
    {
        lock (_lock)
        {
            _free.Push(chunk);
        }
    }

    /// <summary>A sparse file for the caller.</summary>
    public LongFile NewFile(long bytes) => Unnamed(path =>
    {
        var file = new LongFile(path);
        file.Resize(bytes);
        return file;
    });

    public void Dispose()
    {
        _extents.ForEach(extent => LibC.Unmap((void*)extent.Start, (nuint)extent.Bytes));
        _extents.Clear();
        _file?.Dispose();
    }

    /// <summary>A rescue may run on a machine whose disks are all full or read-only.</summary>
    private void MakeRoom()
    {
        try
        {
            Extend();
        }
        catch (IOException) when (_heapLimit < _maxHeapLimit)
        {
            _heapLimit = _maxHeapLimit;
        }
    }

    /// <summary>Allocates the blocks first: a write to a mapped hole on a full disk would kill the process.</summary>
    private void Extend()
    {
        long bytes = Math.Max(MinExtentBytes, FileBytes / 8 / MinExtentBytes * MinExtentBytes);
        try
        {
            _file ??= Unnamed(path => File.OpenHandle(path, FileMode.CreateNew, FileAccess.ReadWrite));
            if (!new DiskMargin(directory, DiskMargin.ReplicaBytes).HasRoomFor(bytes))
            {
                throw new IOException($"{DiskMargin.ReplicaBytes >> 20} MB must remain free");
            }
            Allocate(_file, bytes);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new OfflineException($"this drive's tables need at least {(FileBytes + bytes) >> 20} MB in "
                + $"{directory} ({e.Message.TrimEnd('.')}): name another directory with --scratch");
        }
        void* start = LibC.Map(null, (nuint)bytes, LibC.ProtRead | LibC.ProtWrite, MapShared, _file, FileBytes);
        if (start == LibC.MapFailed)
        {
            throw LibC.MappingError($"mapping a file in {directory}");
        }
        _extents.Add(((nint)start, bytes));
        FileBytes += bytes;
        for (long at = bytes - Chunk.SizeBytes; at >= 0; at -= Chunk.SizeBytes)
        {
            _free.Push(new Chunk(null, (nint)start + (nint)at));
        }
    }

    private void Allocate(SafeFileHandle file, long bytes)
    {
        if (LibC.Allocate(file, 0, FileBytes, bytes) == 0)
        {
            return;
        }
        // Not every file system preallocates. On a full one, these writes fail too.
        var zeros = new byte[Chunk.SizeBytes];
        for (long at = 0; at < bytes; at += zeros.Length)
        {
            RandomAccess.Write(file, zeros, FileBytes + at);
        }
    }

    private T Unnamed<T>(Func<string, T> create)
    {
        const UnixFileMode ownerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
        DirectoryInfo own = Directory.CreateDirectory(
            System.IO.Path.Combine(directory, $"bfs-{Guid.NewGuid():N}"), ownerOnly);
        try
        {
            return create(System.IO.Path.Combine(own.FullName, "scratch"));
        }
        finally
        {
            own.Delete(recursive: true);
        }
    }
}
