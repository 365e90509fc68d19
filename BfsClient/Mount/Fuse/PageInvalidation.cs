using System.Runtime.InteropServices;
using BfsClient.Mount.Async;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Invalidates the kernel's pages and attributes of a file that may be in use. The kernel locks each page and writes
/// dirty ones back, and both may wait for the event loop, so another thread sends the notifications.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class PageInvalidation
{
    /// <inheritdoc cref="FuseSession.InvalidatePages"/>
    public static ValueTask RunAsync(EventLoop loop, FuseDevice device, FileHandle file, ulong minSize)
    {
        // The device may be closed before the thread is done.
        int descriptor = Native.Fcntl(device.Descriptor, Native.DuplicateCloseOnExec, 0);
        var signal = Signal.Rent();
        ValueTask done = signal.Task;
        ThreadPool.UnsafeQueueUserWorkItem(state =>
        {
            Invalidate(descriptor, file);
            // In this order, or readers would find zeros beyond the old end in what was the last page.
            if (minSize > 0)
            {
                Extend(descriptor, file, minSize);
            }
            _ = Native.Close(descriptor);
            loop.Post(signal.Set);
        }, null);
        return done;
    }

    /// <summary>Fails harmlessly if the kernel has not cached the file, or the drive is gone.</summary>
    private static unsafe void Invalidate(int descriptor, FileHandle file)
    {
        FuseInvalidation message = new(file.Packed, offset: 0);
        _ = Native.Write(descriptor, (byte*)&message, sizeof(FuseInvalidation));
    }

    /// <summary>
    /// Raises the kernel's size by storing the last byte, which is the only notification that does so. A real byte
    /// might overwrite what a program has just put into that page, so its address is 0: the kernel sets the size first,
    /// and then fails to copy the byte (fuse_notify_store).
    /// </summary>
    private static unsafe void Extend(int descriptor, FileHandle file, ulong size)
    {
        Store message = new()
        {
            Header = new FuseOutHeader { Length = (uint)sizeof(Store) + 1, Error = FuseConstants.NotifyStore },
            Body = new FuseNotifyStoreOut { NodeId = file.Packed, Offset = size - 1, Size = 1 },
        };
        // Two of struct iovec.
        nint* parts = stackalloc nint[] { (nint)(&message), sizeof(Store), 0, 1 };
        _ = Native.WriteParts(descriptor, parts, 2);
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct Store
    {
        public FuseOutHeader Header;
        public FuseNotifyStoreOut Body;
    }
}
