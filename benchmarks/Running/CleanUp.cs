using System.Runtime.InteropServices;

namespace BfsBench;

/// <summary>
/// Removes a run's processes, mounts and directories on completion, on failure, and on a signal (Ctrl-C, Ctrl-\,
/// SIGTERM, SIGHUP). Each cleanup runs once, in reverse order of creation.
/// </summary>
internal static class CleanUp
{
    private static readonly Lock s_lock = new();
    private static readonly List<Entry> s_entries = [];
    private static volatile bool s_aborting;

    [ThreadStatic]
    private static bool t_ends;

    /// <summary>
    /// Creates a resource and registers its cleanup, which runs when the result is disposed of, or at shutdown.
    /// </summary>
    public static IDisposable Make(Action make, Action takeAway)
    {
        while (true)
        {
            StayIfEnding();
            lock (s_lock)
            {
                if (MayMake)
                {
                    make();
                    var entry = new Entry(takeAway);
                    s_entries.Add(entry);
                    return entry;
                }
            }
        }
    }

    /// <summary>Runs the work, and cleans up however it ends.</summary>
    public static int Around(Func<int> work)
    {
        PosixSignal[] signals = [PosixSignal.SIGINT, PosixSignal.SIGTERM, PosixSignal.SIGHUP, PosixSignal.SIGQUIT];
        PosixSignalRegistration[] registrations = [.. signals.Select(s => PosixSignalRegistration.Create(s, Abort))];
        try
        {
            return work();
        }
        finally
        {
            // Failures caused by the shutdown are not reported.
            StayIfEnding();
            DoAll();
            Array.ForEach(registrations, r => r.Dispose());
        }
    }

    /// <summary>During shutdown, only cleanup code may create resources.</summary>
    public static bool MayMake => !s_aborting || t_ends;

    /// <summary>Blocks a thread that may no longer create resources.</summary>
    public static void StayIfEnding()
    {
        if (!MayMake)
        {
            Thread.Sleep(Timeout.Infinite);
        }
    }

    private static void Abort(PosixSignalContext context)
    {
        context.Cancel = true;
        lock (s_lock)
        {
            if (s_aborting)
            {
                return;
            }
            t_ends = s_aborting = true;
        }
        Console.Error.WriteLine("\nbfs bench: stopping, and taking away what was made ...");
        ChildProgram.EndAll();
        DoAll();
        Environment.Exit(context.Signal == PosixSignal.SIGINT ? 130 : 143);
    }

    private static void DoAll()
    {
        while (true)
        {
            Entry last;
            lock (s_lock)
            {
                if (s_entries.Count == 0)
                {
                    return;
                }
                last = s_entries[^1];
            }
            last.Dispose();
        }
    }

    private sealed class Entry(Action action) : IDisposable
    {
        private readonly Lock _once = new();
        private bool _done;

        public void Dispose()
        {
            // A concurrent shutdown finds this entry, and waits here until it is done.
            lock (_once)
            {
                if (_done)
                {
                    return;
                }
                _done = true;
                bool ends = t_ends;
                t_ends = true;
                try
                {
                    action();
                }
                catch (Exception e) when (e is IOException or UnauthorizedAccessException or BenchException
                    or InvalidOperationException)
                {
                    // Continue with the remaining cleanups.
                    Console.Error.WriteLine("bfs bench: " + e.Message);
                }
                finally
                {
                    t_ends = ends;
                    lock (s_lock)
                    {
                        s_entries.Remove(this);
                    }
                }
            }
        }
    }
}
