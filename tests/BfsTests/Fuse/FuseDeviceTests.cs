using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;

namespace BfsTests.Fuse;

public sealed partial class FuseDeviceTests
{
    /// <summary>An eventfd gives EINVAL for a short write, as a disconnected device does for a notification.</summary>
    [Fact]
    public void A_message_that_the_kernel_refuses_is_dropped()
    {
        using FuseDevice device = new(CreateEventDescriptor(0, 0));
        device.Send([1]);
        Assert.Equal(FuseReadResult.Empty, device.TryRead(out _));
    }

    [LibraryImport("libc", EntryPoint = "eventfd")]
    private static partial int CreateEventDescriptor(uint value, int flags);
}
