using BfsClient.Mount.Async;

namespace BfsClient.Mount.Rpc;

/// <summary>Adapts the lease of an invoker that was written against a release.</summary>
internal sealed class ReleasedLease : ICacheLease
{
    private readonly IResultLease _lease;

    private ReleasedLease(IResultLease lease)
    {
        _lease = lease;
        lease.Changed = () => Breaks.Post(lease.TakeStamp());
    }

    public EventQueue<long> Breaks { get; } = new();

    /// <summary>An invoker's lease, in either form; null if it has none.</summary>
    public static ICacheLease? Of(IInvoker invoker) =>
        invoker as ICacheLease ?? (invoker is IResultLease lease ? new ReleasedLease(lease) : null);

    public long TakeStamp() => _lease.TakeStamp();

    public bool Holds(uint part, long stamp) => _lease.Holds(part, stamp);
}
