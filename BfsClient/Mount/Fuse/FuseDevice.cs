using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

internal enum FuseReadResult
{
    Message,

    /// <summary>Nothing more for now.</summary>
    Empty,

    Unmounted,

    Aborted,
}

/// <summary>The kernel's end of a mount: one read gives one request, one write takes one reply. Never blocks.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed unsafe class FuseDevice : IFuseReplies, IDisposable
{
    private readonly byte* _buffer;

    /// <param name="descriptor">An open /dev/fuse; taken over, and made non-blocking.</param>
    public FuseDevice(int descriptor)
    {
        Descriptor = descriptor;
        int flags = Native.Fcntl(descriptor, Native.GetStatusFlags, 0);
        Native.Check(Native.Fcntl(descriptor, Native.SetStatusFlags, flags | Native.OpenNonBlocking), "/dev/fuse");
        // Aligned, so that the kernel copies whole pages into whole pages.
        _buffer = (byte*)NativeMemory.AlignedAlloc(FuseConstants.ReadBufferBytes, (nuint)Environment.SystemPageSize);
    }

    public int Descriptor { get; }

    /// <param name="message">Valid until the next call.</param>
    public FuseReadResult TryRead(out ReadOnlySpan<byte> message)
    {
        message = default;
        while (true)
        {
            nint length = Native.Read(Descriptor, _buffer, FuseConstants.ReadBufferBytes);
            if (length > 0)
            {
                message = new ReadOnlySpan<byte>(_buffer, (int)length);
                return FuseReadResult.Message;
            }
            switch (length == 0 ? Native.ENODEV : Marshal.GetLastPInvokeError())
            {
                case Native.EINTR:
                case Native.ENOENT:
                    // ENOENT: the request was interrupted before it could be read.
                    continue;
                case Native.EAGAIN:
                    return FuseReadResult.Empty;
                case Native.ENODEV:
                    return FuseReadResult.Unmounted;
                default:
                    return FuseReadResult.Aborted;
            }
        }
    }

    /// <summary>
    /// Sends a reply or a notification. Errors are ignored: the caller or the whole drive may be gone, which kernels
    /// report as ENOENT, ENODEV, ENOTCONN or EINVAL. The next read says whether the connection has ended.
    /// </summary>
    public void Send(ReadOnlySpan<byte> message)
    {
        fixed (byte* start = message)
        {
            nint written;
            do
            {
                written = Native.Write(Descriptor, start, message.Length);
            }
            while (written < 0 && Marshal.GetLastPInvokeError() is Native.EINTR or Native.EAGAIN);
        }
    }

    public void Dispose()
    {
        _ = Native.Close(Descriptor);
        NativeMemory.AlignedFree(_buffer);
    }
}
