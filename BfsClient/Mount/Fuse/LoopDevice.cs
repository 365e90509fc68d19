using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>An empty block device (loop(4)), which is removed at its last close.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed unsafe class LoopDevice(string path, int descriptor) : IDisposable
{
    private const string Control = "/dev/loop-control";
    private const nuint FindFree = 0x4C82;
    private const nuint Configure = 0x4C0A;
    private const uint AutoClear = 4;

    /// <summary>Another process may take the device that was found free.</summary>
    private const int MaxTries = 16;

    public string Path => path;

    /// <param name="name">What losetup shows.</param>
    /// <exception cref="IOException">There is none, as in most containers.</exception>
    public static LoopDevice Make(string name)
    {
        using SafeHandle control = Native.Own(Native.Open(Control, Native.OpenReadWrite | Native.OpenCloseOnExec),
            "cannot open " + Control);
        using SafeHandle content = Native.Own(Native.NewMemoryFile(name, Native.MemoryFileCloseOnExec), "memfd_create");
        Configuration configuration = new() { File = content.Number(), Flags = AutoClear };
        for (int tries = 1; ; tries++)
        {
            string path = $"/dev/loop{Native.Check(Native.Control(control.Number(), FindFree, null), Control)}";
            int device = Native.Check(Native.Open(path, Native.OpenReadWrite | Native.OpenCloseOnExec),
                "cannot open " + path);
            if (Native.Control(device, Configure, &configuration) == 0)
            {
                return new LoopDevice(path, device);
            }
            int error = Marshal.GetLastPInvokeError();
            _ = Native.Close(device);
            if (error != Native.EBUSY || tries == MaxTries)
            {
                throw new IOException($"cannot set {path} up: {Native.ErrorText(error)}");
            }
        }
    }

    public void Dispose() => _ = Native.Close(descriptor);

    /// <summary>struct loop_config.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 304)]
    private struct Configuration
    {
        [FieldOffset(0)]
        public int File;

        [FieldOffset(60)]
        public uint Flags;
    }
}
