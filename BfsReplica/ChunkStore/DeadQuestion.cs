using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// An ASK-DEAD: asks another replica which fragments in a range of slots it would drop. The header has the first slot
/// and the digest of the list that follows the MACs. The answer, DEAD, repeats both.
/// </summary>
/// <param name="ReservedNanos">
/// For each slot, the reservation time of the asker's fragment; 0 if the asker has none.
/// </param>
internal sealed record DeadQuestion(uint FirstSlot, long[] ReservedNanos)
{
    public const int Slots = 64;

    private const int ListBytes = Slots * sizeof(long);

    public Digest Digest { get; } = Sha256.Of(MemoryMarshal.AsBytes(ReservedNanos.AsSpan()));

    /// <returns>Null if the list is not the one that the authentic header names.</returns>
    public static DeadQuestion? Read(ChunkMessage message, int replicas)
    {
        ReadOnlySpan<byte> list = message.Pooled.Bytes[ChunkMessage.ShortBytes(replicas)..];
        if (list.Length != ListBytes)
        {
            return null;
        }
        var question = new DeadQuestion(message.Header.Slot, MemoryMarshal.Cast<byte, long>(list).ToArray());
        return question.Digest == message.Header.Digest ? question : null;
    }

    /// <summary>The caller signs and releases the message.</summary>
    public ChunkMessage ToMessage(int replicas)
    {
        var message = new ChunkMessage(new PooledMessage(ChunkMessage.ShortBytes(replicas) + ListBytes));
        message.Pooled.Memory.Span.Clear();
        message.Header = new ChunkHeader { Tag = ChunkTag.AskDead, Slot = FirstSlot, Digest = Digest };
        MemoryMarshal.AsBytes(ReservedNanos.AsSpan()).CopyTo(message.Pooled.Memory.Span[^ListBytes..]);
        return message;
    }

    /// <summary>
    /// Builds this replica's DEAD, which names the fragments that it would drop if they were its own.
    /// </summary>
    public ChunkHeader AnswerFrom(IAgreedSlots slots)
    {
        long savedNanos = slots.SavedNanos;
        SlotState[] states = slots.Read(FirstSlot, Slots) ?? [];
        ulong dead = 0;
        for (int i = 0; i < states.Length; i++)
        {
            if (ReservedNanos[i] > 0 && states[i].DropNanosOf(ReservedNanos[i], isOfChunk: true) <= savedNanos)
            {
                dead |= 1UL << i;
            }
        }
        return new ChunkHeader { Tag = ChunkTag.Dead, Slot = FirstSlot, Digest = Digest, Targets = dead };
    }
}
