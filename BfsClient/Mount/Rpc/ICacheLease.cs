using BfsClient.Mount.Async;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// The lease under which results may be cached: the replicas promise to report changes (docs/internals/leases.md,
/// "Leases"). Each inode is one part of the state, identified by its number.
/// </summary>
internal interface ICacheLease
{
    /// <summary>Posts the new stamp when other clients have changed something, or the lease has ended.</summary>
    EventQueue<long> Breaks { get; }

    /// <summary>For an operation that is about to be invoked. Stamps grow as other clients make changes.</summary>
    long TakeStamp();

    /// <summary>Whether a part is unchanged since a stamp, apart from this client's own mutations.</summary>
    bool Holds(uint part, long stamp);
}
