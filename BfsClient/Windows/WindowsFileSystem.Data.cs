using BfsClient.FileSystem;
using BfsCore.FileProtocol;

namespace BfsClient.Windows;

// Contents and sizes.
internal sealed partial class WindowsFileSystem
{
    /// <summary>As much as may be written here and not be at the replicas.</summary>
    private const long UnderWayBytes = 16 << 20;

    /// <summary>What may be written before it is to be asked again how much room there is.</summary>
    private long _roomBytes;

    /// <summary>Bytes read; none at the end of the file and after it.</summary>
    public async ValueTask<Answer<int>> ReadAsync(OpenedFile file, long offset, Memory<byte> destination)
    {
        if (file.Data is null || offset < 0)
        {
            return file.Data is null ? NtStatus.AccessDenied : NtStatus.InvalidParameter;
        }
        Outcome<int> read = await _files.ReadAsync(file.Data, (ulong)offset, destination, null);
        return read.Failed ? NtStatuses.Of(read.Error) : read.Value;
    }

    /// <param name="offset">Counts unless it is written to the end.</param>
    /// <param name="isPaging">Windows writes whole pages of a mapped file: these never make it longer.</param>
    /// <returns>Bytes written.</returns>
    public async ValueTask<Answer<int>> WriteAsync(OpenedFile file, long offset, ReadOnlyMemory<byte> data, bool toEnd,
        bool isPaging)
    {
        if (file.Data is null || (offset < 0 && !toEnd))
        {
            return file.Data is null ? NtStatus.AccessDenied : NtStatus.InvalidParameter;
        }
        if (toEnd || isPaging)
        {
            Outcome<long> size = await SizeAsync(file);
            if (size.Failed)
            {
                return NtStatuses.Of(size.Error);
            }
            offset = toEnd ? size.Value : offset;
            data = isPaging ? data[..(int)Math.Clamp(size.Value - offset, 0, data.Length)] : data;
        }
        if (data.Length == 0)
        {
            return 0;
        }
        Errno error = await _files.WriteAsync(file.Data, (ulong)offset, data.Span, keepSetId: false, appends: toEnd);
        error = error == Errno.Ok && !await HasRoomAsync(data.Length) ? await _files.FlushAsync(file.Data) : error;
        return error != Errno.Ok ? NtStatuses.Of(error) : data.Length;
    }

    /// <summary>An fsync of a file or a directory.</summary>
    public async ValueTask<NtStatus> FlushAsync(OpenedFile file) =>
        NtStatuses.Of(file.Data is not null ? await _files.FsyncAsync(file.Data)
            : file.IsDirectory ? await SyncDirectoryAsync(file.File) : Errno.Ok);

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
        if (file.Data is null || bytes < 0)
        {
            return file.Data is null ? NtStatus.AccessDenied : NtStatus.InvalidParameter;
        }
        var change = new AttributeChange(SetAttrMask.Size, 0, 0, 0, (ulong)bytes, 0, 0);
        return NtStatuses.Of((await _files.SetAttrAsync(_caller, file.File, change, file.Data)).Error);
    }

    /// <summary>
    /// Less than the file has cuts it off; more is a wish, which costs nothing and gets nothing ([MS-FSCC] section
    /// 2.4.4, [MS-FSA] section 2.1.5.15.1).
    /// </summary>
    public async ValueTask<NtStatus> SetAllocationAsync(OpenedFile file, long bytes)
    {
        Outcome<long> size = file.Data is null ? Errno.EACCES : await SizeAsync(file);
        return size.Failed ? NtStatuses.Of(size.Error) : bytes < size.Value ? await SetLengthAsync(file, bytes)
            : NtStatus.Success;
    }

    private async ValueTask<Outcome<long>> SizeAsync(OpenedFile file)
    {
        if (_files.TryGetOwnSize(file.Data!, out FileAttributes own))
        {
            return (long)own.SizeBytes;
        }
        Outcome<FileAttributes> now = await _files.GetAttrAsync(_caller, file.File);
        return now.Failed ? now.Error : (long)now.Value.SizeBytes;
    }

    /// <summary>
    /// Closing a file tells Windows' programs of no error. So while there may be no room for what is on its way, each
    /// write waits for its own result.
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
