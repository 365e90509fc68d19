using BfsCore.Engine.Administration;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Clients;

/// <summary>Authenticates each REQUEST (§3.2.2), and hands it to the component for its kind.</summary>
internal sealed class RequestRouter(ReplicaCore core, StateMachine machine, RequestAuthenticator authenticator,
    Agreement agreement, OrderedRequests ordered, ReadOnlyRequests reads, SystemOperations system)
{
    /// <summary>The digests of the present request's blocks.</summary>
    private readonly Digest[] _blocks = new Digest[Request.MaxBlocks];

    /// <param name="blocks">From <see cref="Request.HashBlocks"/>; empty if that was not called.</param>
    public void OnRequest(ReadOnlySpan<byte> message, ReadOnlySpan<Digest> blocks) =>
        Route(message, relayedBy: null, blocks);

    public void OnRelay(ReadOnlySpan<byte> message)
    {
        if (!Relay.TryParse(message, core.N, out Relay relay))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.Inbox.VerifyDirect(relay.Replica, relay.Header, relay.Mac))
        {
            return;
        }
        if (!relay.DigestIsRight())
        {
            core.Inbox.Drop(DropReason.BadDigest, relay.Replica);
            return;
        }
        Route(relay.Request, relay.Replica);
    }

    /// <summary>Sends a request of this replica to all replicas, itself included.</summary>
    public void Submit(byte[]? request)
    {
        if (request is not null)
        {
            core.Outbox.Forward(request);
            Route(request, relayedBy: null);
        }
    }

    private void Route(ReadOnlySpan<byte> message, ReplicaId? relayedBy, ReadOnlySpan<Digest> blocks = default)
    {
        if (!Request.TryParse(message, core.Format, out Request request))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        int requester = core.Config.RequesterIndex(request.Client, request.Slot);
        if (requester < 0 || (core.IsReplica(requester) && core.Mode.IsEstimating))
        {
            core.Inbox.Drop(requester < 0 ? DropReason.UnknownClient : DropReason.Stale, request.Client);
            return;
        }
        if (request.IsBulk && !IsBulkAllowed(request, requester))
        {
            core.Inbox.Drop(DropReason.Malformed, request.Client);
            return;
        }
        int payer = relayedBy?.Value ?? core.N + requester;
        (bool authentic, bool proven) = Authenticate(request, requester, payer, direct: relayedBy is null);
        // A request that is not authentic can still be the body that a batch lacks.
        if (!authentic && agreement.IncompleteBatches == 0)
        {
            return;
        }
        if (!(blocks.IsEmpty ? request.DigestIsRight(_blocks, out request)
            : request.DigestIsRightGiven(blocks, out request)))
        {
            core.Inbox.Drop(DropReason.BadDigest, core.Config.RequesterAt(requester));
            return;
        }
        if (!request.ReadOnly && agreement.IncompleteBatches > 0)
        {
            agreement.Supply(request, requester, authentic);
        }
        if (core.IsReplica(requester))
        {
            system.Admit(request, core.ReplicaAt(requester), proven);
        }
        else if (authentic && request.ReadOnly)
        {
            reads.OnRequest(request, requester);
        }
        else if (authentic)
        {
            ordered.OnRequest(request, requester, payer, proven);
        }
    }

    private bool IsBulkAllowed(in Request request, int requester) => !core.IsReplica(requester)
        && BulkLimits.IsBulkSlot(request.Slot, core.Config.SlotsPerClient) && machine.TakesBulk(request.OperationBytes);

    /// <returns>Whether it is the requester's, and whether a signature proves that to every replica.</returns>
    private (bool Authentic, bool Proven) Authenticate(in Request request, int requester, int payer, bool direct)
    {
        if (!authenticator.IsOfThisGeneration(request))
        {
            core.Inbox.Drop(DropReason.OtherGeneration, request.Client);
            return (false, false);
        }
        bool rightMac = authenticator.HasRightMac(request, requester);
        bool proven = rightMac ? core.Format.Signed : authenticator.HasRightSignature(request, payer);
        if (!(rightMac && core.Keys.KnowsClient(requester)) && direct && !core.IsReplica(requester))
        {
            // Without its present key the client cannot be replied to, however it proves its request.
            core.Inbox.RequestKeys(request.Client.Value);
        }
        if (!rightMac && !proven)
        {
            core.Inbox.Drop(DropReason.BadMac, request.Client);
            authenticator.DemandSignature(request, requester);
        }
        return (rightMac || proven, proven);
    }
}
