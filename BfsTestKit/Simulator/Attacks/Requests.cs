using System.Buffers.Binary;
using BfsCore;
using BfsCore.Messages;

namespace BfsSim.Attacks;

/// <summary>
/// Requests above the inline size, with right MACs, for the primary alone: backups are to vote for batches of which
/// they lack a part (§5.1.5).
/// </summary>
internal sealed class LargeToPrimary(AttackSite site) : ClientAttack(site)
{
    private readonly byte[] _operation = site.Operations.WriteOf(site.Config.InlineThresholdBytes + 1);
    private ulong _timestamp;

    /// <summary>How often it sends one.</summary>
    public int EveryMillis { get; init; } = 2;

    public override void Act(long milli)
    {
        if (milli % EveryMillis == 0)
        {
            _timestamp++;
            Send(Primary, Session.Request((int)(_timestamp % (ulong)Config.SlotsPerClient), _timestamp, _operation));
        }
    }
}

/// <summary>
/// Sends requests that only the primary can authenticate (§3.2.2). Optionally it then starts a new session, before the
/// replicas penalize the client.
/// </summary>
internal sealed class BadMacs(AttackSite site) : ClientAttack(site)
{
    /// <summary>Replicas take five new keys of a client in a second.</summary>
    private const int EveryMillis = 200;

    /// <summary>The time that the primary gets to order the request.</summary>
    private const int HeadStartMillis = 3;

    private ulong _timestamp;

    public bool HopsSessions { get; init; }

    /// <summary>By how much it acts later than others like it.</summary>
    public int LaterMillis { get; init; }

    public override void Act(long milli)
    {
        long phase = (milli + LaterMillis) % EveryMillis;
        if (phase == 0)
        {
            ulong allButPrimary = ~(1UL << Primary);
            Send(Primary, Session.Request(0, ++_timestamp, Operations.Write, wrong: allButPrimary));
        }
        else if (phase == HeadStartMillis && HopsSessions)
        {
            SendToAll(Session.NewKeys());
        }
        else if (phase == EveryMillis / 2)
        {
            // A valid request, whose replies name the current primary.
            SendToAll(Session.Request(0, ++_timestamp, Operations.Write));
        }
    }
}

/// <summary>
/// Sends unauthentic requests in the names of all clients; some claim to be signed, which is more expensive to refute.
/// </summary>
internal sealed class Forgeries(AttackSite site) : ClientAttack(site)
{
    private ulong _timestamp = 1UL << 40;

    /// <summary>To each replica.</summary>
    public int EachMilli { get; init; } = 5;

    public override void Act(long milli)
    {
        for (int i = 0; i < EachMilli; i++)
        {
            _timestamp++;
            var victim = new ClientId(Limits.FirstClientId + (int)(_timestamp % (ulong)Config.Clients.Count));
            SendToAll(Forge(victim, signed: _timestamp % 2 == 0));
        }
    }

    private byte[] Forge(ClientId victim, bool signed)
    {
        int size = Request.SizeFor(Operations.Write.Length, Config.Format);
        byte[] message = new byte[size + (signed ? Request.SignatureBytes : 0)];
        Request.Write(message, Config.Format, victim, 0, readOnly: false, _timestamp, _timestamp, 0, RequestFlags.None,
            Operations.Write);
        if (signed)
        {
            Request.MarkSigned(message, size);
        }
        BinaryPrimitives.WriteUInt64LittleEndian(message.AsSpan(message.Length - sizeof(ulong)), _timestamp);
        return message;
    }
}
