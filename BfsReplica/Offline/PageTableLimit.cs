using System.Globalization;

namespace BfsReplica.Offline;

/// <summary>
/// Bounds the kernel's page tables, which it never reclaims by itself. They take 2 GB for each terabyte of a mapping
/// that was read, even if only one page in 512 was.
/// </summary>
internal sealed class PageTableLimit : IDisposable
{
    private const long MaxGrowthBytes = 32 << 20;
    private const string Field = "VmPTE:";

    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(100);

    private readonly ManualResetEventSlim _stop = new();
    private readonly Thread _thread;

    /// <param name="release">Frees page tables; it is called on another thread.</param>
    public PageTableLimit(Action release)
    {
        _thread = new Thread(() => Watch(release)) { IsBackground = true };
        _thread.Start();
    }

    public void Dispose()
    {
        _stop.Set();
        _thread.Join();
        _stop.Dispose();
    }

    private void Watch(Action release)
    {
        for (long kept = 0; !_stop.Wait(s_interval);)
        {
            if (TableBytes() > kept + MaxGrowthBytes)
            {
                release();
                kept = TableBytes();
            }
        }
    }

    /// <returns>Zero if the system does not tell.</returns>
    private static long TableBytes()
    {
        try
        {
            string? line = File.ReadLines("/proc/self/status")
                .FirstOrDefault(line => line.StartsWith(Field, StringComparison.Ordinal));
            return line is null ? 0 : long.Parse(line[Field.Length..^"kB".Length], CultureInfo.InvariantCulture) << 10;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return 0;
        }
    }
}
