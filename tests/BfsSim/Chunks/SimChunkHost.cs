using BfsCore;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks.Fragments;

namespace BfsSim.Chunks;

/// <summary>Runs the code of chunks in virtual time, on a node's network port.</summary>
/// <param name="after">Runs an action on the node's event loop after some microseconds.</param>
/// <param name="run">See <see cref="IChunkHost.Run"/>.</param>
internal sealed class SimChunkHost(EventQueue events, INetwork network, Action<long, Action> after,
    Action<Action, Action> run) : IChunkHost
{
    public long NowMicros => events.NowMicros;

    public bool IsOnOneMachine { get; init; }

    public void After(long micros, Action action) => after(micros, action);

    public void Run(Action work, Action ended) => run(work, ended);

    public void Send(int principal, PooledMessage message)
    {
        if (principal < Limits.FirstClientId)
        {
            network.SendToReplica(new ReplicaId(principal), message.Bytes);
        }
        else
        {
            network.SendToClient(new ClientId(principal), message.Bytes);
        }
    }
}
