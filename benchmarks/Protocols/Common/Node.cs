using BfsCore;
using BfsCore.Replication;

namespace BfsBench.Protocols;

/// <summary>
/// A replica or a client as a deterministic state machine with one timer. It has the interface of BFT's engine, so the
/// same hosts run both. The sender that a message names is not authenticated: Byzantine protocols go by signatures.
/// </summary>
internal abstract class Node(NodeContext context, Codec codec) : IServerEngine
{
    protected const long Never = long.MaxValue;

    private readonly Queue<object> _toSelf = new();
    private readonly SourceAddress[] _clients = new SourceAddress[context.Config.Clients.Count];

    public long NextDeadlineMicros { get; private set; } = Never;

    public virtual bool ExpectsMessages => false;

    protected int Self => context.Self;

    /// <summary>The number of replicas.</summary>
    protected int N => context.Config.N;

    protected Timing Timing => context.Timing;

    protected Instant Now { get; private set; }

    public void Start(Instant now)
    {
        Now = now;
        OnStart();
        ReceiveFromSelf();
    }

    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (codec.Decode(message) is not var (from, decoded) || !(IsReplica(from) || IsClient(from)))
        {
            return;
        }
        if (IsClient(from) && _clients[from - Limits.FirstClientId] != source)
        {
            _clients[from - Limits.FirstClientId] = source;
            context.Network.BindClient(new ClientId(from), source);
        }
        Receive(from, decoded);
        ReceiveFromSelf();
    }

    public void Tick(Instant now)
    {
        Now = now;
        if (now.MonotonicMicros >= NextDeadlineMicros)
        {
            StopTimer();
            OnTimer();
            ReceiveFromSelf();
        }
    }

    protected abstract void Receive(int from, object message);

    protected virtual void OnStart()
    {
    }

    protected virtual void OnTimer()
    {
    }

    protected void StartTimer(long micros) => NextDeadlineMicros = Now.MonotonicMicros + micros;

    protected void StopTimer() => NextDeadlineMicros = Never;

    protected bool IsReplica(int node) => node >= 0 && node < N;

    protected bool IsClient(int node) => context.Config.ClientIndex(new ClientId(node)) >= 0;

    /// <summary>A number from 0 to <paramref name="bound"/> - 1; in the simulator, it follows from the seed.</summary>
    protected long RandomBelow(long bound)
    {
        Span<byte> bytes = stackalloc byte[sizeof(ulong)];
        context.Entropy.Fill(bytes);
        return (long)(BitConverter.ToUInt64(bytes) % (ulong)bound);
    }

    /// <summary>A message to the node itself is received after the present one, and never lost.</summary>
    protected void Send(int to, object message)
    {
        if (to == Self)
        {
            _toSelf.Enqueue(message);
        }
        else if (IsReplica(to))
        {
            context.Network.SendToReplica(new ReplicaId(to), Encode(message));
        }
        else
        {
            context.Network.SendToClient(new ClientId(to), Encode(message));
        }
    }

    /// <summary>To all replicas, including the sender if it is one.</summary>
    protected void Broadcast(object message)
    {
        SendToOthers(message);
        if (IsReplica(Self))
        {
            _toSelf.Enqueue(message);
        }
    }

    /// <summary>To all replicas but the sender.</summary>
    protected void SendToOthers(object message) => context.Network.MulticastToReplicas(Encode(message));

    private byte[] Encode(object message) =>
        codec.Encode(Self, message) is { Length: <= Limits.MaxMessageBytes } bytes ? bytes
        : throw new BenchException($"a {message.GetType().Name} message exceeds {Limits.MaxMessageBytes} bytes");

    private void ReceiveFromSelf()
    {
        while (_toSelf.TryDequeue(out object? message))
        {
            Receive(Self, message);
        }
    }
}
