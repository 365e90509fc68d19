using System.Numerics;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Client;

/// <summary>Replies, and when there are enough of them (§2.3.2, §5.1).</summary>
public sealed partial class BftClient
{
    private readonly LossDetector _losses = new();

    /// <summary>Results of durable requests, held until it is known whether earlier requests were undone.</summary>
    private readonly Queue<(long Issued, long Tag, byte[] Result)> _held = new();

    /// <summary>One bit for each replica that has named a request from this client's future, under its keys.</summary>
    private ulong _overtakenAt;

    /// <summary>
    /// f+1 replicas have executed later requests in this client's name than it has made, and will refuse its own.
    /// </summary>
    internal bool IsOvertaken => BitOperations.PopCount(_overtakenAt) >= _config.WeakQuorum;

    private void OnReply(ReadOnlySpan<byte> message)
    {
        if (!Reply.TryParse(message, _format, out Reply reply) || reply.Replica.Value >= _n || reply.Client != Id
            || reply.Slot >= _slots.Length)
        {
            return;
        }
        ClientSlot slot = _slots[reply.Slot];
        if ((reply.Flags & ReplyFlags.Stale) != 0
            && (reply.Session, reply.Timestamp).CompareTo((_session, slot.Timestamp)) > 0 && IsAuthentic(reply))
        {
            _overtakenAt |= 1UL << reply.Replica.Value;
        }
        if (!slot.Busy || slot.Held || reply.Session != _session || reply.Timestamp != slot.Timestamp
            || (reply.Flags & ReplyFlags.Stale) != 0
            || (slot.CommittedOnly && (reply.Flags & ReplyFlags.Tentative) != 0)
            || !IsAuthentic(reply))
        {
            return;
        }
        if ((reply.Flags & ReplyFlags.MustSign) != 0)
        {
            // In BFT-PK only a faulty replica says so: every request is signed.
            OnMustSign(slot, reply.Digest);
            return;
        }
        NoteView(reply);
        if (slot.ReadOnly && reply.HasResult && reply.Replica.Value == slot.Replier)
        {
            _results.Measured(slot.Replier, _now.MonotonicMicros - slot.SentMicros);
        }
        if (_transit is not null && reply.HasResult && (slot.Silent >> reply.Replica.Value & 1) != 0)
        {
            TransitTimers.OnResult(slot, reply, _slots, _now.MonotonicMicros);
        }
        // A replica with damaged memory may name the right digest beside a wrong result: its word on the digest counts
        // as any other's.
        bool wantsResult = reply.HasResult && !slot.HasResult(reply.Digest) && slot.Prefers(reply, _config.WeakQuorum);
        slot.Add(reply, withResult: wantsResult && (_unreplicated || ResultIsRight(reply)));
        CheckCertificate(slot, reply.Slot, reply.Digest);
    }

    private bool IsAuthentic(in Reply reply) =>
        _unreplicated || (_format.Signed ? _exchange.Verify(reply.Replica.Value, reply.Header, reply.Proof)
            : _fromReplica[reply.Replica.Value]!.Verify(reply.Header, reply.Proof));

    private static bool ResultIsRight(in Reply reply) => ContentDigest.Of(reply.Result) == reply.Digest;

    /// <summary>The highest view that f+1 replicas claim to have reached: at least one of them is correct.</summary>
    private void NoteView(in Reply reply)
    {
        ref View known = ref _views[reply.Replica.Value];
        if (reply.View <= known)
        {
            return;
        }
        known = reply.View;
        _views.CopyTo(_sortedViews, 0);
        Array.Sort(_sortedViews);
        View reached = _sortedViews[_n - _config.WeakQuorum];
        View = reached > View ? reached : View;
    }

    /// <summary>
    /// The reply certificate: 2f+1 equal replies of one execution when they are tentative or answer a read-only
    /// request, and also otherwise while the read-only path is on (§5.1.3, pitfall 14); f+1 equal non-tentative ones
    /// when it is off. What is to be durable needs more.
    /// </summary>
    private void CheckCertificate(ClientSlot slot, int index, in Digest digest)
    {
        ulong certificate = FindCertificate(slot, digest);
        bool enough = certificate != 0;
        if (enough && slot.HasResult(digest))
        {
            if (!HoldsForMemberCheck(index, digest))
            {
                Complete(slot, index, digest, certificate);
            }
        }
        else if (enough && slot.Attempts == 0)
        {
            // All that is missing is the result from its replier, which should have been here with the rest.
            long wait = _now.MonotonicMicros + EstimateFor(slot).ResultWaitMicros;
            wait = slot.ReadOnly ? Math.Max(wait, slot.SentMicros + _results.WaitMicros) : wait;
            slot.DeadlineMicros = Math.Min(slot.DeadlineMicros, wait);
        }
        else if (!enough && slot.ReadOnly && slot.CannotReach(_config.Quorum))
        {
            OnDisagreement(slot);
        }
    }

