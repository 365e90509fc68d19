using BfsCore.State;

namespace BfsReplica.Offline;

/// <summary>Runs work that may loop forever in a damaged state. A native program cannot abort a thread.</summary>
internal static class WatchedRun
{
    /// <summary>That of a process's first thread.</summary>
    private const int StackBytes = 8 << 20;

    /// <param name="work">Gets an action that it calls after each step.</param>
    /// <returns>
    /// False if a step took too long. The state is then interrupted, and the work's thread may still run: a loop that
    /// reads no further page never notices. So the state must neither be used nor disposed.
    /// </returns>
    public static bool TryRun(PagedState state, TimeSpan stepTimeout, Action<Action> work)
    {
        long steps = 0;
        Task task = new(() => work(() => Interlocked.Increment(ref steps)));
        Thread thread = new(task.RunSynchronously, StackBytes) { IsBackground = true };
        thread.Start();
        for (long seen = 0; !thread.Join(stepTimeout); seen = Interlocked.Read(ref steps))
        {
            if (Interlocked.Read(ref steps) == seen)
            {
                state.Interrupt();
                return false;
            }
        }
        task.GetAwaiter().GetResult();
        return true;
    }
}
