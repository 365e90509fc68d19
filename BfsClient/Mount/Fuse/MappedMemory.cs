using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>A readable and writable mapping of mmap(2).</summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class MappedMemory : SafeHandle
{
    private const int ReadWrite = 3;
    private const int Shared = 0x1, Private = 0x2, Anonymous = 0x20, NoReserve = 0x4000;
    private const int DontNeed = 4, NoHugePages = 15;

    private readonly nint _bytes;

    private MappedMemory(long bytes, int flags, int descriptor, nint offset)
        : base(invalidHandleValue: -1, ownsHandle: true)
    {
        _bytes = (nint)bytes;
        SetHandle(Native.Map(0, _bytes, ReadWrite, flags, descriptor, offset));
        Native.Check(IsInvalid ? -1 : 0, "mmap");
    }

    public override bool IsInvalid => handle == -1;

    public byte* Start => (byte*)handle;

    /// <exception cref="IOException">It cannot be mapped.</exception>
    public static MappedMemory Of(SafeHandle file, nint offset, long bytes) =>
        new(bytes, Shared, file.Number(), offset);

    /// <summary>Zeros, of which only the pages that are touched take memory.</summary>
    /// <exception cref="IOException">The process may not have that much.</exception>
    public static MappedMemory Sparse(long bytes)
    {
        var memory = new MappedMemory(bytes, Private | Anonymous | NoReserve, -1, 0);
        _ = Native.Advise(memory.handle, memory._bytes, NoHugePages);
        return memory;
    }

    /// <summary>Frees the pages of sparse memory, which read as zeros again.</summary>
    public void Discard() => _ = Native.Advise(handle, _bytes, DontNeed);

    protected override bool ReleaseHandle() => Native.Unmap(handle, _bytes) == 0;
}
