using BfsCore;
using BfsCore.State;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline;

/// <summary>One thread's access to an <see cref="OfflineDrive"/>, which only reads.</summary>
/// <param name="IsDamagedAt">Whether the page at an offset of the region fails its digest.</param>
internal sealed record DriveView(StateRegion Region, Volume Volume, UsedPages Used, Func<long, bool> IsDamagedAt)
{
    /// <summary>Whether a check has found a slot's fragment damaged.</summary>
    public Func<long, bool> HasDamagedFragment { get; init; } = _ => false;

    /// <summary>What the service's own code throws if its tables lead nowhere.</summary>
    public static bool IsOfInvalidStructure(Exception e) =>
        e is BfsAssertException or ArgumentException or IndexOutOfRangeException or OverflowException;
}
