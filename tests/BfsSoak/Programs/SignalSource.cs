using System.Runtime.InteropServices;

namespace BfsSoak.Programs;

/// <summary>Sends signals to one thread, as a timer would.</summary>
internal static unsafe partial class SignalSource
{
    private const int Restarting = 10, Interrupting = 12;
    private const int MaxIntervalMillis = 12, IdleMillis = 100;

    /// <summary>Signals the calling thread from now on.</summary>
    /// <param name="wanted">Polled.</param>
    public static void Start(Func<Signals> wanted)
    {
        const int RestartFlag = 0x10000000;
        Handle(Restarting, RestartFlag);
        Handle(Interrupting, flags: 0);
        nint target = pthread_self();
        new Thread(() =>
        {
            while (true)
            {
                Signals signals = wanted();
                if (signals != Signals.None)
                {
                    _ = pthread_kill(target, signals == Signals.Restart ? Restarting : Interrupting);
                }
                Thread.Sleep(signals == Signals.None ? IdleMillis : Random.Shared.Next(1, MaxIntervalMillis));
            }
        })
        { IsBackground = true }.Start();
    }

    /// <summary>Managed code cannot be a signal handler, so a harmless function of libc is.</summary>
    private static void Handle(int signal, int flags)
    {
        // struct sigaction: the handler, a mask of 128 bytes, the flags.
        const int FlagsOffset = 136;
        byte* action = stackalloc byte[152];
        *(nint*)action = NativeLibrary.GetExport(NativeLibrary.GetMainProgramHandle(), "getpid");
        *(int*)(action + FlagsOffset) = flags;
        Posix.Must(sigaction(signal, action, null), "sigaction");
    }

    [LibraryImport("libc", SetLastError = true)]
    private static partial int sigaction(int signal, byte* action, byte* former);

    [LibraryImport("libc")]
    private static partial nint pthread_self();

    [LibraryImport("libc")]
    private static partial int pthread_kill(nint thread, int signal);
}
