using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks.Fragments;
using BfsSim.Byzantine;

namespace BfsSim.Chunks;

[Flags]
internal enum ChunkLies
{
    None = 0,
    WithholdsReceipts = 1,

    /// <summary>It sends receipts at once, and stores nothing.</summary>
    FakesReceipts = 2,

    /// <summary>It sends a refusal in place of each receipt.</summary>
    Refuses = 4,
    WithholdsFragments = 8,
    AltersFragments = 16,

    /// <summary>It says that it lacks every fragment.</summary>
    DeniesFragments = 32,

    /// <summary>As a relay it passes nothing on.</summary>
    DropsStores = 64,

    /// <summary>As a relay it passes other content on.</summary>
    AltersStores = 128,
}

/// <summary>Adds lies about chunks to another strategy of a replica.</summary>
internal sealed class ChunkLiar(FaultyReplica self, ChunkLies lies, ISendStrategy? other = null)
    : ISendStrategy, IListener
{
    public bool HasNoDelay => other?.HasNoDelay == true;

    public static ChunkLies Draw(SimRandom random) =>
        random.Choose(ChunkLies.None, ChunkLies.WithholdsReceipts, ChunkLies.FakesReceipts, ChunkLies.Refuses)
        | random.Choose(ChunkLies.WithholdsFragments, ChunkLies.AltersFragments, ChunkLies.DeniesFragments)
        | random.Choose(ChunkLies.None, ChunkLies.DropsStores, ChunkLies.AltersStores);

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        switch ((ChunkTag)FaultyReplica.TagOf(message))
        {
            case ChunkTag.Stored when Tells(ChunkLies.WithholdsReceipts):
            case ChunkTag.Fragment when Tells(ChunkLies.WithholdsFragments):
            case ChunkTag.Store when Tells(ChunkLies.DropsStores):
                break;
            case ChunkTag.Stored when Tells(ChunkLies.Refuses):
                send(Answer(to, message, ChunkTag.Refused));
                break;
            case ChunkTag.Fragment when Tells(ChunkLies.DeniesFragments):
                send(Answer(to, message, ChunkTag.Missing));
                break;
            case ChunkTag.Fragment when Tells(ChunkLies.AltersFragments):
            case ChunkTag.Store when Tells(ChunkLies.AltersStores):
                byte[] altered = [.. message];
                altered[ChunkMessage.HeadBytes + self.Random.Below(message.Length - ChunkMessage.HeadBytes)]++;
                send(altered);
                break;
            default:
                if (other is null)
                {
                    send(message);
                }
                other?.Send(to, message, send);
                break;
        }
    }

    public void Hear(int from, byte[] message)
    {
        if ((ChunkTag)FaultyReplica.TagOf(message) != ChunkTag.Store || !Tells(ChunkLies.FakesReceipts))
        {
            (other as IListener)?.Hear(from, message);
            return;
        }
        var store = new ChunkMessage(PooledMessage.CopyOf(message));
        int writer = self.N + self.Config.ClientIndex(new ClientId(store.Label.Client));
        if (store.HasValidLabel(self.N) && writer >= self.N)
        {
            self.Send(writer, Answer(writer, message, ChunkTag.Stored));
        }
        if (store.Header.Targets == 0)
        {
            self.Withhold(message);
        }
        store.Release();
    }

    private bool Tells(ChunkLies lie)
    {
        if (lies.HasFlag(lie))
        {
            self.Count(this);
        }
        return lies.HasFlag(lie);
    }

    /// <summary>An authentic message with the header of another, and without a head.</summary>
    private byte[] Answer(int to, byte[] like, ChunkTag tag)
    {
        ChunkMessage answer = ChunkMessage.Short(MemoryMarshal.Read<ChunkHeader>(like) with { Tag = tag }, self.N);
        answer.Sign(self.Engine.Keys, to < self.N ? to : Limits.FirstClientId + to - self.N);
        byte[] bytes = answer.Pooled.Bytes.ToArray();
        answer.Release();
        return bytes;
    }
}
