using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>REQUEST messages: authentication, the queue, read-only operations (§3.2.2, §5.1.3, §5.5).</summary>
public sealed partial class Replica
{
    /// <summary>A request is passed on to the primary no more often than this, microseconds.</summary>
    private const long RelayMicros = 10_000;

    private readonly DeferredReads _deferredReads;

    // The digests of the blocks of the request that is being handled.
    private readonly Digest[] _blocks = new Digest[ContentDigest.BlocksIn(Limits.MaxOperationBytes)];

    private void OnRequest(ReadOnlySpan<byte> message, SourceAddress source) =>
        HandleRequest(message, source, relayedBy: -1);

    private void HandleRequest(ReadOnlySpan<byte> message, SourceAddress source, int relayedBy)
    {
        if (!Request.TryParse(message, _format, out Request request))
        {
            Drop(DropReason.Malformed);
            return;
        }
        int client = _config.RequesterIndex(request.Client, request.Slot);
        if (client < 0)
        {
            Drop(DropReason.UnknownClient);
            return;
        }
        int payer = relayedBy >= 0 ? relayedBy : _n + client;
        if (IsReplica(client) && Estimating)
        {
            Drop(DropReason.Stale);
            return;
        }
        bool rightMac = HasRightMac(request, client);
        bool proven = rightMac ? _format.Signed : HasRightSignature(request, payer);
        bool authentic = rightMac || proven;
        if (!(rightMac && _keys.KnowsClient(client)) && relayedBy < 0 && !IsReplica(client))
        {
            // Without its present key there is no replying to it either, however it proves its request.
            _keys.OnKeyTrouble(request.Client.Value, source, _now.MonotonicMicros);
        }
        if (!authentic)
        {
            Drop(DropReason.BadMac);
            DemandSignature(request, client);
            if (_incompleteBatches == 0)
            {
                return;
            }
        }
        if (!request.DigestIsRight(_blocks, out request))
        {
            Drop(DropReason.BadDigest);
            return;
        }
        if (!request.ReadOnly && _incompleteBatches > 0)
        {
            SupplyToLog(request, client, authentic);
        }
        if (IsReplica(client))
        {
            OnReplicaRequest(request, client, proven);
        }
        else if (authentic && request.ReadOnly)
        {
            OnReadOnlyRequest(request, client);
        }
        else if (authentic)
        {
            OnOrderedRequest(request, client, payer, proven);
        }
    }

    private void OnOrderedRequest(in Request request, int client, int payer, bool proven)
    {
        bool again = (request.Flags & RequestFlags.Retransmission) != 0;
        // A reply table that is being replaced tells nothing; execution will look again.
        int order = StateIsWhole
            ? _execution.Replies.Compare(client, request.Slot, request.Session, request.Timestamp) : 1;
        if (order <= 0)
        {
            // Look in the reply table first: an executed request starts no timer (pitfall 7).
            AnswerExecuted(request, client, order);
            return;
        }
        bool suspected = _standing[client].Suspected;
        if (suspected && !proven
            && !(proven = IsKnownProven(request, client) || HasSignedItself(request, client, payer)))
        {
            Drop(request.Signed ? DropReason.BadSignature : DropReason.Unsigned);
            DemandSignature(request, client);
            return;
        }
        ref StoredRequest? place = ref _pending[(client * _config.SlotsPerClient) + request.Slot];
        if (place is { } waiting)
        {
            if (waiting.Digest == request.Digest)
            {
                waiting.WantsFullReply |= again;
                KeepSignature(waiting, request, proven);
                Relay(request, waiting, again);
                Drop(DropReason.Duplicate);
                return;
            }
            if (waiting.Session > request.Session
                || (waiting.Session == request.Session && waiting.Timestamp >= request.Timestamp))
            {
                Drop(DropReason.Stale);
                return;
            }
            Forget(ref place);
        }
        place = _pool.Keep(request, client, authentic: true, proven);
        place.ArrivedMicros = _now.MonotonicMicros;
        bool isLarge = request.OperationBytes > _config.InlineThresholdBytes;
        place.OrderableMicros = _standing[client].HoldBack(isLarge, _now.MonotonicMicros);
        place.OfSuspect = suspected;
        QueueOf(place).Append(place);
        Relay(request, place, again);
    }

    private RequestQueue QueueOf(StoredRequest request) => request.OfSuspect ? _suspects : _queue;

    private bool IsKnownProven(in Request request, int client) =>
        _pending[(client * _config.SlotsPerClient) + request.Slot] is { Proven: true } waiting
            && waiting.Digest == request.Digest;

    /// <summary>The signed copy of a request that waits is worth more than the unsigned one.</summary>
    private void KeepSignature(StoredRequest waiting, in Request request, bool proven)
    {
        if (!request.Signed || waiting.Proven)
        {
            return;
        }
        if (!waiting.Signed)
        {
            QueueOf(waiting).NoteSigned(true);
        }
        RequestPool.Replace(waiting, request, proven);
    }

    /// <summary>
    /// A backup passes on to the primary a request that was sent again, because the primary's copy may be lost
    /// (§2.3.2), and a small one, because clients send those to the primary alone: this one does not know that the view
    /// has changed.
    /// </summary>
    private void Relay(in Request request, StoredRequest stored, bool again)
    {
        // Not at once again: replicas in different views would send it to and fro.
        if ((again || request.OperationBytes <= _config.InlineThresholdBytes) && !IsPrimary
            && _now.MonotonicMicros - stored.RelayedMicros >= RelayMicros)
        {
            stored.RelayedMicros = _now.MonotonicMicros;
            Relay(request.Message);
        }
    }

