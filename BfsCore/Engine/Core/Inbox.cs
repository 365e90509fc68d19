using BfsCore.Messages.Authentication;

namespace BfsCore.Engine.Core;

/// <summary>
/// The way into a replica: authenticates messages of other replicas, and accounts for what is dropped.
/// </summary>
internal sealed class Inbox(ReplicaId id, ReplicaClock clock, ReplicaKeys keys, ViewTimeouts timeouts,
    PeerMonitor peers, Observations observations, ReplicaCounters counters, IReplicaEvents events)
{
    /// <summary>Where the present message came from.</summary>
    public SourceAddress Source { get; private set; }

    public void Begin(SourceAddress source) => Source = source;

    /// <summary>Checks the authenticator of a message to all replicas; drops the message if it is wrong.</summary>
    public bool Verify(ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> authenticator)
    {
        if (!Accept(from, header, authenticator, from != id && keys.VerifyReplica(from, header, authenticator)))
        {
            return false;
        }
        timeouts.Heard(from, clock.Micros);
        return true;
    }

    /// <summary>The same for the MAC of a message to this replica alone.</summary>
    public bool VerifyDirect(ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> mac) =>
        Accept(from, header, mac, from != id && keys.VerifyFrom(from, header, mac));

    /// <summary>The sender of the present message may have other keys than this replica.</summary>
    public void RequestKeys(int principal) => keys.OnKeyTrouble(principal, Source, clock.Micros);

    public void Drop(DropReason reason, int? sender = null)
    {
        counters.Count(reason);
        events.MessageDropped(reason, sender);
    }

    public void Drop(DropReason reason, ReplicaId sender) => Drop(reason, sender.Value);

    public void Drop(DropReason reason, ClientId sender) => Drop(reason, sender.Value);

    private bool Accept(ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> proof, bool authentic)
    {
        if (authentic)
        {
            peers.Heard(from, clock.Micros);
            observations.OnAuthentic(from);
            return true;
        }
        Drop(DropReason.BadMac, from);
        RequestKeys(from.Value);
        observations.OnBadMac(from, header, proof);
        return false;
    }
}
