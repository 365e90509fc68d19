using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// A file system of type fuseblk that exists in the kernel, but is mounted nowhere (fsopen(2)). It ends with this
/// object or its process.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed unsafe class HiddenFileSystem : IDisposable
{
    private const uint CloseOnExec = 1;
    private const uint SetText = 1;
    private const uint Create = 6;

    private readonly SafeHandle _keeper;

    /// <exception cref="IOException">The system refuses.</exception>
    public HiddenFileSystem(string blockDevice)
    {
        using SafeHandle context = Native.Own(Native.OpenFileSystem("fuseblk", CloseOnExec), "fsopen");
        Device = new FuseDevice(Native.Check(
            Native.Open(FuseMount.Device, Native.OpenReadWrite | Native.OpenCloseOnExec), FuseMount.Device));
        try
        {
            Configure(context, SetText, "source", blockDevice);
            Configure(context, SetText, "fd", $"{Device.Descriptor}");
            Configure(context, SetText, "rootmode", "40000");
            Configure(context, SetText, "user_id", "0");
            Configure(context, SetText, "group_id", "0");
            _keeper = Keep(context);
            Configure(context, Create, key: null, value: null);
        }
        catch (IOException)
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Where the kernel's requests come.</summary>
    public FuseDevice Device { get; }

    public void Dispose()
    {
        // Close the device first, or the kernel would wait for replies from this very thread.
        Device.Dispose();
        _keeper?.Dispose();
    }

    private static void Configure(SafeHandle context, uint command, string? key, string? value) =>
        Native.Check(Native.ConfigureFileSystem(context.Number(), command, key, value), $"fsconfig {key}".TrimEnd());

    /// <summary>
    /// Parks a descriptor in a socket that is never read. The kernel releases a killed process's descriptors in any
    /// order, but those in sockets last. So the device is closed first even then.
    /// </summary>
    private static SafeHandle Keep(SafeHandle kept)
    {
        int* ends = stackalloc int[2];
        Native.Check(Native.SocketPair(Native.UnixFamily, Native.StreamSocket | Native.OpenCloseOnExec, 0, ends),
            "socketpair");
        using SafeHandle sender = Native.Own(ends[0], "socketpair");
        SafeHandle keeper = Native.Own(ends[1], "socketpair");
        byte data = 0;
        Native.IoVector vector = new() { Base = &data, Length = 1 };
        Native.RightsControl rights = new()
        {
            Length = sizeof(Native.RightsControl) - sizeof(int),
            Level = Native.SocketLevel,
            Type = Native.RightsMessage,
            Descriptor = kept.Number(),
        };
        Native.MessageHeader message = Native.MessageHeader.Of(&vector, &rights);
        Native.Check((int)Native.SendMessage(sender.Number(), &message, 0), "sendmsg");
        return keeper;
    }
}
