using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Requests;

/// <summary>A backup relays requests to the primary, whose own copy may be lost (§2.3.2).</summary>
internal sealed class RequestRelay(ReplicaCore core, StateMachine machine, PendingRequests pending)
{
    /// <summary>Between two relays of one request: replicas in different views would send it back and forth.</summary>
    private const long IntervalMicros = 10_000;

    /// <summary>
    /// The primary charges its signature checks to this backup. So only so many signed requests of one client are
    /// relayed on arrival in each period, and the budget lasts for those that are getting old.
    /// </summary>
    private const int SignedPerPeriod = 32;
    private const long PeriodMicros = 100_000;

    private readonly (long UntilMicros, int Count)[] _signedOffers = new (long, int)[core.Config.RequesterCount];
    private byte[]? _pacedMessage;

    /// <summary>
    /// Relays a retransmitted request, and a small one: clients send those to the primary alone, so this client has
    /// missed a view change.
    /// </summary>
    public void Offer(in Request request, StoredRequest stored, bool retransmitted)
    {
        if ((retransmitted || request.OperationBytes <= core.Config.InlineThresholdBytes) && !core.View.IsPrimary
            && !PacedTraffic.IsPaced(stored) && core.NowMicros - stored.RelayedMicros >= IntervalMicros
            && (!request.Signed || TryOfferSigned(stored.ClientIndex)))
        {
            stored.RelayedMicros = core.NowMicros;
            Send(request.Message);
        }
    }

    /// <summary>Relays the first signed request while nothing makes progress.</summary>
    public void SendFirst()
    {
        if (core.View.IsActive && !core.View.IsPrimary && pending.FirstSigned is { } first
            && !PacedTraffic.IsPaced(first))
        {
            Send(first.Message);
        }
    }

    /// <summary>
    /// Relays a signed request well before the primary is blamed for it, and again at intervals: the client may have
    /// sent it to the backups alone. Usually the primary has it, so a request whose wait is excused is relayed seldom.
    /// </summary>
    public void Remind(StoredRequest request)
    {
        (long timeout, long since) = (core.Timeouts.TimeoutMicros, core.NowMicros - request.RelayedMicros);
        RequestAge age = request.Age;
        bool isLate = age.UnexcusedMicros >= age.RemindedMicros + (timeout / 4);
        bool isOld = age.TotalMicros >= 2 * core.Timeouts.ConfiguredMicros && since >= age.TotalMicros / 2;
        // On a congested link each copy would add to the delay.
        if (!(isLate || isOld) || (core.Links is { AreQueueing: true } && since < core.Timeouts.ConfiguredMicros))
        {
            return;
        }
        (request.RelayedMicros, request.Age.RemindedMicros) = (core.NowMicros, age.UnexcusedMicros);
        if (IsProposed(request))
        {
            return;
        }
        if (PacedTraffic.IsPaced(request))
        {
            Send(request.Message, _pacedMessage ??= new byte[BulkLimits.MaxMessageBytes]);
        }
        else
        {
            Send(request.Message);
        }
    }

    /// <summary>The previous primary hands over what only it received, so that clients need not retry.</summary>
    public void HandOver()
    {
        if (core.View.IsPrimary || new View(core.View.Current.Value - 1).Primary(core.N) != core.Id)
        {
            return;
        }
        for (StoredRequest? request = pending.Queue.First; request is not null; request = request.Next)
        {
            if (!request.IsBulk)
            {
                Send(request.Message);
            }
        }
    }

    private bool TryOfferSigned(int requester)
    {
        ref (long UntilMicros, int Count) offers = ref _signedOffers[requester];
        if (core.NowMicros >= offers.UntilMicros)
        {
            offers = (core.NowMicros + PeriodMicros, 0);
        }
        return ++offers.Count <= SignedPerPeriod;
    }

    private bool IsProposed(StoredRequest request)
    {
        for (SeqNum seq = machine.LastExecuted.Next; seq <= core.Marks.High; seq = seq.Next)
        {
            LogEntry? entry = core.EntryInView(seq);
            for (int i = 0; i < entry?.ItemCount; i++)
            {
                if (entry.Items[i].Digest == request.Digest)
                {
                    return true;
                }
            }
        }
        return false;
    }

    private void Send(ReadOnlySpan<byte> request) => Send(request, core.Outbox.Buffer);

    private void Send(ReadOnlySpan<byte> request, Span<byte> buffer) =>
        core.Outbox.Send(core.View.Primary, buffer[..Relay.Write(buffer, core.Id, request)], Relay.HeaderBytes);
}
