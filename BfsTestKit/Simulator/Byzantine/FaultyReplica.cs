using BfsCore;
using BfsCore.Messages;
using BfsCore.Messages.Authentication;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;

namespace BfsSim.Byzantine;

/// <summary>
/// A strategy's access to its faulty replica: its keys, to authenticate altered messages, its engine, time and
/// randomness.
/// </summary>
internal sealed class FaultyReplica(ReplicaNode node, ClusterConfig config, EventQueue events, SimRandom random,
    Tally tally, Action<int, byte[]> send) : FaultyNode(node, events, random, tally, send)
{
    public ClusterConfig Config { get; } = config;
    public int N { get; } = config.N;
    public MessageFormat Format { get; } = config.Format;

    /// <summary>Builds its true and forged VIEW-CHANGEs.</summary>
    public ProvenViewChange ViewChanges => field ??= new ProvenViewChange(this);
    public Replica Engine => node.Replica;

    public PagedState Pages => node.State;

    public void Withhold(byte[] message) => node.Withhold(message);

    /// <summary>Gives its engine a client's message.</summary>
    public void Deliver(ClientId from, byte[] message) => node.Deliver(N + Config.ClientIndex(from), message);

    public IEnumerable<int> Others => Enumerable.Range(0, N).Where(other => other != Address);

    public int DrawOther() => (Address + 1 + Random.Below(N - 1)) % N;

    public bool Leads(View view) => view.Primary(N).Value == Address;

    public void SendToOthers(byte[] message)
    {
        foreach (int to in Others)
        {
            Send(to, message);
        }
    }

    /// <summary>
    /// The replica runs correct code again. From now on the attacker forges its messages with the stolen session keys
    /// (§4.3.2).
    /// </summary>
    public void Lose() => _stolen = node.Replica.Keys;

    /// <summary>The engine is that of a correct replica again: no more orders to it.</summary>
    public bool IsLost => _stolen is not null;

    private ReplicaKeys? _stolen;

    /// <summary>Makes the MACs of a message right again after a change.</summary>
    public byte[] Seal(byte[] message)
    {
        bool hasTag = MessageHeader.TryReadTag(message, out MessageTag tag);
        BfsAssert.That(hasTag);
        ReplicaKeys keys = _stolen ?? node.Replica.Keys;
        if (tag == MessageTag.Reply)
        {
            int client = BitConverter.ToInt32(message, 32);
            Span<byte> mac = message.AsSpan(message.Length - Format.ReplyProofBytes);
            if (client < N)
            {
                keys.AuthenticateTo(new ReplicaId(client), message.AsSpan(0, Reply.HeaderBytes), mac);
            }
            else
            {
                keys.AuthenticateToClient(client - Limits.FirstClientId, message.AsSpan(0, Reply.HeaderBytes), mac);
            }
        }
        else if (tag == MessageTag.Grant)
        {
            int client = BitConverter.ToInt32(message, 32) - Limits.FirstClientId;
            keys.SealToClient(client, message.AsSpan(0, message.Length - MessageHeader.TagBytes),
                message.AsSpan(message.Length - MessageHeader.TagBytes));
        }
        else if (AuthenticatedBytes(tag) is var header and > 0)
        {
            keys.Authenticate(message.AsSpan(0, header), message.AsSpan(message.Length - Format.AuthenticatorBytes));
        }
        return message;
    }

    /// <summary>How much of a message between replicas its authenticator covers; zero when it has none.</summary>
    public static int AuthenticatedBytes(MessageTag tag) => tag switch
    {
        MessageTag.PrePrepare => PrePrepare.HeaderBytes,
        MessageTag.Prepare or MessageTag.Commit or MessageTag.Committed => Vote.HeaderBytes,
        MessageTag.Checkpoint => Checkpoint.HeaderBytes,
        MessageTag.Credit => Credit.HeaderBytes,
        MessageTag.ViewChange => ViewChange.HeaderBytes,
        MessageTag.ViewChangeAck => ViewChangeAck.HeaderBytes,
        MessageTag.NewView => NewView.HeaderBytes,
        MessageTag.StatusActive => StatusActive.HeaderBytes,
        MessageTag.StatusPending => StatusPending.HeaderBytes,
        _ => 0,
    };

    /// <summary>A VIEW-CHANGE under any name; in the names of others its MACs are wrong.</summary>
    public byte[] WriteViewChange(View view, SeqNum stable, int name, IReadOnlyList<ViewChangeEntry> c,
        IReadOnlyList<ViewChangeEntry> p, IReadOnlyList<ViewChangeEntry> q) =>
        ViewChanges.Write(view, stable, new ReplicaId(name), c, p, q);

    /// <summary>The pre-prepares of a NEW-VIEW of BFT-PK, under this replica's signature; nothing with MACs.</summary>
    public byte[] SignPrePrepares(View view, SeqNum checkpoint, IReadOnlyList<ViewChangeEntry> batches)
    {
        var signatures = new byte[Format.Signed ? batches.Count * MessageFormat.SignatureBytes : 0];
        Span<byte> header = stackalloc byte[PrePrepare.HeaderBytes];
        for (int i = 0; Format.Signed && i < batches.Count; i++)
        {
            NewView.PrePrepareHeader(header, Format, view, checkpoint + 1 + i, batches[i].Digest);
            Engine.Keys.Authenticate(header,
                signatures.AsSpan(i * MessageFormat.SignatureBytes, MessageFormat.SignatureBytes));
        }
        return signatures;
    }

    /// <summary>The checkpoint list of a VIEW-CHANGE that names only the last stable checkpoint.</summary>
    public IReadOnlyList<ViewChangeEntry> StableOnly() =>
        Engine.StateIsWhole ? [new ViewChangeEntry(Engine.StableCheckpoint, Engine.StableDigest, default)] : [];

    /// <summary>Makes the MAC for one replica wrong, or the signature; the message must be a copy.</summary>
    public void Spoil(byte[] message, int replica) =>
        message[message.Length - (Format.Signed ? 1 : (N - replica) * MessageHeader.TagBytes)] ^= 1;

    /// <summary>Reads a message if it is a VIEW-CHANGE in a replica's name.</summary>
    public bool IsViewChangeOf(int replica, byte[] message, out ViewChange parsed) =>
        ViewChange.TryParse(message, Config, out parsed) && parsed.Replica.Value == replica;

    /// <summary>For a message that is known to be one.</summary>
    public ViewChange ParseViewChange(byte[] message)
    {
        bool isValid = ViewChange.TryParse(message, Config, out ViewChange parsed);
        BfsAssert.That(isValid);
        return parsed;
    }

    public byte[] WriteVote(MessageTag tag, View view, SeqNum seq, in Digest digest, int? name = null)
    {
        var vote = new byte[Vote.SizeFor(Format)];
        Vote.Write(vote, tag, Format, view, seq, digest, new ReplicaId(name ?? Address));
        return Seal(vote);
    }

    public static MessageTag TagOf(byte[] message) =>
        MessageHeader.TryReadTag(message, out MessageTag tag) ? tag : default;
}
