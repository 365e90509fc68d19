using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

// Contents and sizes.
internal sealed partial class WindowsFileSystem
{
    /// <summary>The most written data that can be in flight to the replicas.</summary>
    private const long UnderWayBytes = 16 << 20;

    private const int PageBytes = 4096;

    /// <summary>Bytes that may be written before free space is queried again.</summary>
    private long _roomBytes;

    /// <summary>Held from the query for a file's size until the write that depends on it is queued.</summary>
    private readonly AsyncMutex _atEnd = new();

    /// <summary>Bytes read; none at the end of the file and after it.</summary>
    /// <param name="isPaging">Windows reads pages of a mapped file.</param>
    public async ValueTask<Answer<int>> ReadAsync(OpenedFile file, long offset, Memory<byte> destination,
        bool isPaging = false) => file.Data switch
        {
            _ when offset < 0 => NtStatus.InvalidParameter,
            _ when !isPaging && _locks.Forbid(file, (ulong)offset, destination.Length, writes: false) =>
                NtStatus.FileLockConflict,
            not null => await ReadAsync(file.Data, offset, destination, isPaging),
            _ when isPaging =>
                await PageAsync(file, OpenMode.Read, open => ReadAsync(open, offset, destination, true)),
            _ => NtStatus.AccessDenied,
        };

    /// <param name="offset">Ignored for an append.</param>
    /// <param name="isPaging">Windows writes whole pages of a mapped file: these never make it longer.</param>
    /// <returns>Bytes written.</returns>
    public async ValueTask<Answer<int>> WriteAsync(OpenedFile file, long offset, ReadOnlyMemory<byte> data, bool toEnd,
        bool isPaging) => file.Data switch
        {
            _ when offset < 0 && !toEnd => NtStatus.InvalidParameter,
            _ when !isPaging && !toEnd && _locks.Forbid(file, (ulong)offset, data.Length, writes: true) =>
                NtStatus.FileLockConflict,
            { IsWritable: true } => await WriteAsync(file, file.Data, offset, data, toEnd, isPaging),
            _ when isPaging =>
                await PageAsync(file, OpenMode.Write, open => WriteAsync(file, open, offset, data, toEnd, true)),
            _ => NtStatus.AccessDenied,
        };

    public ValueTask<NtStatus> LockAsync(OpenedFile file, ulong offset, ulong length, LockOptions options) =>
        _locks.LockAsync(file, offset, length, options);

    public ValueTask<NtStatus> UnlockAsync(OpenedFile file, ulong offset, ulong length) =>
        _locks.UnlockAsync(file, offset, length);

    /// <summary>An fsync of a file or a directory.</summary>
    public async ValueTask<NtStatus> FlushAsync(OpenedFile file) => NtStatuses.Of(file switch
    {
        { Data: { } data } => await SyncAsync(data),
        { IsDirectory: true } => await SyncDirectoryAsync(file.File),
        _ => Errno.Ok,
    });

    /// <summary>
    /// Transfers pages through a temporary open file. All mappings of a file share its pages, and Windows transfers
    /// them through any one handle, whatever rights that has.
    /// </summary>
    private async ValueTask<Answer<int>> PageAsync(OpenedFile file, OpenMode mode,
        Func<OpenFile, ValueTask<Answer<int>>> transfer)
    {
        Outcome<OpenFile> open = await _files.OpenAsync(_caller, file.File, mode);
        if (open.Failed)
        {
            return NtStatuses.Of(open.Error);
        }
        Answer<int> bytes = await transfer(open.Value);
        _files.Release(open.Value);
        return bytes;
    }

    private async ValueTask<Answer<int>> ReadAsync(OpenFile open, long offset, Memory<byte> destination, bool isPaging)
    {
        Outcome<int> read = await _files.ReadAsync(open, (ulong)offset, destination, null);
        if (isPaging && !read.Failed)
        {
            open.Inode.NotePagesRead((ulong)offset, destination.Length);
        }
        return read.Failed ? NtStatuses.Of(read.Error) : read.Value;
    }

    private async ValueTask<Answer<int>> WriteAsync(OpenedFile file, OpenFile open, long offset,
        ReadOnlyMemory<byte> data, bool toEnd, bool isPaging)
    {
        Outcome<int> written = toEnd || isPaging
            ? await QueueBySizeAsync(file, open, offset, data, toEnd, isPaging)
            : await QueueAsync(open, offset, data, file.KeepsWriteTime, appends: false, isPaging: false);
        // No cleanup follows that would wait for the data.
        bool isLastCall = file.IsCleanedUp || open != file.Data;
        Errno error = written switch
        {
            { Failed: true } => written.Error,
            _ when file.WritesThrough => await SyncAsync(open),
            _ when isLastCall || !await HasRoomAsync(written.Value) => await WriteBackAsync(open),
            _ => Errno.Ok,
        };
        return error != Errno.Ok ? NtStatuses.Of(error) : written.Value;
    }

