using BfsCore.Messages;
using BfsCore.Messages.Authentication;
using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>
/// The way out of a replica: authenticates and sends its messages, and bounds retransmissions. Votes, which must be
/// logged first, are sent by <see cref="Voter"/>.
/// </summary>
internal sealed class Outbox(ReplicaId id, ClusterConfig config, ReplicaClock clock, ReplicaMode mode, ReplicaKeys keys,
    ReceiptKey receiptKey, ReceiptEra era, SyncGate gate, INetwork network)
{
    /// <summary>
    /// Bytes retransmitted to one replica in a burst, and then per period: 6 MB/s. A correct replica needs less; after
    /// a long absence it fetches the state instead.
    /// </summary>
    private const long BurstBytes = 1024 * 1024;
    private const long PeriodBytes = BurstBytes / 8;
    private const long PeriodMicros = 20_000;

    /// <summary>What it costs to authenticate and send a message, or to look for an answer, in bytes.</summary>
    private const int MessageCost = 4096;

    private readonly MessageFormat _format = config.Format;
    private readonly AnswerBudget _retransmissions = new(config.N, BurstBytes, PeriodBytes, PeriodMicros);

    /// <summary>Where the next message is written; its content lasts until the one after.</summary>
    public byte[] Buffer { get; } = new byte[Limits.MaxResultBytes + 4096];

    /// <summary>To all other replicas, under an authenticator or a signature of its header.</summary>
    public void Multicast(Span<byte> message, int headerBytes)
    {
        Authenticate(message, headerBytes);
        gate.MulticastToReplicas(message);
    }

    /// <summary>To one replica, under a MAC that nobody else can check.</summary>
    public void Send(ReplicaId to, Span<byte> message, int headerBytes)
    {
        keys.AuthenticateTo(to, message[..headerBytes], message[^MessageHeader.TagBytes..]);
        gate.SendToReplica(to, message);
    }

    /// <summary>To one replica, a message that is authenticated already or needs no authentication.</summary>
    public void Forward(ReplicaId to, ReadOnlySpan<byte> message) => gate.SendToReplica(to, message);

    /// <summary>The same to all replicas.</summary>
    public void Forward(ReadOnlySpan<byte> message) => gate.MulticastToReplicas(message);

    /// <summary>Charges a status message to its sender; false if its retransmission budget is used up.</summary>
    public bool MayAsk(ReplicaId replica) => TrySpend(replica, 0);

    /// <summary>Retransmits a message under the present keys, within the receiver's budget.</summary>
    public void Resend(ReplicaId to, Span<byte> message, int headerBytes)
    {
        if (TrySpend(to, message.Length))
        {
            Authenticate(message, headerBytes);
            gate.SendToReplica(to, message);
        }
    }

    /// <summary>As <see cref="Resend"/>, without authentication.</summary>
    /// <returns>False if the receiver's budget is used up.</returns>
    public bool ForwardAgain(ReplicaId to, ReadOnlySpan<byte> message)
    {
        if (!TrySpend(to, message.Length))
        {
            return false;
        }
        gate.SendToReplica(to, message);
        return true;
    }

    /// <summary>As <see cref="Resend"/>, for a message with the layout of a vote.</summary>
    public void ResendVote(ReplicaId to, MessageTag tag, View view, SeqNum seq, in Digest digest)
    {
        if (TrySpend(to, 0))
        {
            gate.SendToReplica(to, WriteVote(tag, view, seq, digest));
        }
    }

    public void ResendPrepare(ReplicaId to, LogEntry entry)
    {
        if (TrySpend(to, 0))
        {
            gate.SendToReplica(to, WritePrepare(entry));
        }
    }

    /// <summary>Back to the source of a datagram; must be no larger than that was.</summary>
    public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => network.Answer(to, message);

    /// <summary>
    /// To a client whose keys are known here. A non-voting replica, or one with a provisional checkpoint, sends none:
    /// the others may discard its state.
    /// </summary>
    /// <param name="proofBytes">Of the MAC or signature at the end.</param>
    public void Reply(int client, Span<byte> message, int headerBytes, int proofBytes)
    {
        if (mode.IsVoting && !mode.IsProvisional
            && keys.AuthenticateToClient(client, message[..headerBytes], message[^proofBytes..]))
        {
            gate.SendToClient(config.Clients[client].Id, message);
        }
    }

    /// <summary>To a client, a message that it need not prove to anybody.</summary>
    public void Notify(int client, Span<byte> message, int headerBytes)
    {
        if (keys.SealToClient(client, message[..headerBytes], message[^MessageHeader.TagBytes..]))
        {
            gate.SendToClient(config.Clients[client].Id, message);
        }
    }

    /// <summary>An authenticated PREPARE. In BFT-PK its signature is stored, for the prepared certificate.</summary>
    public ReadOnlySpan<byte> WritePrepare(LogEntry entry)
    {
        ReadOnlySpan<byte> vote = WriteVote(MessageTag.Prepare, entry.View, entry.Seq, entry.Digest);
        if (_format.Signed && entry.Prepares.Has(id))
        {
            entry.Prepares.Sign(id, vote[Vote.HeaderBytes..]);
        }
        return vote;
    }

    public ReadOnlySpan<byte> WriteVote(MessageTag tag, View view, SeqNum seq, in Digest digest)
    {
        Span<byte> vote = Buffer.AsSpan(0, Vote.Write(Buffer, tag, _format, view, seq, digest, id));
        Authenticate(vote, Vote.HeaderBytes);
        return vote;
    }

    /// <summary>Hands a replica its own receipt for a vote.</summary>
    /// <returns>False if the receiver's budget is used up.</returns>
    public bool TryReturnReceipt(ReplicaId to, in ViewChangeEntry vote, ulong receipt)
    {
        if (!TrySpend(to, 0))
        {
            return false;
        }
        Span<byte> message =
            Buffer.AsSpan(0, Vote.Write(Buffer, MessageTag.Receipt, _format, vote.View, vote.Seq, vote.Digest, id));
        keys.Authenticate(message[..Vote.HeaderBytes], message[Vote.HeaderBytes..], receipt, covered: receipt != 0);
        gate.SendToReplica(to, message);
        return true;
    }

    /// <summary>Every message to all replicas ends with its authenticator.</summary>
    public void Authenticate(Span<byte> message, int headerBytes)
    {
        Span<byte> header = message[..headerBytes], authenticator = message[^_format.AuthenticatorBytes..];
        if (ReceiptFor(message) is not 0 and var receipt)
        {
            keys.Authenticate(header, authenticator, receipt, covered: era.HasBegun);
        }
        else
        {
            keys.Authenticate(header, authenticator);
        }
    }

    /// <summary>The votes that enter Q have one.</summary>
    private ulong ReceiptFor(ReadOnlySpan<byte> message)
    {
        if (Vote.TryParse(message, MessageTag.Prepare, _format, out Vote vote))
        {
            return receiptKey.Issue(vote.View, vote.Seq, vote.Digest);
        }
        return PrePrepare.TryParse(message, _format, out PrePrepare proposal)
            ? receiptKey.Issue(proposal.View, proposal.Seq, proposal.Digest) : 0;
    }

    private bool TrySpend(ReplicaId to, int bytes) => _retransmissions.TrySpend(to, bytes + MessageCost, clock.Micros);
}
