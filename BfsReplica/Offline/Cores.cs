using System.Runtime.ExceptionServices;
using BfsReplica.FileService.Diagnostics.Tables;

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
    public static void ForEach(LargeSet members, Action<long> work) =>
        ForEach(members, bufferBytes: 0, (member, _) => work(member));

    /// <summary>The same, and each thread has a buffer for a family of pages.</summary>
    public static void ForEachFamily(LargeSet families, Action<long, byte[]> work) =>
        ForEach(families, SavedImage.FamilyBytes, work);

    private static void ForEach(LargeSet members, int bufferBytes, Action<long, byte[]> work)
    {
        var turn = new Lock();
        long next = members.Next(0);
        Run([.. Enumerable.Repeat(Work, (int)Math.Min(s_threads, members.Count))]);

        void Work()
        {
            var buffer = new byte[bufferBytes];
            try
            {
                for (long member = Take(); member >= 0; member = Take())
                {
                    work(member, buffer);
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
                long member = next;
                if (member >= 0)
                {
                    next = members.Next(member + 1);
                }
                return member;
            }
        }
    }
}
