using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Leases: clients keep results, and are told what changes before anybody sees it (docs/protocol.md, "Leases").
/// </summary>
public sealed partial class Replica
{
    private readonly LeaseTable _leases;
    private long _startMicros;

    /// <summary>What was promised before this start is forgotten. Nothing was, if no client was known.</summary>
    private void StartLeases()
    {
        _startMicros = _now.MonotonicMicros;
        _leases.Tick(_startMicros);
        if ((_keys.HadClients || IsSilent) && LeasesAreSafe)
        {
            _leases.BeQuietSince(_startMicros);
        }
    }

    /// <summary>
    /// Every certificate of a reply has a correct replica in common with any quorum that promised something. Without
    /// the read-only optimisation f+1 replies are enough for one (§5.1.3).
    /// </summary>
    private bool LeasesAreSafe => _config.ReadOnlyOptimization;

    /// <summary>
    /// Changes came with a state that others executed. A replica that had lost its own may have promised something
    /// before.
    /// </summary>
    private void OnStateFetched()
    {
        // Its requests may have executed in other batches than here; clients retransmit them.
        _answering.Clear();
        _leases.EverythingChanges();
        if (LeasesAreSafe)
        {
            _leases.BeQuietSince(_startMicros);
        }
    }

    private void OnLease(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!Lease.TryParse(message, out Lease lease))
        {
            Drop(DropReason.Malformed);
            return;
        }
        int client = _config.ClientIndex(lease.Client);
        if (client < 0)
        {
            Drop(DropReason.UnknownClient);
            return;
        }
        if (!_keys.VerifyFromClient(client, lease.Header, lease.Mac))
        {
            Drop(DropReason.BadMac);
            _keys.OnKeyTrouble(lease.Client.Value, source, _now.MonotonicMicros);
            return;
        }
        if (LeasesAreSafe)
        {
            // Who is out of agreement may have to fetch the state, again and again, and each time clients would lose
            // what rests on its word.
            _leases.OnLease(client, lease, grants: _viewActive);
            SendReadyReplies();
        }
    }

    private void SendGrant(LeaseHolder holder, bool renews)
    {
        ClientId client = _config.Clients[holder.Client].Id;
        int size = holder.WriteGrant(_outbox.Buffer, renews, client, Id);
        _outbox.Tell(holder.Client, _outbox.Buffer.AsSpan(0, size), size - MessageHeader.TagBytes);
    }

    private void RunLeases()
    {
        _leases.Tick(_now.MonotonicMicros);
        SendReadyReplies();
    }

    /// <summary>Replies that waited until clients knew what they show.</summary>
    private void SendReadyReplies()
    {
        while (_leases.TryTakeReady(out int place))
        {
            ReplyAfterLeases(place);
        }
    }
}
