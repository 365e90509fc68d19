using BfsClient.FileSystem;
using BfsCore.FileProtocol;
using BfsCore.Hosting;

namespace BfsClient.Fuse;

/// <summary>
/// Has the kernel drop the pages and attributes of files that may be in use. It locks each page for that, and the
/// holder of such a lock may be waiting for the event loop: so a thread of its own sends the messages.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class PageInvalidation
{
    /// <summary>Completes on the loop's thread.</summary>
    public static ValueTask RunAsync(EventLoop loop, FuseDevice device, FileHandle[] files)
    {
        // The device may be closed before the thread is done.
        int descriptor = Native.Fcntl(device.Descriptor, Native.DuplicateCloseOnExec, 0);
        var signal = Signal.Rent();
        ValueTask done = signal.Task;
        Thread thread = new(() =>
        {
            Array.ForEach(files, file => Invalidate(descriptor, file));
            _ = Native.Close(descriptor);
            loop.Post(signal.Set);
        })
        {
            IsBackground = true,
        };
        thread.Start();
        return done;
    }

    /// <summary>Fails if the kernel has nothing of the file, or the drive is gone.</summary>
    private static unsafe void Invalidate(int descriptor, FileHandle file)
    {
        FuseInvalidation message = new(file.Packed, offset: 0);
        _ = Native.Write(descriptor, (byte*)&message, sizeof(FuseInvalidation));
    }
}
