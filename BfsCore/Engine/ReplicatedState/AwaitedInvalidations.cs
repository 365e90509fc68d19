namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// The invalidations that must be acknowledged before a reply is sent; the default is none. Only the clients that it
/// names are awaited, so a dead one does not delay the replies that invalidate others.
/// </summary>
/// <param name="LastChange">Those of this change and of all earlier ones.</param>
/// <param name="Clients">A bit for each client's index modulo 64. A collision only makes a reply wait longer.</param>
internal readonly record struct AwaitedInvalidations(long LastChange, ulong Clients)
{
    public static AwaitedInvalidations Of(LeaseHolder holder, long change) => new(change, BitOf(holder));

    public AwaitedInvalidations Union(AwaitedInvalidations other) =>
        new(Math.Max(LastChange, other.LastChange), Clients | other.Clients);

    public bool IsPendingAt(LeaseHolder holder) => (Clients & BitOf(holder)) != 0 && holder.FirstPending <= LastChange;

    private static ulong BitOf(LeaseHolder holder) => 1UL << (holder.Client % 64);
}
