using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsSim.Attacks;

/// <summary>
/// Builds arbitrary sessions, requests and lease messages with a client's key, bypassing the client engine. The caller
/// chooses the receivers.
/// </summary>
internal sealed class ClientSession(ClientId id, ClusterConfig config, IKeyExchange exchange, IEntropy entropy)
{
    private readonly MacKey[] _keys = new MacKey[config.N];

    public ClientId Id { get; } = id;

    /// <summary>The counter of the NEW-KEY that the session began with.</summary>
    public ulong Number { get; private set; }

    /// <summary>A NEW-KEY message; its keys are used from now on.</summary>
    /// <param name="sameSession">New keys for the present session, as every client chooses now and then
    /// (§4.3.1).</param>
    public byte[] NewKeys(bool sameSession = false)
    {
        byte[] secrets = new byte[config.N * MacKey.KeyBytes];
        entropy.Fill(secrets);
        ulong counter = exchange.NextCounter();
        if (!sameSession)
        {
            Number = counter;
        }
        byte[] message = new byte[NewKey.SizeFor(config.N)];
        exchange.Create(message, Id.Value, counter, Number, secrets);
        for (int i = 0; i < config.N; i++)
        {
            (_keys[i], _) = KeyExchange.DeriveClientKeys(secrets.AsSpan(i * MacKey.KeyBytes, MacKey.KeyBytes));
        }
        return message;
    }

    /// <param name="wrong">The replicas for which the MAC is wrong, one bit each.</param>
    public byte[] Request(int slot, ulong timestamp, ReadOnlySpan<byte> operation, ulong wrong = 0)
    {
        byte[] message = new byte[BfsCore.Messages.Request.SizeFor(operation.Length, config.Format)];
        BfsCore.Messages.Request.Write(message, config.Format, Id, slot, readOnly: false, Number, timestamp, 0,
            RequestFlags.None, operation);
        Authenticate(message, operation.Length, wrong);
        return message;
    }

    /// <summary>A request that backups hold the primary to. It is not marked as a retransmission.</summary>
    public byte[] SignedRequest(int slot, ulong timestamp, ReadOnlySpan<byte> operation)
    {
        byte[] unsigned = Request(slot, timestamp, operation);
        byte[] message = [.. unsigned, .. new byte[BfsCore.Messages.Request.SignatureBytes]];
        BfsCore.Messages.Request.MarkSigned(message, unsigned.Length);
        Authenticate(message, operation.Length, wrong: 0);
        exchange.Sign(Id.Value, message.AsSpan(0, BfsCore.Messages.Request.HeaderBytes),
            message.AsSpan(unsigned.Length));
        return message;
    }

    /// <summary>A LEASE for one replica.</summary>
    /// <param name="askedMicros">Later each time.</param>
    /// <param name="life">Of the last GRANT of that replica.</param>
    /// <param name="told">Acknowledges all invalidations up to this one.</param>
    public byte[] Lease(int replica, long askedMicros, ulong life, long told)
    {
        byte[] message = new byte[BfsCore.Messages.Lease.SizeBytes];
        BfsCore.Messages.Lease.Write(message, askedMicros, life, told, Id);
        Span<byte> mac = message.AsSpan(BfsCore.Messages.Lease.HeaderBytes);
        _keys[replica].Sign(message.AsSpan(0, BfsCore.Messages.Lease.HeaderBytes), mac);
        return message;
    }

    private void Authenticate(byte[] request, int operationBytes, ulong wrong)
    {
        ReadOnlySpan<byte> header = request.AsSpan(0, BfsCore.Messages.Request.HeaderBytes);
        for (int i = 0; i < config.N; i++)
        {
            int at = header.Length + operationBytes + (i * MessageHeader.TagBytes);
            Span<byte> mac = request.AsSpan(at, MessageHeader.TagBytes);
            _keys[i].Sign(header, mac);
            mac[0] ^= (byte)(wrong >> i & 1);
        }
    }
}
