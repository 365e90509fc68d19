using System.Runtime.ExceptionServices;
using Mono.Unix.Native;

namespace BfsTests;

/// <summary>
/// Work that needs all processors for minutes, behind everything else: tests that run at the same time, with clusters
/// and their time-outs, hardly notice it.
/// </summary>
internal static class Background
{
    private const int LowestPriority = 19;

    /// <summary>
    /// As <see cref="Parallel.For(int, int, Action{int})"/> from 0, on threads of the lowest priority; the first
    /// exception ends it.
    /// </summary>
    public static void For(int count, Action<int> body)
    {
        int next = -1;
        Exception? failure = null;
        Thread[] threads = [.. Enumerable.Range(0, Environment.ProcessorCount).Select(_ => new Thread(Work))];
        Array.ForEach(threads, t => t.Start());
        Array.ForEach(threads, t => t.Join());
        if (failure is not null)
        {
            ExceptionDispatchInfo.Throw(failure);
        }

        void Work()
        {
            // Linux has a priority for each thread.
            _ = Syscall.nice(LowestPriority);
            try
            {
                for (int i; failure is null && (i = Interlocked.Increment(ref next)) < count;)
                {
                    body(i);
                }
            }
            catch (Exception e)
            {
                Interlocked.CompareExchange(ref failure, e, null);
            }
        }
    }
}
