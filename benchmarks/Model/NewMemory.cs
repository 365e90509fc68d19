using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// Measures the cost of page faults on fresh memory, and on memory that was just freed. A virtual machine may have to
/// get fresh pages from its host, which can cost more than using them. Writing a file needs many, in the caches of the
/// client and of every replica.
/// </summary>
internal static class NewMemory
{
    private const int Bytes = 1 << 30;
    private const int PageBytes = 4096;

    /// <summary>Milliseconds for one MiB.</summary>
    public static (double New, double Again) Measure() => (TouchMillis(), TouchMillis());

    private static unsafe double TouchMillis()
    {
        byte* memory = Posix.MapMemory(Bytes);
        try
        {
            long start = Stopwatch.GetTimestamp();
            for (long at = 0; at < Bytes; at += PageBytes)
            {
                memory[at] = 1;
            }
            return Stopwatch.GetElapsedTime(start).TotalMilliseconds / (Bytes >> 20);
        }
        finally
        {
            Posix.UnmapMemory(memory, Bytes);
        }
    }
}
