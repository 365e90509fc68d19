using BfsCore;
using BfsCore.Messages;

namespace BfsSim.Attacks;

/// <summary>The operations of the target service that an attack invokes.</summary>
/// <param name="Write">Changes something.</param>
/// <param name="Reads">Read what other clients change.</param>
internal sealed record AttackOperations(byte[] Write, IReadOnlyList<byte[]> Reads)
{
    /// <summary>The write, padded to at least this size.</summary>
    public byte[] WriteOf(int bytes) => [.. Write, .. new byte[Math.Max(0, bytes - Write.Length)]];
}

/// <summary>The environment of an attack.</summary>
/// <param name="Session">The client's keys.</param>
/// <param name="Send">Carries a message to a replica.</param>
internal sealed record AttackSite(ClientSession Session, ClusterConfig Config, AttackOperations Operations,
    Action<int, byte[]> Send);

/// <summary>
/// A faulty client that uses a client's key without the engine. Engine tests, the simulator and the benchmark share
/// these attacks: they call them every millisecond, real or virtual, and carry their messages.
/// </summary>
internal abstract class ClientAttack(AttackSite site)
{
    protected ClientSession Session { get; } = site.Session;
    protected ClusterConfig Config { get; } = site.Config;
    protected AttackOperations Operations { get; } = site.Operations;

    /// <summary>The primary according to the latest reply.</summary>
    protected int Primary { get; private set; }

    protected void Send(int replica, byte[] message) => site.Send(replica, message);

    protected void SendToAll(byte[] message)
    {
        for (int i = 0; i < Config.N; i++)
        {
            site.Send(i, message);
        }
    }

    /// <summary>Begins a session, as any client does. To be called first.</summary>
    public void Begin() => SendToAll(Session.NewKeys());

    /// <param name="milli">The number of the millisecond.</param>
    public abstract void Act(long milli);

    /// <summary>Receives a message for the client, without authenticating it.</summary>
    public virtual void Hear(ReadOnlySpan<byte> message)
    {
        if (Reply.TryParse(message, Config.Format, out Reply reply))
        {
            Primary = reply.View.Primary(Config.N).Value;
        }
    }
}