    /// <returns>Whose replies make the certificate, one bit for each replica; zero while there is none.</returns>
    private ulong FindCertificate(ClientSlot slot, in Digest digest)
    {
        if (slot.Kind == RequestKind.Durable && _config.Durability == Durability.Disk)
        {
            return slot.WhoProvesDurable(digest, _config.Quorum);
        }
        ulong agreeing = slot.WhoAgrees(digest);
        if (BitOperations.PopCount(agreeing) >= _config.Quorum)
        {
            return agreeing;
        }
        ulong final = _config.ReadOnlyOptimization ? 0 : slot.WhoSaidFinally(digest);
        return BitOperations.PopCount(final) >= _config.WeakQuorum ? final : 0;
    }

    /// <summary>
    /// Replies to a read-only request disagree: they may be of states of different batches, of which only the last is
    /// tentative.
    /// </summary>
    private void OnDisagreement(ClientSlot slot)
    {
        if (slot.AnyTentative)
        {
            AskForCommitted(slot);
        }
        else if (slot.Asked == _choice.All)
        {
            OrderAfterAll(slot);
        }
        else
        {
            _choice.NotEnough();
            AskAll(slot);
        }
    }

    /// <summary>
    /// The same request again, to be executed when the state reflects committed batches only, whatever these are
    /// (§5.1.3).
    /// </summary>
    private void AskForCommitted(ClientSlot slot)
    {
        CommittedReads++;
        slot.CommittedOnly = true;
        slot.ResetReplies();
        Request.MarkCommitted(slot.Message);
        Authenticate(slot, sign: false);
        slot.DeadlineMicros = _now.MonotonicMicros + ReadTimeoutMicros(slot);
        SendTo(slot.Asked, slot.Message);
    }

    /// <summary>Of a preferred quorum each is needed: none is waited for long.</summary>
    private long ReadTimeoutMicros(ClientSlot slot)
    {
        long timeout = _readOnly.TimeoutMicros(0, Jitter());
        return slot.Asked == _choice.All ? timeout : Math.Min(timeout, _readOnly.QuorumWaitMicros);
    }

    private void Complete(ClientSlot slot, int index, in Digest digest, ulong certificate)
    {
        if (slot.Attempts == 0)
        {
            EstimateFor(slot).Measured(_now.MonotonicMicros - slot.SentMicros);
            _choice.Succeeded(slot.Replier);
            if (slot.ReadOnly && slot.Asked == _choice.All)
            {
                _choice.AnsweredFirst(slot.WhoSaid(digest));
            }
        }
        slot.Busy = false;
        try
        {
            if (!slot.ReadOnly)
            {
                _losses.Completed(slot.Serial, index, slot.Timestamp, digest, slot.VerifierOf(certificate));
                ReportLoss();
            }
            if (slot.Kind == RequestKind.Durable && !_losses.IsSettled)
            {
                _held.Enqueue((_losses.Issued, slot.Tag, slot.Result.ToArray()));
            }
            else
            {
                ResultMayBeKept = Lease.Covers(slot.Promised, slot.Stamp, slot.WhoAgrees(digest));
                _handler.Completed(slot.Tag, slot.Result);
            }
        }
        finally
        {
            _free.Push(index);
        }
        while (_held.TryPeek(out (long Issued, long Tag, byte[] Result) held) && _losses.IsSettledThrough(held.Issued))
        {
            _held.Dequeue();
            ResultMayBeKept = false;
            _handler.Completed(held.Tag, held.Result);
        }
    }

    private void ReportLoss()
    {
        if (_losses.IsSettled)
        {
            return;
        }
        long oldest = long.MaxValue;
        foreach (ClientSlot slot in _slots)
        {
            oldest = slot.Busy && !slot.ReadOnly ? Math.Min(oldest, slot.Serial) : oldest;
        }
        if (_losses.FindLoss(oldest))
        {
            OperationsLost?.Invoke();
        }
    }
}
