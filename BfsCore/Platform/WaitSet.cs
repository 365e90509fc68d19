using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace BfsCore.Platform;

/// <summary>Descriptors that a loop waits for, and a way to wake it from another thread.</summary>
internal sealed class WaitSet : IDisposable
{
    private readonly int _wake;

    /// <summary>Where there is no eventfd: a datagram socket that is its own peer.</summary>
    private readonly Socket? _wakeSocket;

    private PollFd[] _polled = [];

    public WaitSet()
    {
        if (OperatingSystem.IsWindows())
        {
            _wakeSocket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            _wakeSocket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
            _wakeSocket.Connect(_wakeSocket.LocalEndPoint!);
            _wakeSocket.Blocking = false;
            _wake = (int)_wakeSocket.Handle;
        }
        else
        {
            _wake = LinuxWaiting.NewEvent();
        }
        Add(_wake);
    }

    /// <summary>The number of descriptors. The first is the wake-up event.</summary>
    public int Count => _polled.Length;

    /// <summary>A monotonic clock that continues during suspend, in microseconds since an arbitrary origin.</summary>
    public static long ClockMicros =>
        OperatingSystem.IsWindows() ? WindowsWaiting.ClockMicros() : LinuxWaiting.ClockMicros();

    public static void Yield()
    {
        if (OperatingSystem.IsWindows())
        {
            Thread.Yield();
        }
        else
        {
            _ = LibC.Yield();
        }
    }

    public void Add(int descriptor) =>
        _polled = [.. _polled, new PollFd { Descriptor = descriptor, Events = PollFd.Input }];

    /// <returns>Its former index, from which later ones shift down; negative if it was absent.</returns>
    public int Remove(int descriptor)
    {
        int at = Array.FindIndex(_polled, p => p.Descriptor == descriptor);
        if (at >= 0)
        {
            _polled = [.. _polled[..at], .. _polled[(at + 1)..]];
        }
        return at;
    }

    /// <summary>Waits for input, with a timeout; returns the number of ready descriptors.</summary>
    public int Wait(long micros) =>
        OperatingSystem.IsWindows() ? WindowsWaiting.Poll(_polled, micros) : LinuxWaiting.Poll(_polled, micros);

    /// <summary>Whether the last wait found this descriptor ready; clears the flag.</summary>
    public bool TakeReady(int index)
    {
        bool ready = _polled[index].Returned != 0;
        _polled[index].Returned = 0;
        return ready;
    }

    /// <summary>Ends the current wait, or the next one. Thread-safe.</summary>
    public void Wake()
    {
        if (!OperatingSystem.IsWindows())
        {
            LinuxWaiting.Signal(_wake);
            return;
        }
        try
        {
            _wakeSocket!.Send([1]);
        }
        catch (SocketException)
        {
            // The socket's buffer is full, so the loop wakes anyway.
        }
    }

    /// <summary>Call when the first descriptor is ready.</summary>
    public void TakeWake()
    {
        if (!OperatingSystem.IsWindows())
        {
            LinuxWaiting.TakeSignal(_wake);
            return;
        }
        Span<byte> one = stackalloc byte[1];
        while (_wakeSocket!.Poll(0, SelectMode.SelectRead))
        {
            _wakeSocket.Receive(one);
        }
    }

    public void Dispose()
    {
        if (!OperatingSystem.IsWindows())
        {
            LinuxWaiting.CloseEvent(_wake);
        }
        _wakeSocket?.Dispose();
    }

    /// <summary>struct pollfd of Linux.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct PollFd
    {
        public const short Input = 1;

        public int Descriptor;
        public short Events;
        public short Returned;
    }
}

/// <summary>ppoll, eventfd and the clock.</summary>
[UnsupportedOSPlatform("windows")]
internal static unsafe class LinuxWaiting
{
    /// <summary>CLOCK_BOOTTIME continues during suspend, as leases do (<see cref="Client.ClientLease"/>).</summary>
    private const int BootTime = 7;

    private const int CloseOnExec = 0x80000;

    public static long ClockMicros()
    {
        TimeSpec time;
        _ = LibC.GetTime(BootTime, &time);
        return ((long)time.Seconds * 1_000_000) + (time.Nanos / 1000);
    }

    public static int Poll(WaitSet.PollFd[] polled, long micros)
    {
        var timeout = new TimeSpec { Seconds = (nint)(micros / 1_000_000), Nanos = (nint)(micros % 1_000_000 * 1000) };
        fixed (WaitSet.PollFd* first = polled)
        {
            return LibC.Poll(first, (nuint)polled.Length, &timeout, null);
        }
    }

    /// <param name="waits">Whether <see cref="TakeSignal"/> waits for a signal.</param>
    /// <exception cref="IOException">There is no descriptor left.</exception>
    public static int NewEvent(bool waits = false)
    {
        int descriptor = LibC.NewEvent(0, CloseOnExec | (waits ? 0 : LibC.NonBlocking));
        return descriptor >= 0 ? descriptor : throw new IOException($"eventfd: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    public static void Signal(int descriptor)
    {
        ulong one = 1;
        _ = LibC.Write(descriptor, &one, sizeof(ulong));
    }

    public static void TakeSignal(int descriptor)
    {
        ulong value;
        _ = LibC.Read(descriptor, &value, sizeof(ulong));
    }

    public static void CloseEvent(int descriptor) => _ = LibC.Close(descriptor);

    [StructLayout(LayoutKind.Sequential)]
    public struct TimeSpec
    {
        public nint Seconds;
        public nint Nanos;
    }
}

/// <summary>WSAPoll and the performance counter, which also continues during suspend.</summary>
[SupportedOSPlatform("windows")]
internal static unsafe partial class WindowsWaiting
{
    /// <summary>POLLRDNORM</summary>
    private const short Input = 0x100;

    public static long ClockMicros()
    {
        (long seconds, long rest) =
            Math.DivRem(System.Diagnostics.Stopwatch.GetTimestamp(), System.Diagnostics.Stopwatch.Frequency);
        return (seconds * 1_000_000) + (rest * 1_000_000 / System.Diagnostics.Stopwatch.Frequency);
    }

    public static int Poll(WaitSet.PollFd[] polled, long micros)
    {
        SocketPoll* sockets = stackalloc SocketPoll[polled.Length];
        for (int i = 0; i < polled.Length; i++)
        {
            sockets[i] = new SocketPoll { Socket = polled[i].Descriptor, Events = Input };
        }
        int count = WsaPoll(sockets, (uint)polled.Length, (int)((micros + 999) / 1000));
        for (int i = 0; i < polled.Length; i++)
        {
            polled[i].Returned = sockets[i].Returned;
        }
        return count;
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct SocketPoll
    {
        public nint Socket;
        public short Events;
        public short Returned;
    }

    [LibraryImport("ws2_32", EntryPoint = "WSAPoll", SetLastError = true)]
    private static partial int WsaPoll(SocketPoll* sockets, uint count, int millis);
}
