using System.Runtime.ExceptionServices;
using BfsReplica.Snfsd;

namespace BfsReplica.Offline;

/// <summary>Runs work on several cores. A failure is thrown as it is, when all work has ended.</summary>
internal static class Cores
{
    /// <summary>Threads that wait for the disk leave their cores to others.</summary>
    private static readonly int s_threads = Math.Min(2 * Environment.ProcessorCount, 128);

    public static void Run(params Action[] jobs)
    {
        ExceptionDispatchInfo? failure = null;
        Thread[] threads = [.. jobs.Select(job => new Thread(() =>
        {
            try
            {
                job();
            }
            catch (Exception e)
            {
                Interlocked.CompareExchange(ref failure, ExceptionDispatchInfo.Capture(e), null);
            }
        }))];
        Array.ForEach(threads, thread => thread.Start());
        Array.ForEach(threads, thread => thread.Join());
        failure?.Throw();
    }

    /// <summary>Hands the members out in ascending order, so that a disk reads nearly in sequence.</summary>
    /// <param name="work">Is given a member, and its thread's buffer for a family of pages.</param>
    public static void ForEachFamily(LargeSet families, Action<long, byte[]> work)
    {
        var turn = new Lock();
        long next = families.Next(0);
        Run([.. Enumerable.Repeat(Work, (int)Math.Min(s_threads, families.Count))]);

        void Work()
        {
            var buffer = new byte[SavedImage.FamilyBytes];
            try
            {
                for (long family = Take(); family >= 0; family = Take())
                {
                    work(family, buffer);
                }
            }
            finally
            {
                // After a failure, the other threads stop too.
                lock (turn)
                {
                    next = -1;
                }
            }
        }

        long Take()
        {
            lock (turn)
            {
                long family = next;
                if (family >= 0)
                {
                    next = families.Next(family + 1);
                }
                return family;
            }
        }
    }
}
