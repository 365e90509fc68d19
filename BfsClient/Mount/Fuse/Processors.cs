using System.Globalization;
using System.Numerics;

namespace BfsClient.Mount.Fuse;

/// <summary>The machine's processors, as the kernel numbers them.</summary>
[SupportedOSPlatform("linux")]
internal static unsafe class Processors
{
    /// <summary>A bit for each of the 8,192 that Linux can have.</summary>
    private const int SetWords = 128;

    /// <summary>Includes those that may be hot-plugged later.</summary>
    public static int Possible => Count(File.ReadAllText("/sys/devices/system/cpu/possible"));

    /// <summary>Whether this thread may run on all online processors.</summary>
    public static bool AllAreAllowed
    {
        get
        {
            ulong* set = stackalloc ulong[SetWords];
            Native.Check(Native.GetAffinity(0, SetWords * sizeof(ulong), set), "sched_getaffinity");
            return new Span<ulong>(set, SetWords).ToArray().Sum(BitOperations.PopCount)
                >= Count(File.ReadAllText("/sys/devices/system/cpu/online"));
        }
    }

    /// <summary>Pins this thread to a processor, if that is online.</summary>
    public static void BindTo(int processor)
    {
        ulong* set = stackalloc ulong[SetWords];
        set[processor / 64] = 1UL << (processor % 64);
        _ = Native.SetAffinity(0, SetWords * sizeof(ulong), set);
    }

    /// <param name="list">Like "0-3,8".</param>
    internal static int Count(string list) => list.Split(',')
        .Select(range => Array.ConvertAll(range.Split('-'), end => int.Parse(end, CultureInfo.InvariantCulture)))
        .Sum(ends => ends[^1] - ends[0] + 1);
}
