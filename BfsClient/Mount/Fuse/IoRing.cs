using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// An io_uring of one thread. The kernel processes it, and touches its buffers, only within <see cref="Enter"/>.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class IoRing : IDisposable
{
    /// <summary>The most submissions that can wait for <see cref="Enter"/>.</summary>
    public const int Depth = 32;

    // The numbers are those of include/uapi/linux/io_uring.h.
    private const nint SetupCall = 425, EnterCall = 426, RegisterCall = 427;
    private const uint Disabled = 1 << 6, SubmitAll = 1 << 7, LongSubmissions = 1 << 10, SingleIssuer = 1 << 12;
    private const uint DeferWork = 1 << 13, NoIndexArray = 1 << 16;
    private const uint GetEvents = 1 << 0, HasTimeout = 1 << 3, NoIoWait = 1 << 7;
    private const uint CanDoWithoutIoWait = 1 << 17;
    private const nint EnableRings = 12;
    private const nint SubmissionsOffset = 0x10000000;

    private readonly Parameters _layout;
    private readonly SafeHandle _descriptor;
    private readonly MappedMemory _rings;
    private readonly MappedMemory _submissions;

    /// <exception cref="IOException">The system has no io_uring for this process.</exception>
    public IoRing()
    {
        Parameters layout = new()
        {
            Flags = Disabled | SubmitAll | LongSubmissions | SingleIssuer | DeferWork | NoIndexArray,
        };
        _descriptor = Native.Own((int)Native.Call(SetupCall, Depth, (nint)(&layout)), "io_uring_setup");
        _layout = layout;
        _rings = MappedMemory.Of(_descriptor, 0, layout.Completions + (layout.CompletionCount * sizeof(Completion)));
        _submissions = MappedMemory.Of(_descriptor, SubmissionsOffset, Depth * sizeof(Submission));
    }

    public int FreeSlots => Depth - (int)(Word(_layout.SubmittedTail) - Word(_layout.SubmittedHead));

    /// <summary>Enables the ring for the calling thread.</summary>
    public void Take() =>
        Native.Check((int)Native.Call(RegisterCall, _descriptor.Number(), EnableRings), "io_uring_register");

    /// <summary>The next <see cref="Enter"/> hands it to the kernel.</summary>
    public void Add(in Submission submission)
    {
        while (FreeSlots == 0)
        {
            Enter(TimeSpan.Zero);
        }
        ((Submission*)_submissions.Start)[Word(_layout.SubmittedTail)++ % Depth] = submission;
    }

    /// <summary>Submits, and waits for a completion.</summary>
    /// <param name="timeout">Zero: only collects completions; null: no timeout.</param>
    public void Enter(TimeSpan? timeout)
    {
        // Otherwise a processor counts as in iowait whenever the drive is idle.
        uint flags = GetEvents | HasTimeout | ((_layout.Features & CanDoWithoutIoWait) != 0 ? NoIoWait : 0);
        (long seconds, long ticks) = Math.DivRem(timeout.GetValueOrDefault().Ticks, TimeSpan.TicksPerSecond);
        long* timespec = stackalloc long[] { seconds, ticks * TimeSpan.NanosecondsPerTick };
        long* waiting = stackalloc long[] { 0, 0, timeout is null ? 0 : (long)timespec };
        // The kernel needs several steps for a request, and takes them only while more completions are wanted
        // (__io_run_local_work).
        uint wanted = timeout == TimeSpan.Zero ? _layout.CompletionCount : 1;
        int result = (int)Native.Call(EnterCall, _descriptor.Number(), Depth - FreeSlots, (nint)wanted, (nint)flags,
            (nint)waiting, 3 * sizeof(long));
        if (result < 0
            && Marshal.GetLastPInvokeError() is not (Native.EINTR or Native.ETIME or Native.EAGAIN or Native.EBUSY))
        {
            Native.Check(result, "io_uring_enter");
        }
    }

    public bool TryTake(out Completion completion)
    {
        ref uint head = ref Word(_layout.CompletedHead);
        bool isThere = head != Volatile.Read(ref Word(_layout.CompletedTail));
        completion = isThere
            ? ((Completion*)(_rings.Start + _layout.Completions))[head++ % _layout.CompletionCount] : default;
        return isThere;
    }

    public void Dispose()
    {
        _submissions.Dispose();
        _rings.Dispose();
        _descriptor.Dispose();
    }

    private ref uint Word(uint offset) => ref *(uint*)(_rings.Start + offset);

    /// <summary>struct io_uring_sqe, with a struct fuse_uring_cmd_req as its command.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 128)]
    public struct Submission
    {
        public const byte Read = 22;
        public const byte DeviceCommand = 46;

        [FieldOffset(0)] public byte Operation;
        [FieldOffset(4)] public int Descriptor;
        [FieldOffset(8)] public uint Command;
        [FieldOffset(16)] public void* Address;
        [FieldOffset(24)] public uint Length;

        /// <summary>Comes back in the completion.</summary>
        [FieldOffset(32)] public long Tag;

        [FieldOffset(56)] public ulong Unique;
        [FieldOffset(64)] public ushort Queue;
    }

    /// <summary>struct io_uring_cqe.</summary>
    /// <param name="Result">An error number if it is negative.</param>
    [StructLayout(LayoutKind.Sequential, Size = 16)]
    public readonly record struct Completion(long Tag, int Result);

    /// <summary>struct io_uring_params. What follows the features are offsets into the rings' memory.</summary>
    [StructLayout(LayoutKind.Explicit, Size = 120)]
    private struct Parameters
    {
        [FieldOffset(4)] public uint CompletionCount;
        [FieldOffset(8)] public uint Flags;
        [FieldOffset(20)] public uint Features;
        [FieldOffset(40)] public uint SubmittedHead;
        [FieldOffset(44)] public uint SubmittedTail;
        [FieldOffset(80)] public uint CompletedHead;
        [FieldOffset(84)] public uint CompletedTail;
        [FieldOffset(100)] public uint Completions;
    }
}
