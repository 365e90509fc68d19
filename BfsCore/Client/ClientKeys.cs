using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsCore.Client;

/// <summary>A client's session keys (§4.3.1), and the authentication of requests and replies with them.</summary>
internal sealed class ClientKeys(ClientId id, ClusterConfig config, INetwork network, IEntropy entropy,
    IKeyExchange exchange)
{
    private readonly MessageFormat _format = config.Format;
    private readonly bool _unreplicated = config.Mode == ClusterMode.NoRep;
    private readonly MacKey[] _toReplica = new MacKey[config.N];
    private readonly MacKey[] _fromReplica = new MacKey[config.N];
    private readonly MacKey?[] _formerFromReplica = new MacKey?[config.N];
    private readonly byte[] _newKey = new byte[NewKey.SizeFor(config.N)];

    /// <summary>The counter of this process' first NEW-KEY.</summary>
    public ulong Session { get; private set; }

    /// <summary>The counter of the last NEW-KEY.</summary>
    public ulong Counter { get; private set; }

    /// <summary>The NEW-KEY that announced the current keys.</summary>
    public ReadOnlySpan<byte> NewKeyMessage => _newKey;

    public long Signatures { get; private set; }

    public MacKey To(int replica) => _toReplica[replica];

    public MacKey From(int replica) => _fromReplica[replica];

    /// <summary>What <see cref="From"/> gave before the last refresh; null before the second.</summary>
    public MacKey? FormerFrom(int replica) => _formerFromReplica[replica];

    /// <summary>Chooses new keys and announces them.</summary>
    public void Refresh()
    {
        Span<byte> secrets = stackalloc byte[_toReplica.Length * MacKey.KeyBytes];
        entropy.Fill(secrets);
        Counter = ClientCounters.Marked(exchange.NextCounter(), config.FindClient(id)?.Generation ?? 0);
        if (Session == 0)
        {
            Session = Counter;
        }
        exchange.Create(_newKey, id.Value, Counter, Session, secrets);
        for (int i = 0; i < _toReplica.Length; i++)
        {
            ReadOnlySpan<byte> secret = secrets.Slice(i * MacKey.KeyBytes, MacKey.KeyBytes);
            _formerFromReplica[i] = _fromReplica[i];
            (_toReplica[i], _fromReplica[i]) = KeyExchange.DeriveClientKeys(secret);
            network.UseSecret(id.Value, i, chosenHere: true, Counter, secret);
        }
        network.MulticastToReplicas(_newKey);
    }

    /// <summary>Writes the MACs of a slot's request, and its signature if it is or becomes a signed one.</summary>
    public void Authenticate(ClientSlot slot, bool sign)
    {
        if (_unreplicated)
        {
            return;
        }
        if (sign && !slot.Signed && !_format.Signed)
        {
            slot.MarkSigned();
        }
        Span<byte> message = slot.Message;
        Seal(message[..Request.SizeFor(slot.OperationBytes, _format)]);
        if (slot.Signed)
        {
            exchange.Sign(id.Value, message[..Request.HeaderBytes], message[^Request.SignatureBytes..]);
            Signatures++;
        }
    }

    /// <summary>Writes the MACs of a request, or in BFT-PK its signature.</summary>
    /// <param name="request">Without the additional signature, if it has one.</param>
    public void Seal(Span<byte> request)
    {
        int start = request.Length - _format.AuthenticatorBytes;
        if (_format.Signed)
        {
            exchange.Sign(id.Value, request[..Request.HeaderBytes], request[start..]);
            return;
        }
        for (int i = 0; i < _toReplica.Length; i++)
        {
            _toReplica[i].Sign(request[..Request.HeaderBytes],
                request.Slice(start + (i * MessageHeader.TagBytes), MessageHeader.TagBytes));
        }
    }

    public bool IsAuthentic(in Reply reply) =>
        _unreplicated || (_format.Signed ? exchange.Verify(reply.Replica.Value, reply.Header, reply.Proof)
            : _fromReplica[reply.Replica.Value].Verify(reply.Header, reply.Proof));
}
