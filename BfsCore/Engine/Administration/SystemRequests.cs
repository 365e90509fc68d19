using BfsCore.Engine.Core;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model;

namespace BfsCore.Engine.Administration;

/// <summary>Writes this replica's own requests, and queues those of all replicas: one of each at a time.</summary>
internal sealed class SystemRequests(ReplicaCore core, PendingRequests pending, RequestRelay relay)
{
    /// <summary>A copy that arrives within this time after the execution is late, and no repetition.</summary>
    private const long LateMicros = 1_000_000;

    /// <summary>Each replica's last executed request, and until when a copy of it is late.</summary>
    private readonly (Digest Request, long UntilMicros)[] _executed = new (Digest, long)[core.N];

    /// <summary>A later request replaces an earlier one, and none may replace the one that a recovery needs.</summary>
    public bool MayWrite => core.Config.CanRecover && core.Mode.IsVoting
        && core.Mode.Recovery is not (RecoveryPhase.Estimation or RecoveryPhase.Request);

    /// <summary>A signed request, whose timestamp is the key holder's next counter value.</summary>
    public (ulong Counter, byte[] Message) Write(ReadOnlySpan<byte> operation)
    {
        ulong counter = core.Keys.NextCounter();
        byte[] request = new byte[Request.SizeFor(operation.Length, core.Format) + Request.SignatureBytes];
        int size = Request.Write(request, core.Format, new ClientId(core.Id.Value), 0, readOnly: false,
            MemberChain.Incarnation(core.Peers.Applied, core.Id), counter, Request.AllReplicas, RequestFlags.None,
            operation);
        Request.MarkSigned(request, size);
        core.Keys.SignRequest(request);
        return (counter, request);
    }

    public void NoteExecuted(in Request request, ReplicaId from) =>
        _executed[from.Value] = (request.Digest, core.NowMicros + LateMicros);

    /// <summary>
    /// The state has no record of a request that did nothing. If backups relayed its late copies, each execution would
    /// cause the next. The primary takes every copy, because a backup that has restarted may wait for it.
    /// </summary>
    public void Queue(in Request request, ReplicaId from)
    {
        (Digest executed, long untilMicros) = _executed[from.Value];
        if (request.Digest == executed && core.NowMicros < untilMicros && !core.View.IsPrimary)
        {
            core.Inbox.Drop(DropReason.Duplicate, from);
            return;
        }
        if (pending.Of(from) is { } waiting && waiting.Timestamp >= request.Timestamp)
        {
            relay.Offer(request, waiting, retransmitted: true);
            core.Inbox.Drop(DropReason.Duplicate, from);
            return;
        }
        relay.Offer(request, pending.Add(request, core.RequesterOf(from), proven: true), retransmitted: true);
    }
}
