using BfsCore.Model;
using BfsCore.Replication;

namespace BfsBench.Protocols;

/// <summary>The client of any protocol, with one operation at a time. Hosts drive it as they do a server.</summary>
internal interface IClient : IServerEngine
{
    /// <param name="done">Receives the result. It must leave the next invocation to the host's loop.</param>
    void Invoke(byte[] operation, bool readOnly, Action<byte[]> done);
}

/// <summary>A client's operation. Its timestamp counts the client's requests, so that each executes once.</summary>
internal sealed record Request(int Client, long Timestamp, byte[] Operation);

internal sealed record Reply(int Client, long Timestamp, byte[] Result);

/// <summary>What the clients of all protocols share. They hear only replicas, and only during an operation.</summary>
internal abstract class Client(NodeContext context, Codec codec) : Node(context, codec), IClient
{
    private Action<byte[]>? _done;

    public sealed override bool ExpectsMessages => _done is not null;

    /// <summary>The operation in flight, or else the last one.</summary>
    protected Request Request { get; private set; } = new(context.Self, 0, []);

    protected bool IsReadOnly { get; private set; }

    public void Invoke(byte[] operation, bool readOnly, Action<byte[]> done)
    {
        BfsAssert.That(_done is null);
        (Request, IsReadOnly, _done) = (new Request(Self, Request.Timestamp + 1, operation), readOnly, done);
        OnInvoke();
    }

    protected abstract void OnInvoke();

    protected abstract void OnAnswer(int replica, object message);

    protected sealed override void OnStart() => Broadcast(new Hello());

    protected sealed override void Receive(int from, object message)
    {
        if (_done is not null && IsReplica(from))
        {
            OnAnswer(from, message);
        }
    }

    protected void Complete(byte[] result)
    {
        Action<byte[]> done = _done!;
        _done = null;
        StopTimer();
        done(result);
    }
}
