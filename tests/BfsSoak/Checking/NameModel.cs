namespace BfsSoak.Checking;

/// <summary>A path that renames give to one version of a file after another.</summary>
internal sealed class NameModel
{
    /// <summary>Marks an open through a directory or a symbolic link that gets replaced.</summary>
    public const string Indirect = "indirect";

    /// <summary>The version of no file.</summary>
    public const string Missing = "0";

    /// <summary>entry_timeout, and as much again for the clocks of the kernel and the history.</summary>
    private const double CachedSeconds = 2;

    private readonly List<Lookup> _lookups = [];

    /// <summary>A call that may leave the path in the cache of its mount's kernel.</summary>
    public sealed record Lookup(MountState Mount, Line Began)
    {
        public double Ended { get; set; } = double.PositiveInfinity;
    }

    public Register Versions { get; } = new(Missing);

    public Lookup Begin(MountState mount, Line line)
    {
        _lookups.RemoveAll(l => l.Mount == mount && l.Ended < line.Entry.Seconds - CachedSeconds);
        _lookups.Add(new Lookup(mount, line));
        return _lookups[^1];
    }

    /// <summary>
    /// The beginning of the earliest call whose result the kernel may still have cached. The timeout runs from the end
    /// of that call, however long it took.
    /// </summary>
    public Line EarliestCached(MountState mount) => _lookups.First(l => l.Mount == mount).Began;
}
