using System.Diagnostics;

namespace BfsBench;

/// <summary>A program that overwrites a small file each millisecond, and notices when it is held up.</summary>
internal sealed class SteadyWriter
{
    private const int Files = 50;

    /// <summary>Long enough for a mount to get its delegation, and to fill its cache.</summary>
    private static readonly TimeSpan s_leadTime = TimeSpan.FromMilliseconds(300);

    private readonly byte[] _block = new byte[4096];
    private readonly string[] _paths;
    private volatile bool _isTimed;
    private volatile bool _isOver;

    /// <summary>Creates all its files, so that it needs no more space later.</summary>
    public SteadyWriter(string mountPoint)
    {
        string directory = Directory.CreateDirectory(Path.Combine(mountPoint, "writer")).FullName;
        _paths = [.. Enumerable.Range(0, Files).Select(i => Path.Combine(directory, $"{i}"))];
        Array.Fill(_block, (byte)1);
        Array.ForEach(_paths, path => File.WriteAllBytes(path, _block));
    }

    /// <summary>The longest time from open to close while the work was done.</summary>
    public double LongestMillis(Action work)
    {
        (_isTimed, _isOver) = (false, false);
        Task<double> writing = Task.Factory.StartNew(Write, TaskCreationOptions.LongRunning);
        try
        {
            Thread.Sleep(s_leadTime);
            _isTimed = true;
            work();
        }
        finally
        {
            _isOver = true;
        }
        return writing.GetAwaiter().GetResult();
    }

    private double Write()
    {
        double longest = 0;
        for (int i = 0; !_isOver; i++, Thread.Sleep(1))
        {
            _block[0]++;
            long start = Stopwatch.GetTimestamp();
            int file = Posix.Open(_paths[i % Files], Posix.WriteOnly);
            Posix.Write(file, _block);
            Posix.Close(file);
            longest = _isTimed ? Math.Max(longest, Stopwatch.GetElapsedTime(start).TotalMilliseconds) : 0;
        }
        return longest;
    }
}
