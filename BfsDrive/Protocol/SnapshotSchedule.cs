using System.Runtime.InteropServices;

namespace BfsDrive.Protocol;

/// <summary>The periods of a schedule. Frozen numbers.</summary>
[Flags]
internal enum SnapshotPeriods : byte
{
    None = 0,
    Minutely = 1,
    Hourly = 2,
    Daily = 4,
    Weekly = 8,
}

/// <summary>How many snapshots of each period the replicas keep; with 0 they take none.</summary>
/// <param name="KeepNanos">The minimum age of each snapshot that is taken from now on, whoever requests it.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct SnapshotSchedule(ushort Minutely, ushort Hourly, ushort Daily, ushort Weekly,
    long KeepNanos)
{
    /// <summary>Of all periods together: half of what fits, as some may outlive their count.</summary>
    public const int MaxKept = SnapshotWire.MaxPerOrigin / 2;

    /// <summary>Ten years.</summary>
    public const long MaxKeepNanos = 3653 * 86_400 * 1_000_000_000L;

    public bool IsValid => Minutely + Hourly + Daily + Weekly <= MaxKept && KeepNanos is >= 0 and <= MaxKeepNanos;

    public int KeptOf(SnapshotPeriods period) => period switch
    {
        SnapshotPeriods.Minutely => Minutely,
        SnapshotPeriods.Hourly => Hourly,
        SnapshotPeriods.Daily => Daily,
        _ => Weekly,
    };

    public void Write(ref WireWriter writer)
    {
        writer.U16(Minutely);
        writer.U16(Hourly);
        writer.U16(Daily);
        writer.U16(Weekly);
        writer.I64(KeepNanos);
    }

    public static SnapshotSchedule Read(ref WireReader reader) =>
        new(reader.U16(), reader.U16(), reader.U16(), reader.U16(), reader.I64());
}
