using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Requests;

/// <summary>
/// Authenticates requests (§3.2.2, pitfall 1). A client whose MACs are right at some replicas and wrong at others
/// becomes suspected: it must sign until it changes its keys, since a signature is right everywhere. A false suspicion,
/// as when keys change while requests are in flight, costs only signatures and a separate queue, for a while.
/// </summary>
internal sealed class RequestAuthenticator(ReplicaCore core, PendingRequests pending, ReplySender replies)
{
    /// <summary>A client is asked for a signature at most this often.</summary>
    private const long DemandIntervalMicros = 10_000;

    private readonly ClientPenalty[] _penalties =
        [.. Enumerable.Range(0, core.Config.RequesterCount).Select(_ => new ClientPenalty())];

    public ClientPenalty PenaltyOf(int requester) => _penalties[requester];

    /// <summary>Condition 1 of §3.2.2; in BFT-PK a signature stands in the MAC's place.</summary>
    public bool HasRightMac(in Request request, int requester) =>
        IsOfThisGeneration(request) && core.Keys.VerifyClient(requester, request);

    /// <summary>
    /// A request of an earlier generation is never authentic, even if it is signed. So no correct replica orders one,
    /// and it executes only if it was ordered before the upgrade.
    /// </summary>
    public bool IsOfThisGeneration(in Request request) => request.Generation == core.Format.Generation;

    /// <summary>A signature is valid in every session, so all replicas decide alike.</summary>
    /// <param name="payer">The principal whose budget the check is charged to.</param>
    public bool HasRightSignature(in Request request, int payer)
    {
        if (!request.Signed || !core.Peers.NamesCurrentIncarnation(request))
        {
            return false;
        }
        if (!core.SignatureBudget.TrySpend(payer, core.NowMicros))
        {
            core.Inbox.Drop(DropReason.OverBudget, request.Client);
            return false;
        }
        return VerifySignature(request);
    }

    /// <summary>For a request inside a PRE-PREPARE, whose signature check the primary pays for.</summary>
    public bool IsAuthenticInBatch(in Request request, int requester) =>
        HasRightMac(request, requester) || HasRightSignature(request, core.View.Primary.Value);

    /// <summary>
    /// For a suspected client's request with a right MAC. The check costs no budget until a signature was wrong, so
    /// spoiled copies from a faulty replica cannot crowd out the requests from the client's own address.
    /// </summary>
    public bool IsProvenBySuspect(in Request request, int client, int payer)
    {
        if (pending.At(client, request.Slot) is { Proven: true } waiting && waiting.Digest == request.Digest)
        {
            return true;
        }
        ClientPenalty penalty = _penalties[client];
        bool atOwnAddress = core.Keys.IsProvedAddress(client, core.Inbox.Source);
        if (penalty.HasSignedBadly(atOwnAddress) || !request.Signed)
        {
            return HasRightSignature(request, payer);
        }
        if (!VerifySignature(request))
        {
            penalty.NoteBadSignature(atOwnAddress);
            return false;
        }
        return true;
    }

    /// <summary>Checks a waiting request's signature, once and only when something depends on it.</summary>
    public bool IsProven(StoredRequest request)
    {
        if (request.Proven)
        {
            return true;
        }
        Request message = Request.Parse(request.Message, core.Format);
        pending.NoteSignature(request, VerifySignature(message));
        if (!request.Proven)
        {
            core.Inbox.Drop(DropReason.BadSignature, message.Client);
            Suspect(request.ClientIndex, message);
        }
        return request.Proven;
    }

    /// <summary>
    /// Whether backups can be expected to authenticate a request too. Those of a suspected client, or of an earlier
    /// session, need a signature.
    /// </summary>
    public bool MayOrder(StoredRequest request)
    {
        int client = request.ClientIndex;
        bool doubtful = _penalties[client].Suspected || request.Session != core.Keys.ClientSession(client);
        return !doubtful || request.Proven || (request.Signed && IsProven(request));
    }

    /// <summary>
    /// Asks the client for a signature, at its known address and in fewer bytes than it sent (pitfall 2).
    /// </summary>
    public void DemandSignature(in Request request, int client)
    {
        if (core.Format.Signed || core.IsReplica(client) || request.Signed || request.ReadOnly
            || request.Session != core.Keys.ClientSession(client)
            || !_penalties[client].TryDemand(core.NowMicros, DemandIntervalMicros))
        {
            return;
        }
        replies.Send(client, request.Slot, request.Session, request.Timestamp, ReplyFlags.MustSign, request.Digest);
        core.Counters.SignaturesDemanded++;
    }

    /// <summary>Some replicas cannot authenticate this request. It counts even if its session has ended.</summary>
    public void Suspect(int client, in Request request)
    {
        if (core.Format.Signed || core.IsReplica(client))
        {
            // These sign anyway.
            return;
        }
        if (_penalties[client].TrySuspect())
        {
            core.Counters.ClientsSuspected++;
            core.Events.ClientSuspected(core.Config.Clients[client].Id, core.View.IsPrimary);
        }
        DemandSignature(request, client);
    }

    private bool VerifySignature(in Request request)
    {
        core.Counters.SignaturesChecked++;
        return IsOfThisGeneration(request) && core.Keys.VerifySignature(request);
    }
}
