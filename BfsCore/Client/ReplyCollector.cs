using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Client;

/// <summary>The receiving half of a client: collects reply certificates (§2.3.2, §5.1) and delivers results.</summary>
internal sealed class ReplyCollector(ClientContext client, RequestSender requests, ReplyAuditor auditor,
    IClientHandler handler)
{
    private readonly ClusterConfig _config = client.Config;
    private readonly Quorums _quorums = client.Config.Quorums;
    private readonly MessageFormat _format = client.Config.Format;
    private readonly ClientClock _clock = client.Clock;
    private readonly ClientSlot[] _slots = client.Slots.All;
    private readonly ClientKeys _keys = client.Keys;
    private readonly ClientMembers _members = client.Members;
    private readonly LossDetector _losses = client.Losses;

    /// <summary>
    /// Results of durable requests, held until it is known whether earlier requests were undone. Only a client that
    /// listens to <see cref="OperationsLost"/> waits for that.
    /// </summary>
    private readonly Queue<(long Issued, long Tag, byte[] Result)> _held = new();

    /// <summary>Per slot, a certificate that waits for the check of the members, and since when.</summary>
    private readonly (Digest Digest, long SinceMicros)?[] _unchecked = new (Digest, long)?[client.Slots.All.Length];

    /// <summary>One bit for each replica that has named a request from this client's future, under its keys.</summary>
    private ulong _overtakenAt;

    /// <inheritdoc cref="BftClient.OperationsLost"/>
    public Action? OperationsLost { get; set; }

    /// <inheritdoc cref="BftClient.ResultMayBeKept"/>
    public bool ResultIsCacheable { get; private set; }

    /// <summary>
    /// f+1 replicas have executed later requests in this client's name than it has made, and will refuse its own.
    /// </summary>
    public bool IsOvertaken => BitOperations.PopCount(_overtakenAt) >= _quorums.Confirming;

    public void OnNewKeys()
    {
        _overtakenAt = 0;
        auditor.OnNewKeys();
    }

    public void OnReply(ReadOnlySpan<byte> message)
    {
        if (!Reply.TryParse(message, _format, out Reply reply) || reply.Replica.Value >= _config.N
            || reply.Client != client.Id || reply.Slot >= _slots.Length)
        {
            return;
        }
        auditor.OnReply(reply);
        ClientSlot slot = _slots[reply.Slot];
        if ((reply.Flags & ReplyFlags.Stale) != 0
            && (reply.Session, reply.Timestamp).CompareTo((_keys.Session, slot.Timestamp)) > 0 && IsAuthentic(reply))
        {
            _overtakenAt |= 1UL << reply.Replica.Value;
        }
        if (!slot.Busy || slot.Held || reply.Session != _keys.Session || reply.Timestamp != slot.Timestamp
            || (reply.Flags & ReplyFlags.Stale) != 0
            || (slot.CommittedOnly && (reply.Flags & ReplyFlags.Tentative) != 0)
            || !IsAuthentic(reply))
        {
            return;
        }
        if ((reply.Flags & ReplyFlags.MustSign) != 0)
        {
            requests.OnMustSign(slot, reply.Digest);
            return;
        }
        requests.OnReply(slot, reply);
        // A replica with damaged memory may name the right digest beside a wrong result; its digest still counts.
        bool wantsResult = reply.HasResult && !slot.HasResult(reply.Digest)
            && slot.Prefers(reply, _quorums.Confirming);
        slot.Add(reply, withResult: wantsResult && (_config.Mode == ClusterMode.NoRep || ResultIsRight(reply)));
        if (wantsResult && !slot.HasResult(reply.Digest))
        {
            auditor.OnBadResult(reply.Replica);
        }
        CheckCertificate(slot, reply.Digest);
    }

    /// <summary>Replicas were replaced: the certificates that waited for the check of the members are void.</summary>
    public void DropUnchecked() => Array.Clear(_unchecked);

    /// <summary>Delivers the results that waited for the check of the members, if it has ended.</summary>
    public void ReleaseChecked()
    {
        for (int i = 0; i < _slots.Length && _members.AreCurrent(_clock.Micros); i++)
        {
            if (_unchecked[i] is { } held)
            {
                _unchecked[i] = null;
                _slots[i].ExcludeWait(_clock.Micros - held.SinceMicros);
                CheckCertificate(_slots[i], held.Digest);
            }
        }
    }

    private bool IsAuthentic(in Reply reply)
    {
        bool isAuthentic = _keys.IsAuthentic(reply);
        auditor.OnChecked(reply.Replica, isAuthentic);
        return isAuthentic;
    }

    private static bool ResultIsRight(in Reply reply) => ContentDigest.Of(reply.Result) == reply.Digest;

    private void CheckCertificate(ClientSlot slot, in Digest digest)
    {
        ulong certificate = FindCertificate(slot, digest);
        bool enough = certificate != 0;
        if (enough && slot.HasResult(digest))
        {
            if (!HoldsForMemberCheck(slot, digest))
            {
                Complete(slot, digest, certificate);
            }
        }
        else if (enough && slot.Attempts == 0)
        {
            requests.AwaitResult(slot);
        }
        else if (!enough && slot.ReadOnly && slot.CannotReach(_config.Quorum))
        {
            requests.OnDisagreement(slot);
        }
    }

    /// <summary>
    /// The reply certificate: 2f+1 equal replies of one execution when they are tentative or answer a read-only
    /// request, and also otherwise while the read-only path is on (§5.1.3, pitfall 14); f+1 equal non-tentative ones
    /// when it is off. A durable request needs more.
    /// </summary>
    /// <returns>One bit for each replica in the certificate; zero while there is none.</returns>
    private ulong FindCertificate(ClientSlot slot, in Digest digest)
    {
        if (slot.Kind == RequestKind.Durable && _config.Durability == Durability.Disk)
        {
            return slot.WhoProvesDurable(digest, _quorums);
        }
        ulong agreeing = slot.WhoAgrees(digest);
        if (BitOperations.PopCount(agreeing) >= _config.Quorum)
        {
            return agreeing;
        }
        ulong final = _config.ReadOnlyOptimization ? 0 : slot.WhoSaidFinally(digest);
        return BitOperations.PopCount(final) >= _quorums.Confirming ? final : 0;
    }

    /// <summary>Holds a complete certificate back if the replicas that made it may have been replaced.</summary>
    private bool HoldsForMemberCheck(ClientSlot slot, in Digest digest)
    {
        _members.CheckIfDue(_clock.Micros);
        if (_members.AreCurrent(_clock.Micros))
        {
            return false;
        }
        _unchecked[slot.Index] = (digest, _unchecked[slot.Index]?.SinceMicros ?? _clock.Micros);
        slot.WaitUntil(_clock.Micros + (2 * MemberCheck.TimeoutMicros));
        return true;
    }

    private void Complete(ClientSlot slot, in Digest digest, ulong certificate)
    {
        requests.OnCompleted(slot, digest);
        auditor.OnCompleted(slot, certificate);
        slot.Complete();
        try
        {
            if (!slot.ReadOnly)
            {
                _losses.Completed(slot.Serial, slot.Index, slot.Timestamp, digest, slot.VerifierOf(certificate));
                ReportLoss();
            }
            if (slot.Kind == RequestKind.Durable && OperationsLost is not null && !_losses.IsSettled)
            {
                _held.Enqueue((_losses.Issued, slot.Tag, slot.Result.ToArray()));
            }
            else
            {
                ResultIsCacheable = client.Lease.Covers(slot.Promised, slot.Stamp, slot.WhoAgrees(digest));
                handler.Completed(slot.Tag, slot.Result);
            }
        }
        finally
        {
            client.Slots.Free(slot);
        }
        while (_held.TryPeek(out (long Issued, long Tag, byte[] Result) held) && _losses.IsSettledThrough(held.Issued))
        {
            _held.Dequeue();
            ResultIsCacheable = false;
            handler.Completed(held.Tag, held.Result);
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
            if (slot.Busy && !slot.ReadOnly)
            {
                oldest = Math.Min(oldest, slot.Serial);
            }
        }
        if (_losses.FindLoss(oldest))
        {
            OperationsLost?.Invoke();
        }
    }
}