    private void Forget(ref StoredRequest? place)
    {
        StoredRequest request = place!;
        place = null;
        if (request.Queued)
        {
            QueueOf(request).Remove(request);
        }
        _pool.Release(request);
    }

    private void AnswerExecuted(in Request request, int client, int order)
    {
        if (order < 0)
        {
            (ulong session, ulong timestamp, Digest digest) = _execution.Replies.Last(client, request.Slot);
            SendReply(client, request.Slot, session, timestamp, ReplyFlags.Stale, digest, state: default, default);
            Drop(DropReason.Stale);
            return;
        }
        int place = (client * _config.SlotsPerClient) + request.Slot;
        if (MustWaitForDisks(request, place))
        {
            // The client lacks replies of other replicas.
            ReplyDurably();
            TellOfDisk(asks: true);
            return;
        }
        if (_leases.IsWaiting(place) || !_leases.MayReply(place, 0))
        {
            return;
        }
        SendLastReply(client, request.Slot, request.Session, request.Timestamp);
        Counters.Retransmitted++;
    }

    private void SendLastReply(int client, int slot, ulong session, ulong timestamp)
    {
        bool onOwnDisk = IsOnOwnDiskOnly(client, slot);
        if (onOwnDisk && !_viewActive)
        {
            // It would count for the next view, which may have the request in another batch than this disk has.
            return;
        }
        ReplyFlags flags = (_execution.IsTentativeReply(client, slot) ? ReplyFlags.Tentative : ReplyFlags.None)
            | (onOwnDisk ? ReplyFlags.OwnDisk : ReplyFlags.None);
        SendReply(client, slot, session, timestamp, flags,
            _execution.Replies.Last(client, slot).ResultDigest, new SeqNum(_execution.Replies.VerifierOf(client, slot)),
            _execution.Replies.Result(client, slot));
    }

    /// <summary>
    /// A read-only request is executed at once, in a state that reflects all that this replica has executed before. If
    /// its last batch is tentative, so is the reply. It waits for committed state (§5.1.3), one per slot, if the client
    /// asks for that: it did not get enough replies of one state. So also if the next batch is coming, which others may
    /// have executed.
    /// </summary>
    private void OnReadOnlyRequest(in Request request, int client)
    {
        if (!_execution.IsReady || IsSilent)
        {
            // The state is neither the old one nor the new one, or may be older than what it answered with before it
            // forgot: others have to answer.
            return;
        }
        if (!_config.ReadOnlyOptimization || !_execution.IsReadOnly(request))
        {
            Drop(DropReason.NotReadOnly);
            return;
        }
        bool inAnyState = (request.Flags & (RequestFlags.Committed | RequestFlags.Retransmission)) == 0;
        if (!inAnyState)
        {
            // It waits for commits somewhere, if not here: everybody who gets it hurries with theirs.
            _readCame = true;
            SendDeferredCommits();
        }
        if (LastExecuted >= _execution.ReadsFrom && (LastExecuted == LastCommitted || (inAnyState && IsLatestOfView)))
        {
            ExecuteReadOnly(request, client);
            return;
        }
        _deferredReads.Add((client * _config.SlotsPerClient) + request.Slot,
            _pool.Keep(request, client, authentic: true), _execution.ReadsFrom);
    }

    /// <summary>What was executed last is this view's, and nothing after it is here.</summary>
    private bool IsLatestOfView => _viewActive && _execution.TentativeView == _view && !IsSilent
        && _log.Find(LastExecuted.Next) is not { HasPrePrepare: true };

    private void ExecuteDeferredReads()
    {
        while (_deferredReads.TryTake(LastCommitted, out StoredRequest? stored))
        {
            BfsAssert.That(Request.TryParse(stored.Message, _format, out Request request));
            ExecuteReadOnly(request, stored.ClientIndex);
            _pool.Release(stored);
        }
    }

    private void ExecuteReadOnly(in Request request, int client)
    {
        try
        {
            AnswerReadOnly(request, client);
        }
        catch (DamagedStateException)
        {
            // Others answer; what is damaged is fetched (see ExecuteNext).
            Drop(DropReason.NotKnown);
        }
    }

    private void AnswerReadOnly(in Request request, int client)
    {
        int length = _execution.Read(request);
        if (_leases.MustWait(_leases.Executed(client)))
        {
            // The client asks again, or has it ordered; then the reply waits.
            Drop(DropReason.NotKnown);
            return;
        }
        ReplyFlags form = ChooseReplyForm(request.Replier, length);
        ReadOnlySpan<byte> result =
            _execution.CompleteRead(length, whole: form == ReplyFlags.None, Counters, out Digest digest);
        bool tentative = _execution.IsTentative;
        ReplyFlags flags = form | (tentative ? ReplyFlags.Tentative : ReplyFlags.None);
        SendReply(client, request.Slot, request.Session, request.Timestamp, flags, digest, LastExecuted, result);
        Counters.ReadOnlyExecuted++;
        Counters.ReadTentatively += tentative ? 1 : 0;
    }
}
