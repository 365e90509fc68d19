using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>Kernels for arm64 may have pages of 16 or 64 KiB.</summary>
public sealed class PageSizeTests : IDisposable
{
    private readonly KernelMount _mount = new();

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData(4096)]
    [InlineData(16384)]
    [InlineData(65536)]
    public void The_limit_of_a_request_is_a_megabyte_in_the_kernel_s_pages(int pageBytes)
    {
        TestKernel kernel = new(_mount.Files, () => { }, pageBytes: pageBytes);
        byte[] reply = kernel.Ask(FuseOpcode.Init, 0, Bytes(new FuseInitIn { Major = 7, Minor = 38 })).Body;
        Assert.Equal(FuseConstants.MaxTransferBytes, MemoryMarshal.Read<FuseInitOut>(reply).MaxPages * pageBytes);
    }

    [Fact]
    public void A_directory_is_listed_into_a_buffer_above_that_limit()
    {
        _mount.MakeElsewhere(KernelMount.Root, "entry");
        ulong directory =
            _mount.Reply<FuseOpenOut>(FuseOpcode.OpenDir, KernelMount.Root, Bytes(new FuseOpenIn())).FileHandle;
        (int error, byte[] listing) = _mount.Kernel.Ask(FuseOpcode.ReadDir, KernelMount.Root,
            Bytes(new FuseReadIn { FileHandle = directory, Size = 16 << 20 }));
        Assert.Equal(Errno.Ok, (Errno)(-error));
        Assert.True(listing.AsSpan().IndexOf("entry"u8) > 0);
    }
}
