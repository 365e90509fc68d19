using System.Runtime.InteropServices;
using BfsCore.Platform;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Storage;

/// <summary>A file of the operating system: each operation is one system call.</summary>
internal sealed class SystemFile : IStorageFile
{
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private static readonly byte[] s_zeros = new byte[32 * 1024];

    private readonly string _path;
    private readonly FileStream _stream;

    public SystemFile(string path, OpenMode mode)
    {
        _path = path;
        _stream = mode == OpenMode.CreatePrivate && OperatingSystem.IsWindows()
            ? PrivateFiles.Create(path) : new FileStream(path, OptionsFor(mode));
        Handle = _stream.SafeFileHandle;
        try
        {
            if (mode == OpenMode.UpdatePrivate && !OperatingSystem.IsWindows())
            {
                File.SetUnixFileMode(Handle, OwnerOnly);
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public SafeFileHandle Handle { get; }

    public long Length => RandomAccess.GetLength(Handle);

    public void Resize(long bytes) => RandomAccess.SetLength(Handle, bytes);

    public void Reserve(long bytes)
    {
        if (LibC.Allocate(Handle, 0, 0, bytes) == 0)
        {
            return;
        }
        if (Marshal.GetLastPInvokeError() != LibC.Eopnotsupp)
        {
            throw LibC.Error(_path);
        }
        // Not every file system allocates without writing.
        for (long at = Length; at < bytes; at += s_zeros.Length)
        {
            Write(at, s_zeros.AsSpan(0, (int)Math.Min(s_zeros.Length, bytes - at)));
        }
    }

    public void Write(long offset, ReadOnlySpan<byte> bytes) => RandomAccess.Write(Handle, bytes, offset);

    public int ReadSome(long offset, Span<byte> bytes) => RandomAccess.Read(Handle, bytes, offset);

    public void Sync() => DurableFile.FlushContent(Handle, _path);

    public void Dispose() => _stream.Dispose();

    private static FileStreamOptions OptionsFor(OpenMode mode)
    {
        var options = new FileStreamOptions { BufferSize = 0, Share = FileShare.ReadWrite };
        (options.Mode, options.Access) = mode switch
        {
            OpenMode.Read => (FileMode.Open, FileAccess.Read),
            OpenMode.Update => (FileMode.Open, FileAccess.ReadWrite),
            OpenMode.UpdatePrivate => (FileMode.OpenOrCreate, FileAccess.ReadWrite),
            _ => (FileMode.CreateNew, FileAccess.Write),
        };
        if (options.Mode != FileMode.Open && !OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = mode == OpenMode.Create
                ? OwnerOnly | UnixFileMode.GroupRead | UnixFileMode.OtherRead : OwnerOnly;
        }
        return options;
    }
}
