namespace BfsClient.FileSystem;

/// <summary>
/// Until when results may be kept: replicas have promised to tell of changes (docs/protocol.md, "Leases"). An inode and
/// all that belongs to it is one part, named by its number.
/// </summary>
public interface IResultLease
{
    /// <summary>
    /// For an operation that is about to be invoked, whose result is to be kept. Stamps grow with what others change.
    /// </summary>
    long TakeStamp();

    /// <summary>Whether a part is now as it was at a stamp, but for what this client changed itself.</summary>
    bool Holds(uint part, long stamp);

    /// <summary>Called when others have changed something.</summary>
    Action? Changed { get; set; }
}
