using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsSim;
using BfsSim.Byzantine;

namespace BfsTests.Chunks;

/// <summary>
/// A faulty client and a faulty replica send mutated messages of chunks, mostly with valid sizes, labels and MACs, so
/// that they reach the handlers.
/// </summary>
public sealed class ChunkFuzzTests
{
    private const int Liar = 3, Replicas = 4, LabelAt = 576, InputsPerRound = 200;

    private static readonly int[] s_edges =
        [0, 1, 2, 3, 4, 5, 63, 64, 255, 256, 257, 4095, 4096, 4097, 65_535, 1 << 20, (1 << 20) + 1, int.MaxValue, -1];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Hostile_messages_harm_no_chunk_and_take_no_space_without_a_reservation(bool isCoded)
    {
        using var cluster = new ChunkCluster(isCoded ? DataLayout.Coded : DataLayout.Copies);
        SimRandom random = cluster.Random;
        List<ChunkId> chunks = [.. cluster.WriteRound()];
        cluster.AssertReadable([.. chunks]);
        byte[][] corpus = [.. cluster.Messages.Select(m => m.Bytes)];
        // The reader is the faulty client, though its own reads are correct.
        ChunkReservation reservation = cluster.Reserve(cluster.Reader);
        cluster.MakeLie(Liar, self => new Mutating(self));
        for (int round = 0; round < TestSize.Of(20, 200); round++)
        {
            for (int i = 0; i < InputsPerRound; i++)
            {
                bool isOfClient = random.PerMille(600);
                IPeerKeys keys = isOfClient ? cluster.Reader.Engine!.PeerKeys : cluster.Machines[Liar].Replica.Keys;
                int to = random.Below(isOfClient ? Replicas : Replicas + 2);
                cluster.World.Network.Carry(isOfClient ? cluster.Reader.Address : Liar, to,
                    Mutate(random.Choose(corpus), keys, to, random, isOfClient ? reservation : null));
            }
            if (round % 5 == 0)
            {
                chunks.Add(cluster.Write().Id);
            }
            cluster.AssertReadable(random.Choose([.. chunks]));
            cluster.Messages.Clear();
        }
        cluster.Pass(seconds: 3);
        cluster.AssertReadable([.. chunks]);
        foreach (int replica in Enumerable.Range(0, Liar))
        {
            Assert.Equal(chunks.Select(chunk => chunk.Slot).Append(reservation.Slot).Order(),
                Enumerable.Range(1, Replicas).SelectMany(cluster.Disks[replica].UsedSlots).Union([reservation.Slot])
                    .Order());
            Assert.Equal(0, cluster.HealthOf(replica).Damaged);
        }
    }

    /// <param name="to">An address.</param>
    /// <param name="reservation">Of the sender, to label some STOREs with.</param>
    private static byte[] Mutate(byte[] original, IPeerKeys keys, int to, SimRandom random,
        ChunkReservation? reservation = null)
    {
        byte[] bytes = [.. original];
        if (random.PerMille(250))
        {
            Array.Resize(ref bytes, random.Choose(8, 63, 95, 96, 4095, 4096, 8192, random.Between(8, 30_000)));
        }
        var message = new ChunkMessage(PooledMessage.CopyOf(bytes));
        if (message.HasHead && reservation is { } own && random.PerMille(700))
        {
            (message.Label.Slot, message.Label.Client, message.Label.ReservedNanos) = (own.Slot, keys.Self, own.Nanos);
        }
        for (int changes = random.Below(4); changes > 0; changes--)
        {
            ChangeField(message.Pooled.Memory.Span, random);
        }
        if (message.HasHead && message.Label.Shape.IsValidFor(Replicas) && random.PerMille(800))
        {
            (message.Header.Slot, message.Header.DataFragments, message.Header.Digest) =
                (message.Label.Slot, (ushort)message.Label.DataFragments, message.HashLabel(Replicas));
            if (reservation is not null)
            {
                message.SignAsWriter(keys, Replicas);
            }
        }
        ChunkTag tag = random.PerMille(200) ? random.Choose(Enum.GetValues<ChunkTag>())
            : (ChunkTag)BitConverter.ToUInt16(original);
        BitConverter.TryWriteBytes(message.Pooled.Buffer, (ushort)tag);
        BitConverter.TryWriteBytes(message.Pooled.Buffer[4..], bytes.Length);
        if (bytes.Length >= ChunkMessage.ShortBytes(Replicas) && random.PerMille(950))
        {
            message.Sign(keys, to < Replicas ? to : Limits.FirstClientId + to - Replicas);
        }
        bytes = message.Pooled.Bytes.ToArray();
        message.Release();
        return bytes;
    }

    /// <summary>Sets two or four bytes of the header, of the label, or anywhere.</summary>
    private static void ChangeField(Span<byte> message, SimRandom random)
    {
        int width = random.Choose(2, 4);
        int at = random.Choose(random.Below(32), LabelAt + random.Below(24), random.Below(message.Length));
        at -= at % width;
        if (at + width <= message.Length)
        {
            BitConverter.GetBytes(random.Choose(s_edges)).AsSpan(0, width).CopyTo(message[at..]);
        }
    }

    /// <summary>Its answers belong to uploads and fetches in progress.</summary>
    private sealed class Mutating(FaultyReplica self) : ISendStrategy
    {
        public void Send(int to, byte[] message, Action<byte[]> send)
        {
            for (int copies = ChunkTags.IsOfChunks(message) ? 3 : 0; copies > 0; copies--)
            {
                send(Mutate(message, self.Engine.Keys, to, self.Random));
            }
            send(message);
        }
    }
}
