using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Messages.Authentication;

namespace BfsCore.Engine.Administration;

/// <summary>Answers MEMBER-QUERY, with a proof that the sender can verify.</summary>
internal sealed class MemberAnswers(ReplicaId id, ClusterConfig config, ReplicaKeys keys, Outbox outbox)
{
    private readonly byte[] _signature = new byte[MemberMessage.SignatureBytes];

    /// <summary>The change that <see cref="_signature"/> is cached for: a flood of queries costs no signing.</summary>
    private Digest? _signed;

    /// <param name="query">A well-formed query.</param>
    /// <param name="last">The last durable change; null if there is none.</param>
    /// <param name="wanted">What the query asks for; empty if it is unknown here.</param>
    public void Answer(ReadOnlySpan<byte> query, SourceAddress source, MemberChange? last, ReadOnlySpan<byte> wanted)
    {
        (long number, Digest digest) = (last?.Number ?? 0, last?.Digest ?? default);
        MemberQuery.Proof proof = MemberQuery.ProofOf(query);
        Span<byte> answer = outbox.Buffer.AsSpan(0, MemberMessage.Write(outbox.Buffer, id, number, digest,
            wanted, (uint)MemberQuery.SerialOf(query),
            proof == MemberQuery.Proof.Signature ? Sign(number, digest) : default, query.Length));
        if (proof == MemberQuery.Proof.Mac)
        {
            AddMac(query, source, answer);
        }
        outbox.Answer(source, answer);
    }

    private void AddMac(ReadOnlySpan<byte> query, SourceAddress source, Span<byte> answer)
    {
        int sender = MemberQuery.AskerOf(query);
        if (sender < config.N)
        {
            keys.AuthenticateTo(new ReplicaId(sender), answer[..MemberMessage.HeaderBytes],
                answer[^MessageHeader.TagBytes..]);
        }
        else if (config.ClientIndex(new ClientId(sender)) is var client and >= 0 && keys.VerifyFromClient(client,
            query[..MemberQuery.HeaderBytes], query.Slice(MemberQuery.HeaderBytes, MessageHeader.TagBytes)))
        {
            keys.ConfirmAddress(client, MemberQuery.SerialOf(query), source);
            keys.SealToClient(client, answer[..MemberMessage.HeaderBytes], answer[^MessageHeader.TagBytes..]);
        }
    }

    private ReadOnlySpan<byte> Sign(long number, in Digest digest)
    {
        if (_signed != digest)
        {
            keys.Sign(MemberMessage.Statement(id, number, digest), _signature);
            _signed = digest;
        }
        return _signature;
    }
}
