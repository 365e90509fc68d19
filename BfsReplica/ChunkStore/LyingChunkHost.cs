using BfsCore.Crypto;
using BfsCore.Host;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>What <see cref="LyingNetwork"/> is to the engine, for the chunk store.</summary>
/// <param name="lies">The present ones.</param>
internal sealed class LyingChunkHost(IChunkHost host, IPeerKeys keys, int replicas, Func<Lies> lies) : IChunkHost
{
    public long NowMicros => host.NowMicros;

    public bool IsOnOneMachine => host.IsOnOneMachine;

    public void After(long micros, Action action) => host.After(micros, action);

    public void Run(Action work, Action ended) => host.Run(work, ended);

    public void Send(int principal, PooledMessage message)
    {
        // It still repairs its own store.
        if (Tells(Lies.Withholding) && new ChunkMessage(message).Header.Tag != ChunkTag.Fetch)
        {
            return;
        }
        if (!Tells(Lies.Fragments) || message.Length <= ChunkMessage.HeadBytes)
        {
            host.Send(principal, message);
            return;
        }
        // The MAC covers only the header.
        PooledMessage copy = PooledMessage.CopyOf(message.Bytes);
        copy.Buffer[ChunkMessage.HeadBytes] ^= byte.MaxValue;
        host.Send(principal, copy);
        copy.Release();
    }

    /// <summary>Answers a STORE with a receipt, if that is among its lies.</summary>
    /// <returns>True if the store must not get the message.</returns>
    public bool TryFakeReceipt(ReadOnlySpan<byte> bytes)
    {
        if (!Tells(Lies.Receipts) || !ChunkTags.IsOfChunks(bytes) || bytes.Length < ChunkMessage.HeadBytes)
        {
            return false;
        }
        ChunkMessage head = ChunkMessage.WithHead(bytes[..ChunkMessage.HeadBytes], 0);
        bool isStore = head.Header.Tag == ChunkTag.Store && head.IsOfWriter(keys);
        if (isStore)
        {
            new ChunkPort(this, keys, replicas).Send(head.Label.Client, ChunkHeader.Of(ChunkTag.Stored, head.Chunk));
        }
        head.Release();
        return isStore;
    }

    private bool Tells(Lies lie) => (lies() & lie) != 0;
}
