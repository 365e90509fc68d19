using BfsCore.Net.Calls;

namespace BfsDrive.Sessions;

/// <summary>
/// The query of a question that needs a member's key. Its contents and its answer are sealed once more, under the key
/// of the <see cref="SessionTicket"/>, so that other machines with cluster.json can neither read nor forge them.
/// </summary>
/// <param name="Id">Random. It binds the answer to this query, so that an earlier answer cannot be replayed.</param>
/// <param name="Contents">Sealed JSON; null if the question has no arguments.</param>
internal readonly record struct MemberCall(byte[]? Ticket, ulong Id, byte[]? Contents = null)
{
    /// <summary>What contents or an answer are sealed with, beside the key.</summary>
    public byte[] ContextOf(Topic topic) => [(byte)topic, .. BitConverter.GetBytes(Id)];
}

/// <summary>A mount's word that it runs, or that it has ended.</summary>
/// <param name="KeyCounter">Of its last NEW-KEY. With <paramref name="Serial"/>, it orders a client's beacons.</param>
/// <param name="Snapshot">The name of the snapshot, if it shows only one.</param>
internal sealed record Beacon(ulong KeyCounter, ulong Serial, bool IsMounted, string? Host, string? MountPoint,
    string? Snapshot = null)
{
    public Beacon Bounded() => this with
    {
        Host = SessionReport.Bounded(Host),
        MountPoint = SessionReport.Bounded(MountPoint),
        Snapshot = SessionReport.Bounded(Snapshot),
    };
}
