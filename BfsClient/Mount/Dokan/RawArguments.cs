using System.Reflection;
using System.Runtime.InteropServices;
using BfsClient.Mount.Windows;
using DokanNet;

namespace BfsClient.Mount.Dokan;

/// <summary>
/// Arguments that DokanNet or Dokan's library drops. Three entries of the library's table of callbacks
/// (DOKAN_OPERATIONS) are replaced by ones that record them for the calling thread and then call DokanNet's.
/// </summary>
internal sealed unsafe class RawArguments
{
    /// <summary>In place of a time: the handle's writes leave the time alone ([MS-FSCC] section 2.4.7).</summary>
    private const long StopUpdating = -1;
    private const long ResumeUpdating = -2;

    private const int CreateEntry = 0;
    private const int SetTimesEntry = 10;
    private const int LockEntry = 16;

    /// <summary>Offsets in DOKAN_FILE_INFO, DOKAN_IO_EVENT and EVENT_CONTEXT of Dokany 2.0.6 to 2.3.1.</summary>
    private const int EventInInfo = 8, InfoInEvent = 32, RequestInEvent = 80, FlagsInRequest = 20;

    [ThreadStatic]
    private static CreateOptions s_options;

    [ThreadStatic]
    private static long s_writeTime;

    [ThreadStatic]
    private static LockOptions s_lockOptions;

    // The library calls these for as long as the drive is mounted.
    private readonly CreateCall _create;
    private readonly SetTimesCall _setTimes;
    private readonly LockCall _lock;

    public RawArguments(DokanInstance instance)
    {
        // DokanNet does not expose the table. Its version is pinned, and every test of DokanTests runs this.
        var memory = (SafeHandle)typeof(DokanInstance)
            .GetProperty("DokanOperations", BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(instance)!;
        nint* table = (nint*)memory.DangerousGetHandle();
        (nint create, nint setTimes) = (table[CreateEntry], table[SetTimesEntry]);
        _create = (name, security, access, attributes, share, disposition, options, info) =>
        {
            s_options = (CreateOptions)options;
            return ((delegate* unmanaged<nint, nint, uint, uint, uint, uint, uint, nint, uint>)create)(name, security,
                access, attributes, share, disposition, options, info);
        };
        _setTimes = (name, created, accessed, written, info) =>
        {
            s_writeTime = *written;
            // DokanNet refuses the whole call for a time of -2.
            long* times = stackalloc long[] { Plain(*created), Plain(*accessed), Plain(*written) };
            return ((delegate* unmanaged<nint, long*, long*, long*, nint, uint>)setTimes)(name, times, times + 1,
                times + 2, info);
        };
        nint lockFile = table[LockEntry];
        _lock = (name, offset, length, info) =>
        {
            s_lockOptions = OptionsOfLock((byte*)info);
            return ((delegate* unmanaged<nint, long, long, nint, uint>)lockFile)(name, offset, length, info);
        };
        table[LockEntry] = Marshal.GetFunctionPointerForDelegate(_lock);
        table[CreateEntry] = Marshal.GetFunctionPointerForDelegate(_create);
        table[SetTimesEntry] = Marshal.GetFunctionPointerForDelegate(_setTimes);

        static long Plain(long time) => time is StopUpdating or ResumeUpdating ? 0 : time;
    }

    private delegate uint CreateCall(nint name, nint security, uint access, uint attributes, uint share,
        uint disposition, uint options, nint info);

    private delegate uint SetTimesCall(nint name, long* created, long* accessed, long* written, nint info);

    private delegate uint LockCall(nint name, long offset, long length, nint info);

    /// <summary>Of the LockFile that this thread serves.</summary>
    public static LockOptions LockOptions => s_lockOptions;

    /// <summary>Of the CreateFile that this thread serves.</summary>
    public static CreateOptions Options => s_options;

    /// <summary>What the SetFileTime that this thread serves says about later writes, if anything.</summary>
    public static bool? KeepsWriteTime =>
        s_writeTime switch { StopUpdating => true, ResumeUpdating => false, _ => null };

    /// <summary>
    /// Reads whether a lock is shared or may wait, which the library of Dokany 2 does not pass on. Its DOKAN_FILE_INFO
    /// is part of its event, which points to the driver's request. If the layout differs, assumes the options of
    /// LockFile: exclusive, without waiting.
    /// </summary>
    private static LockOptions OptionsOfLock(byte* info)
    {
        const LockOptions all = LockOptions.Exclusive | LockOptions.FailImmediately;
        byte* ioEvent = *(byte**)(info + EventInInfo);
        return ioEvent + InfoInEvent == info
            ? *(LockOptions*)(*(byte**)(ioEvent + RequestInEvent) + FlagsInRequest) & all : all;
    }
}
