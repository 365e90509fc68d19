using BfsClient.Mount.Statistics;

namespace BfsTests.Watching;

internal static class Snapshots
{
    public static RelaySnapshot Of(CallCounters counters, long uptimeMicros) => new()
    {
        Client = 1024,
        MountPoint = "/drive",
        Pid = 1,
        UptimeMicros = uptimeMicros,
        Operations = counters.Copy(),
        BytesRead = counters.BytesRead,
        BytesWritten = counters.BytesWritten,
        CacheHits = counters.CacheHits,
        CacheMisses = counters.CacheMisses,
        Waiting = [],
        Misbehavior = [],
    };
}
