using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsSim.Combined;

/// <summary>How a faulty client makes a chunk.</summary>
internal enum Forgery
{
    NeverStored,

    /// <summary>Only one replica gets its fragment.</summary>
    StoredOnce,

    /// <summary>Each fragment has its digest, but they are unrelated. The first is not sent.</summary>
    Inconsistent,

    /// <summary>The chunk is attached with another length than its label has.</summary>
    OtherLength,

    /// <summary>The chunk is attached with a digest that differs from its own in the last byte.</summary>
    OtherDigest,
}

/// <summary>Makes chunks with a client's keys, and without its rules. The soak uses it too.</summary>
/// <param name="send">Sends a message to a replica.</param>
internal sealed class ChunkForger(IPeerKeys keys, int replicas, IEntropy random, Action<int, PooledMessage> send)
{
    /// <summary>Sends fragments, and waits for no receipt.</summary>
    /// <returns>What to attach.</returns>
    public ChunkId Store(ChunkReservation reservation, int bytes, Forgery forgery)
    {
        ChunkMessage[] fragments = Make(new ChunkLabel
        {
            Slot = reservation.Slot,
            Client = keys.Self,
            ReservedNanos = reservation.Nanos,
            Bytes = bytes,
            DataFragments = reservation.DataFragments,
        });
        ChunkId chunk = fragments[0].Chunk;
        for (int replica = 0; replica < replicas; replica++)
        {
            int index = chunk.Shape.FragmentAt(replica, chunk.Slot, replicas);
            if (IsSent(forgery, replica, index))
            {
                fragments[index].SignAsWriter(keys, replicas);
                fragments[index].Sign(keys, replica);
                send(replica, fragments[index].Pooled);
            }
        }
        Array.ForEach(fragments, fragment => fragment.Release());
        return forgery switch
        {
            Forgery.OtherLength => chunk with { Bytes = bytes + 1 },
            Forgery.OtherDigest => chunk with { Digest = Altered(chunk.Digest) },
            _ => chunk,
        };
    }

    private static bool IsSent(Forgery forgery, int replica, int fragment) => forgery switch
    {
        Forgery.NeverStored => false,
        Forgery.StoredOnce => replica == 0,
        Forgery.Inconsistent => fragment != 0,
        _ => true,
    };

    private static Digest Altered(Digest digest)
    {
        Span<byte> bytes = stackalloc byte[Digest.SizeBytes];
        digest.Write(bytes);
        bytes[^1]++;
        return Digest.Read(bytes);
    }

    /// <summary>STOREs of random fragments, with a valid label.</summary>
    private ChunkMessage[] Make(ChunkLabel label)
    {
        var fragments = new ChunkMessage[label.Shape.FragmentsFor(replicas)];
        for (int i = 0; i < fragments.Length; i++)
        {
            fragments[i] = ChunkMessage.WithHead([], label.Shape.FragmentBytes);
            fragments[i].Label = label;
            random.Fill(fragments[i].Body.Span);
            fragments[0].DigestOf(i) = FragmentCoding.Hash(fragments[i]);
        }
        ChunkMessage first = fragments[0];
        first.Header = ChunkHeader.Of(ChunkTag.Store, first.Chunk with { Digest = first.HashLabel(replicas) });
        Array.ForEach(fragments, fragment => first.Head.CopyTo(fragment.Head));
        return fragments;
    }
}
