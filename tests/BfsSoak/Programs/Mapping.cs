using System.Runtime.InteropServices;

namespace BfsSoak.Programs;

/// <summary>
/// A shared memory map of a file. The kernel copies to and from it, by way of a file in memory: so a page fault that
/// fails gives EFAULT, where SIGBUS would end the process.
/// </summary>
internal sealed unsafe partial class Mapping(int file, int length) : IDisposable
{
    private const int ReadAndWrite = 3, Shared = 1, Synchronous = 4;

    private static readonly int s_buffer = (int)Posix.Must(memfd_create("buffer", 0), "memfd_create");

    private readonly nint _address = (nint)Posix.Must(mmap(0, length, ReadAndWrite, Shared, file, 0), "mmap");

    public void Read(Span<byte> data, int offset)
    {
        Posix.WriteUncopied(s_buffer, At(offset, data.Length), 0);
        Posix.ReadAt(s_buffer, data, 0);
    }

    public void Write(ReadOnlySpan<byte> data, int offset)
    {
        Posix.WriteAt(s_buffer, data, 0);
        Posix.ReadAt(s_buffer, At(offset, data.Length), 0);
    }

    public void Sync() => Posix.Must(msync(_address, length, Synchronous), "msync");

    public void Dispose() => _ = munmap(_address, length);

    private Span<byte> At(int offset, int count) => new Span<byte>((void*)_address, length).Slice(offset, count);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int memfd_create(string name, uint flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint mmap(nint address, nint length, int protection, int flags, int file, long offset);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int msync(nint address, nint length, int flags);

    [LibraryImport("libc")]
    private static partial int munmap(nint address, nint length);
}
