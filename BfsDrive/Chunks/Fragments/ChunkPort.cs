using BfsCore;
using BfsCore.Crypto;

namespace BfsDrive.Chunks.Fragments;

/// <summary>Authenticates and sends the chunk messages of one process.</summary>
internal sealed class ChunkPort(IChunkHost host, IPeerKeys keys, int replicas)
{
    public IChunkHost Host => host;

    public IPeerKeys Keys => keys;

    /// <summary>The number of replicas.</summary>
    public int Replicas => replicas;

    /// <summary>A bit for each replica.</summary>
    public ulong All => ulong.MaxValue >> (Limits.MaxReplicas - replicas);

    public static ulong BitOf(int replica) => 1UL << replica;

    public IEnumerable<int> In(ulong set) => Enumerable.Range(0, replicas).Where(i => (set & BitOf(i)) != 0);

    /// <summary>Sends a message without a head.</summary>
    public void Send(int to, in ChunkHeader header)
    {
        ChunkMessage message = ChunkMessage.Short(header, replicas);
        Send(to, message);
        message.Release();
    }

    /// <summary>The message must not have been sent before.</summary>
    public void Send(int to, ChunkMessage message)
    {
        message.Sign(keys, to);
        host.Send(to, message.Pooled);
    }

    /// <summary>Sends each of these replicas its fragment. Copies share one message.</summary>
    public void SendFragments(ulong targets, ChunkMessage[] fragments)
    {
        // All MACs come first, because a message must not change while it is being sent.
        foreach (int replica in In(targets))
        {
            FragmentFor(replica, fragments).Sign(keys, replica);
        }
        foreach (int replica in In(targets))
        {
            host.Send(replica, FragmentFor(replica, fragments).Pooled);
        }
    }

    public ChunkMessage FragmentFor(int replica, ChunkMessage[] fragments) =>
        fragments[fragments[0].Label.Shape.FragmentAt(replica, fragments[0].Label.Slot, replicas)];
}