    private async ValueTask<Outcome<int>> QueueBySizeAsync(OpenedFile file, OpenFile open, long offset,
        ReadOnlyMemory<byte> data, bool toEnd, bool isPaging)
    {
        await _atEnd.EnterAsync();
        try
        {
            Outcome<long> size = await SizeAsync(open);
            if (size.Failed)
            {
                return size.Error;
            }
            if (toEnd)
            {
                offset = size.Value;
            }
            if (isPaging)
            {
                data = data[..(int)Math.Clamp(size.Value - offset, 0, data.Length)];
            }
            bool keepsTime = isPaging ? _open.Any(o => o.KeepsWriteTime && o.File == file.File) : file.KeepsWriteTime;
            return await QueueAsync(open, offset, data, keepsTime, toEnd, isPaging);
        }
        finally
        {
            _atEnd.Exit();
        }
    }

    private async ValueTask<Outcome<int>> QueueAsync(OpenFile open, long offset, ReadOnlyMemory<byte> data,
        bool keepsTime, bool appends, bool isPaging)
    {
        if (data.Length == 0)
        {
            return 0;
        }
        await _times.BeforeChangeAsync(open.Handle, keepsTime);
        Errno error = await (isPaging && !appends
            ? MappedPages.WriteAsync(_files, open, (ulong)offset, data.Span, PageBytes, keepSetId: false)
            : _files.WriteAsync(open, (ulong)offset, data.Span, keepSetId: false, appends));
        return error != Errno.Ok ? error : data.Length;
    }

    /// <summary>Waits until the replicas have the file's data and its time.</summary>
    private async ValueTask<Errno> WriteBackAsync(OpenFile open)
    {
        Errno timeError = await _times.RestoreAsync(open.Handle);
        Errno error = await _files.FlushAsync(open);
        return error != Errno.Ok ? error : timeError;
    }

    /// <summary>Waits until the file's data and its time are durable.</summary>
    private async ValueTask<Errno> SyncAsync(OpenFile open)
    {
        Errno timeError = await _times.RestoreAsync(open.Handle);
        Errno error = await _files.FsyncAsync(open);
        return error != Errno.Ok ? error : timeError;
    }

    private async ValueTask<Errno> SyncDirectoryAsync(FileHandle directory)
    {
        Outcome<OpenFile> open = await _files.OpenDirectoryAsync(_caller, directory);
        if (open.Failed)
        {
            return open.Error;
        }
        Errno status = await _files.FsyncAsync(open.Value);
        _files.Release(open.Value);
        return status;
    }

    public async ValueTask<NtStatus> SetLengthAsync(OpenedFile file, long bytes)
    {
        if (file.Data is not { IsWritable: true } open)
        {
            return NtStatus.AccessDenied;
        }
        if (bytes < 0)
        {
            return NtStatus.InvalidParameter;
        }
        await _times.BeforeChangeAsync(file.File, file.KeepsWriteTime);
        var change = new AttributeChange(SetAttrMask.Size, 0, 0, 0, (ulong)bytes, 0, 0);
        Errno error = (await _files.SetAttrAsync(_caller, file.File, change, open)).Error;
        return NtStatuses.Of(error == Errno.Ok && file.WritesThrough ? await SyncAsync(open) : error);
    }

    /// <summary>
    /// An allocation below the file's size truncates it; a larger one is a hint, and is ignored ([MS-FSCC] section
    /// 2.4.4, [MS-FSA] section 2.1.5.15.1).
    /// </summary>
    public async ValueTask<NtStatus> SetAllocationAsync(OpenedFile file, long bytes)
    {
        Outcome<long> size = file.Data is null ? Errno.EACCES : await SizeAsync(file.Data);
        if (size.Failed)
        {
            return NtStatuses.Of(size.Error);
        }
        return bytes < size.Value ? await SetLengthAsync(file, bytes) : NtStatus.Success;
    }

    private async ValueTask<Outcome<long>> SizeAsync(OpenFile open)
    {
        if (_files.TryGetDirtySize(open, out FileAttributes own))
        {
            return (long)own.SizeBytes;
        }
        Outcome<FileAttributes> now = await _files.GetAttrAsync(_caller, open.Handle);
        return now.Failed ? now.Error : (long)now.Value.SizeBytes;
    }

    /// <summary>
    /// Closing a file cannot report an error on Windows, so writes are synchronous while space may run out.
    /// </summary>
    private async ValueTask<bool> HasRoomAsync(int bytes)
    {
        _roomBytes -= bytes;
        if (_roomBytes < 0)
        {
            Answer<(long Available, long Total, long Free)> space = await SpaceAsync();
            _roomBytes = (space.Value.Available / 2) - UnderWayBytes;
        }
        return _roomBytes >= 0;
    }
}
