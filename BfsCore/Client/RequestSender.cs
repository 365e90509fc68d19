using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsCore.Client;

/// <summary>The sending half of a client: builds requests, chooses their receivers, and retransmits (§5.2).</summary>
internal sealed class RequestSender(ClientContext client, INetwork network, IEntropy entropy, KeySchedule schedule,
    LinkSurvey? links)
{
    private readonly ClusterConfig _config = client.Config;
    private readonly MessageFormat _format = client.Config.Format;
    private readonly bool _unreplicated = client.Config.Mode == ClusterMode.NoRep;
    private readonly ClientClock _clock = client.Clock;
    private readonly ClientSlot[] _slots = client.Slots.All;
    private readonly ClientKeys _keys = client.Keys;
    private readonly ViewTracker _views = new(client.Config.N, client.Config.WeakQuorum);
    private readonly ReplicaChoice _choice = new(client.Config.N, client.Config.Quorum);
    private readonly RequestTimeouts _timeouts = new(client.Config, client.Clock, entropy);
    private readonly PacedStream _paced = new(client.Config, client.Clock);
    private readonly ComplaintSchedule _orderedComplaints = new();
    private readonly ComplaintSchedule _durableComplaints = new();
    private readonly ComplaintSchedule _bulkComplaints = new();

    // Null where the network monitors no links.
    private readonly LinkSurvey? _links = links;
    private readonly RequestGate? _gate = links is null ? null : new(links, client.Slots.All, client.Config);
    private readonly TransitTimers? _transit = links is null ? null : new(links, client.Config);

    public View View => _views.View;
    public long Retransmissions { get; private set; }
    public long ReadQuorumsWidened { get; private set; }
    public long CommittedReads { get; private set; }
    public long ReadOnlyRetries { get; private set; }

    public long NextDeadlineMicros
    {
        get
        {
            long next = long.MaxValue;
            if (client.Slots.AreIdle)
            {
                return next;
            }
            foreach (ClientSlot slot in _slots)
            {
                if (slot.Busy && slot.DeadlineMicros < next)
                {
                    next = slot.DeadlineMicros;
                }
            }
            return _gate?.HeldCount > 0 ? Math.Min(next, _clock.Micros + RequestGate.PollMicros) : next;
        }
    }

    public bool HasDrained() => _gate?.HasDrained(_clock.Micros) == true;

    /// <summary>Sends a new operation, or holds it until the links can take it.</summary>
    public void Submit(ClientSlot slot, ReadOnlySpan<byte> operation, ReadOnlySpan<Digest> blocks)
    {
        Build(slot, operation, blocks);
        if (_gate?.Holds(slot, schedule.IsDue, _clock.Micros) != true)
        {
            SendFirst(slot);
        }
    }

    public void Tick()
    {
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && _clock.Micros >= slot.DeadlineMicros && !TryPostpone(slot))
            {
                OnTimeout(slot);
            }
        }
        while (_gate?.HeldCount > 0 && _gate.TryRelease(schedule.IsDue, _clock.Micros) is { } released)
        {
            SendFirst(released);
        }
    }

    /// <summary>Requests in flight get the new MACs, and are retransmitted unless their certificate comes.</summary>
    public void OnNewKeys()
    {
        _transit?.OnNewKeys(_clock.Micros);
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && !TryReissue(slot))
            {
                slot.ResetReplies();
                _keys.Seal(slot.Message[..Request.SizeFor(slot.OperationBytes, _format)]);
                slot.WaitUntil(slot.Held ? long.MaxValue : Math.Min(slot.DeadlineMicros, _timeouts.AfterNewKeys()));
            }
        }
    }

    /// <summary>For a replica that lacked the key. Large requests wait for their timers.</summary>
    public void RetransmitSmall(ReplicaId to)
    {
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && !slot.Held && !slot.IsLarge)
            {
                network.SendToReplica(to, slot.Message);
            }
        }
    }

    /// <summary>An authentic reply to a slot's request, before the slot takes it.</summary>
    public void OnReply(ClientSlot slot, in Reply reply)
    {
        _views.Note(reply.Replica, reply.View);
        if (slot.ReadOnly && reply.HasResult && reply.Replica.Value == slot.Replier)
        {
            _timeouts.OnResult(slot);
        }
        if (_transit is not null && reply.HasResult && (slot.Unanswered >> reply.Replica.Value & 1) != 0)
        {
            TransitTimers.OnResult(slot, reply, _slots, _clock.Micros);
        }
    }

    /// <summary>The certificate is complete but for the result, which should have come with it.</summary>
    public void AwaitResult(ClientSlot slot) =>
        slot.WaitUntil(Math.Min(slot.DeadlineMicros, _timeouts.ForResult(slot)));

    public void OnCompleted(ClientSlot slot, in Digest digest)
    {
        _paced.OnCompleted(slot);
        ComplaintsFor(slot)?.OnCompleted(_clock.Micros - slot.SentMicros, slot.IsComplaint);
        if (slot.Attempts == 0)
        {
            _timeouts.OnCompleted(slot);
            _choice.Succeeded(slot.Replier);
            if (slot.ReadOnly && slot.Asked == _choice.All)
            {
                _choice.AnsweredFirst(slot.WhoSaid(digest));
            }
        }
    }

    /// <summary>
    /// A replica could not authenticate this very request, or suspects this client: requests are signed until the next
    /// key refresh (§3.2.2). A faulty replica can thus cost the client a signature for each request.
    /// </summary>
    public void OnMustSign(ClientSlot demanded, in Digest digest)
    {
        // In BFT-PK every request is signed, and only a faulty replica asks.
        if (_format.Signed || demanded.Signed || demanded.ReadOnly
            || !Request.TryParse(demanded.Message, _format, out Request request) || request.Digest != digest)
        {
            return;
        }
        schedule.OnToldToSign();
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && !slot.ReadOnly && !slot.Signed)
            {
                _keys.Authenticate(slot, sign: true);
                if (!slot.Held)
                {
                    network.MulticastToReplicas(slot.Message);
                }
            }
        }
    }

    /// <summary>Replies to a read-only request disagree: they may come from the states of different batches.</summary>
    public void OnDisagreement(ClientSlot slot)
    {
        if (slot.AnyTentative)
        {
            AskForCommitted(slot);
        }
        else if (slot.Asked == _choice.All)
        {
            RetryAsOrdered(slot);
        }
        else
        {
            _choice.AskAllNext();
            AskAll(slot);
        }
    }

    private void Build(ClientSlot slot, ReadOnlySpan<byte> operation, ReadOnlySpan<Digest> blocks)
    {
        ulong asked = slot.ReadOnly && _config.PreferredQuorums ? _choice.NextReaders() : _choice.All;
        slot.Issue(slot.ReadOnly ? 0 : client.Losses.Issue(), asked, _choice.NextReplier(asked));
        slot.Write(_config, _format, client.Id, _keys.Session, operation, blocks);
        _keys.Authenticate(slot, sign: schedule.MustSign && !slot.ReadOnly);
    }

    /// <summary>The same operation as a new request. It is copied onto itself, in the slot's own buffer.</summary>
    private void Rebuild(ClientSlot slot) => Build(slot, Request.Parse(slot.Message, _format).Operation, blocks: []);

    /// <summary>
    /// On a busy link, a read is reissued as a new request: every replica would answer a retransmission in full.
    /// Only once: a read that needs ordering has to reach its timeout, however busy the links seem.
    /// </summary>
    private bool TryReissue(ClientSlot slot)
    {
        if (slot is not { ReadOnly: true, Held: false, WasReissued: false } || _links?.AreBusy != true)
        {
            return false;
        }
        Rebuild(slot);
        _gate!.HoldAgain(slot);
        return true;
    }

    private void SendFirst(ClientSlot slot)
    {
        ComplainIfSlow(slot);
        Send(slot, retransmission: false);
    }

    /// <summary>A complaint goes out like a retransmission. A full link is not the primary's fault.</summary>
    private void ComplainIfSlow(ClientSlot slot)
    {
        if (_links?.AreQueueing != true && ComplaintsFor(slot)?.TryComplain(_clock.Micros) == true)
        {
            slot.MarkComplaint();
            MarkForAll(slot);
        }
    }

    /// <returns>Null if no primary orders the request.</returns>
    private ComplaintSchedule? ComplaintsFor(ClientSlot slot) => slot.Kind switch
    {
        _ when _unreplicated => null,
        _ when slot.IsBulk => _bulkComplaints,
        RequestKind.ReadOnly => null,
        RequestKind.Durable => _durableComplaints,
        _ => _orderedComplaints,
    };

    /// <summary>
    /// Small ordered requests go to the primary alone, read-only ones (§5.1.3) to a preferred quorum; large ones
    /// (§5.1.5) and those that are marked for them to all replicas.
    /// </summary>
    private void Send(ClientSlot slot, bool retransmission)
    {
        if (retransmission)
        {
            slot.NoteRetransmitted();
        }
        else
        {
            slot.NoteSent(_clock.Micros, client.Lease);
        }
        bool toPreferred = !retransmission && slot.ReadOnly && slot.Asked != _choice.All;
        slot.WaitUntil(_timeouts.ForAttempt(slot, toPreferred));
        if (toPreferred)
        {
            SendTo(slot.Asked, slot.Message);
        }
        else if (slot.ForAll || slot.ReadOnly || slot.IsLarge)
        {
            network.MulticastToReplicas(slot.Message);
        }
        else
        {
            network.SendToReplica(_views.Primary, slot.Message);
        }
    }

    /// <param name="replicas">One bit for each.</param>
    private void SendTo(ulong replicas, ReadOnlySpan<byte> message)
    {
        for (ulong rest = replicas; rest != 0; rest &= rest - 1)
        {
            network.SendToReplica(new ReplicaId((ushort)BitOperations.TrailingZeroCount(rest)), message);
        }
    }

    /// <summary>Nothing is retransmitted while the request or its result is in transit, or held back.</summary>
    private bool TryPostpone(ClientSlot slot)
    {
        long extension = _transit?.ExtensionMicros(slot, _views.Primary,
            _timeouts.AfterDeliveryMicros(slot, toPreferred: slot.Asked != _choice.All), _clock.Micros) ?? 0;
        extension = Math.Max(extension, _paced.ExtensionMicros(slot));
        if (extension > 0)
        {
            slot.WaitUntil(_clock.Micros + extension);
        }
        return extension > 0;
    }

    private void OnTimeout(ClientSlot slot)
    {
        ulong replier = 1UL << slot.Replier, unanswered = slot.Unanswered & ~replier;
        bool resultIsComing = _timeouts.ResultMayStillCome(slot);
        bool preferredOnly = slot.Asked != _choice.All;
        if (resultIsComing && unanswered == 0)
        {
            slot.WaitUntil(_timeouts.ForLongResult(slot));
            return;
        }
        if (preferredOnly)
        {
            _choice.Failed(slot.AnyReply ? unanswered : 0);
            _choice.AskAllNext();
        }
        if (preferredOnly && unanswered != 0 && (resultIsComing || (slot.Unanswered & replier) == 0))
        {
            AskAll(slot);
        }
        else
        {
            // Replicas other than the replier send the result only in answer to a retransmission.
            Retransmit(slot);
        }
    }

    /// <summary>The preferred quorum disagrees or is incomplete: all that have not answered get the request.</summary>
    private void AskAll(ClientSlot slot)
    {
        ReadQuorumsWidened++;
        ulong coming = _timeouts.ResultMayStillCome(slot) ? 1UL << slot.Replier : 0;
        slot.Ask(_choice.All);
        slot.WaitUntil(_timeouts.ForRepeatedRead(toPreferred: false));
        SendTo(slot.Unanswered & ~coming, slot.Message);
    }

    /// <summary>The same request again, to be executed when the state has committed batches only (§5.1.3).</summary>
    private void AskForCommitted(ClientSlot slot)
    {
        CommittedReads++;
        slot.MarkCommittedOnly();
        _keys.Authenticate(slot, sign: false);
        slot.WaitUntil(_timeouts.ForRepeatedRead(toPreferred: slot.Asked != _choice.All));
        SendTo(slot.Asked, slot.Message);
    }

    private void Retransmit(ClientSlot slot)
    {
        Retransmissions++;
        client.Members.AskAgain(_clock.Micros);
        slot.Ask(_choice.All);
        if (slot.Attempts == 0 && slot.AnyReply && !slot.HasAnyResult)
        {
            // The designated replier sent nothing usable, though others answered.
            _choice.Failed(1UL << slot.Replier);
            // The gate is closed while keys are due, which a faulty replier can bring about.
            if (!schedule.IsDue && TryReissue(slot))
            {
                return;
            }
        }
        if (slot.ReadOnly && slot.Attempts > 0)
        {
            RetryAsOrdered(slot);
            return;
        }
        MarkForAll(slot);
        Send(slot, retransmission: true);
    }

    /// <summary>Signed, so that backups can hold the primary to it (§2.3.5) whatever its MACs are (§3.2.2).</summary>
    private void MarkForAll(ClientSlot slot)
    {
        slot.MarkForAll();
        _keys.Authenticate(slot, sign: !slot.ReadOnly);
    }

    /// <summary>The read-only request becomes a read-write one (§5.1.3), with a timestamp of its own.</summary>
    private void RetryAsOrdered(ClientSlot slot)
    {
        ReadOnlyRetries++;
        slot.BecomeOrdered();
        Rebuild(slot);
        Send(slot, retransmission: false);
    }
}
