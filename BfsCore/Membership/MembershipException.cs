using BfsCore.Model.Configuration;

namespace BfsCore.Hosting;

/// <summary>A membership change failed; the message says why, and what to do.</summary>
public sealed class MembershipException : Exception
{
    public MembershipException() { }
    public MembershipException(string message) : base(message) { }
    public MembershipException(string message, Exception inner) : base(message, inner) { }

    /// <summary>The change was sent and not refused: the replicas may yet execute it.</summary>
    internal bool MayStillHappen { get; init; }

    /// <summary>Null unless the change itself is refused.</summary>
    internal RefusalReason? Reason { get; init; }

    internal static MembershipException For(Refusal refusal) => new(refusal.Message) { Reason = refusal.Reason };
}
