using System.Runtime.InteropServices;
using BfsCore.Platform;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Storage;

/// <summary>
/// A sparse file whose large transfers go between the caller's buffer and the disk, where the file system allows that.
/// Others use the page cache, which Linux keeps coherent unless they overlap a write in progress. Thread-safe.
/// </summary>
internal sealed unsafe class DirectFile : IPunchableFile
{
    private const int PageBytes = 4096;

    /// <summary>Shorter reads are probably random ones, which gain from a cache.</summary>
    private const int MinDirectReadBytes = 256 << 10;

    private readonly SystemFile _file;
    private readonly SafeFileHandle _direct;
    private volatile bool _isDirect;
    private volatile bool _hasHoles = true;

    public DirectFile(string path)
    {
        _file = new SystemFile(path, OpenMode.UpdatePrivate);
        _ = LibC.AdviseFile(_file.Handle, 0, 0, LibC.FadvRandom);
        int descriptor = LibC.Open(path, LibC.OpenReadWrite | DirectFlag);
        (_direct, _isDirect) = (new SafeFileHandle(descriptor, ownsHandle: descriptor >= 0), descriptor >= 0);
    }

    public long Length => _file.Length;

    /// <summary>O_DIRECT.</summary>
    private static int DirectFlag => RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x10000 : 0x4000;

    public void Resize(long bytes) => _file.Resize(bytes);

    public void Reserve(long bytes) => _file.Reserve(bytes);

    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        try
        {
            if (MayBeDirect(offset, bytes))
            {
                RandomAccess.Write(_direct, bytes, offset);
                return;
            }
        }
        catch (IOException e) when (e.HResult == LibC.Einval)
        {
            // The file system needs a larger alignment.
            _isDirect = false;
        }
        _file.Write(offset, bytes);
    }

    public int ReadSome(long offset, Span<byte> bytes)
    {
        try
        {
            if (bytes.Length >= MinDirectReadBytes && MayBeDirect(offset, bytes))
            {
                return RandomAccess.Read(_direct, bytes, offset);
            }
        }
        catch (IOException e) when (e.HResult == LibC.Einval)
        {
            _isDirect = false;
        }
        return _file.ReadSome(offset, bytes);
    }

    public void Punch(long offset, long length)
    {
        if (LibC.Allocate(_file.Handle, LibC.FallocKeepSizePunchHole, offset, length) != 0)
        {
            // Not every file system has holes.
            _hasHoles &= Marshal.GetLastPInvokeError() != LibC.Eopnotsupp;
            _file.Write(offset, new byte[length]);
        }
    }

    /// <summary>Without holes it reports no data, because punching that would return no space.</summary>
    public long NextData(long from)
    {
        if (!_hasHoles)
        {
            return -1;
        }
        long start = LibC.Seek(_file.Handle, from, LibC.SeekData);
        return start >= 0 || Marshal.GetLastPInvokeError() == LibC.Enxio ? start : throw LibC.Error("lseek");
    }

    public void Sync() => _file.Sync();

    public void Dispose()
    {
        _direct.Dispose();
        _file.Dispose();
    }

    private bool MayBeDirect(long offset, ReadOnlySpan<byte> bytes)
    {
        fixed (byte* start = bytes)
        {
            return _isDirect && (((long)start | offset | (long)bytes.Length) & (PageBytes - 1)) == 0;
        }
    }
}
