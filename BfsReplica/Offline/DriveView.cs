using BfsCore.State;
using BfsReplica.Snfsd;

namespace BfsReplica.Offline;

/// <summary>One thread's access to an <see cref="OfflineDrive"/>, which only reads.</summary>
/// <param name="IsDamagedAt">Whether the page at an offset of the region fails its digest.</param>
internal sealed record DriveView(StateRegion Region, Volume Volume, UsedPages Used, Func<long, bool> IsDamagedAt);
