using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Text;

namespace BfsBench;

/// <summary>A network device whose other end is this program: one IP packet with each call.</summary>
internal sealed unsafe partial class TunDevice : IDisposable
{
    private const int ReadWriteNonBlocking = 0x802;
    private const nuint SetInterface = 0x400454ca;
    private const int InterfaceRequestBytes = 40;
    private const int NameBytes = 16;
    private const short PacketsWithoutHeader = 0x1001;
    private const short Input = 1;
    private const int TimeoutMillis = 100;

    private readonly int _file;

    /// <summary>Makes the device, in the network namespace of this process.</summary>
    /// <exception cref="Win32Exception">It is not allowed, or there are no such devices here.</exception>
    public TunDevice(string name)
    {
        Name = name;
        _file = open("/dev/net/tun", ReadWriteNonBlocking);
        byte* request = stackalloc byte[InterfaceRequestBytes];
        new Span<byte>(request, InterfaceRequestBytes).Clear();
        Encoding.ASCII.GetBytes(name, new Span<byte>(request, NameBytes - 1));
        *(short*)(request + NameBytes) = PacketsWithoutHeader;
        if (_file < 0 || ioctl(_file, SetInterface, request) < 0)
        {
            var error = new Win32Exception();
            Dispose();
            throw error;
        }
    }

    public string Name { get; }

    /// <summary>Waits a while for a packet; returns its length, or nothing positive.</summary>
    public int Read(Span<byte> packet)
    {
        fixed (byte* bytes = packet)
        {
            int count = (int)read(_file, bytes, packet.Length);
            if (count <= 0)
            {
                var wait = new Wait { File = _file, Events = Input };
                _ = poll(&wait, 1, TimeoutMillis);
            }
            return count;
        }
    }

    /// <summary>Injects a packet into the namespace that has the device.</summary>
    public void Write(ReadOnlySpan<byte> packet)
    {
        fixed (byte* bytes = packet)
        {
            // A packet that is not taken is lost, as on any network.
            _ = write(_file, bytes, packet.Length);
        }
    }

    /// <summary>Also removes the device.</summary>
    public void Dispose()
    {
        if (_file >= 0)
        {
            _ = close(_file);
        }
    }

    private struct Wait
    {
        public int File;
        public short Events;
        public short Returned;
    }

#pragma warning disable IDE1006, SYSLIB1054 // the names of the C library
    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int open(string path, int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int ioctl(int file, nuint request, void* argument);

    [LibraryImport("libc")]
    private static partial nint read(int file, byte* buffer, nint count);

    [LibraryImport("libc")]
    private static partial nint write(int file, byte* buffer, nint count);

    [LibraryImport("libc")]
    private static partial int poll(Wait* files, nuint count, int millis);

    [LibraryImport("libc")]
    private static partial int close(int file);
#pragma warning restore IDE1006, SYSLIB1054
}
