using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsSim.Attacks;
using BfsSim.Nodes;

namespace BfsSim.Byzantine;

/// <summary>A strategy's access to its faulty client.</summary>
internal sealed class FaultyClient(ClientNode node, ClusterConfig config, EventQueue events, SimRandom random,
    Tally tally, Action<int, byte[]> send) : FaultyNode(node, events, random, tally, send)
{
    private readonly MessageFormat _format = config.Format;
    private readonly BftClient _client = node.Client;

    /// <summary>The environment for an attack that bypasses the engine.</summary>
    public AttackSite SiteFor(AttackOperations operations) =>
        new(new ClientSession(node.Client.Id, config, node.Keys, Random.Fork()), config, operations, Send);

    /// <summary>A request like another, changed, authentic.</summary>
    public byte[] Write(in Request like, ReadOnlySpan<byte> operation, bool readOnly, int slot, ulong timestamp)
    {
        var message = new byte[Request.SizeFor(operation.Length, _format)];
        Request.Write(message, _format, like.Client, slot, readOnly, like.Session, timestamp, like.Replier,
            like.Flags & RequestFlags.Retransmission, operation);
        _client.Seal(message);
        return message;
    }

    /// <summary>Where it takes the primary to be.</summary>
    public int Primary => _client.View.Primary(_format.N).Value;

    /// <summary>BFT-PK, whose requests the attacks cannot write.</summary>
    public bool Signs => _format.Signed;

    public int Replicas => _format.N;

    public bool TryRead(byte[] message, out Request request) => Request.TryParse(message, _format, out request);

    public byte[] WithWrongMac(byte[] message, in Request request, int replica)
    {
        var changed = (byte[])message.Clone();
        changed[Request.HeaderBytes + request.OperationBytes
            + (replica * MessageHeader.TagBytes % _format.AuthenticatorBytes)] ^= 1;
        return changed;
    }
}
