using System.Buffers.Binary;
using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>
/// Issues and checks receipts (docs/internals/durability.md, "Receipts"): MACs of this replica's own votes, under a key
/// that only its disk has. With a receipt, another replica can hand back a vote that a power failure cut from the log,
/// but it cannot invent one.
/// </summary>
internal sealed class ReceiptKey(ClusterConfig config, IStableStore store, IEntropy entropy, SyncGate gate)
{
    /// <summary>The store holds the key's halves as the counters of two principals that cannot exist.</summary>
    private const int FirstHalf = int.MaxValue - 1, SecondHalf = int.MaxValue;

    private MacKey? _key;

    /// <summary>
    /// False in BFT-PK, where certificates prove what has prepared, and in crash-only clusters, where no replica lies.
    /// </summary>
    public bool IsInUse { get; } = config.Tolerates == FaultModel.Byzantine && !config.Format.Signed;

    /// <summary>Loads the key, or makes the first one.</summary>
    public void Start()
    {
        if (!IsInUse)
        {
            return;
        }
        (ulong First, ulong Second) key = (store.LoadCounter(FirstHalf), store.LoadCounter(SecondHalf));
        if (key.First == 0 || key.Second == 0)
        {
            key = Draw();
            Save(key);
        }
        Use(key);
    }

    /// <summary>
    /// Replaces the key, because an intruder may have read it. The new key is saved only when the log, with all votes
    /// under the old key, is synced. Votes under the new key are sent only after that.
    /// </summary>
    public void Replace()
    {
        if (!IsInUse)
        {
            return;
        }
        (ulong First, ulong Second) key = Draw();
        Use(key);
        gate.Close();
        gate.WhenOpen(() => Save(key));
    }

    /// <summary>The receipt for a PRE-PREPARE or PREPARE; zero if there are none.</summary>
    public ulong Issue(View view, SeqNum seq, in Digest digest)
    {
        Span<byte> vote = stackalloc byte[16 + Digest.SizeBytes];
        BinaryPrimitives.WriteInt64LittleEndian(vote, view.Value);
        BinaryPrimitives.WriteInt64LittleEndian(vote[8..], seq.Value);
        digest.Write(vote[16..]);
        return _key?.Compute(vote) ?? 0;
    }

    public bool HasIssued(ulong receipt, in ViewChangeEntry vote) =>
        receipt != 0 && receipt == Issue(vote.View, vote.Seq, vote.Digest);

    private (ulong First, ulong Second) Draw()
    {
        Span<byte> key = stackalloc byte[MacKey.KeyBytes];
        entropy.Fill(key);
        return (BinaryPrimitives.ReadUInt64LittleEndian(key), BinaryPrimitives.ReadUInt64LittleEndian(key[8..]));
    }

    private void Use((ulong First, ulong Second) key)
    {
        Span<byte> bytes = stackalloc byte[MacKey.KeyBytes];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, key.First);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[8..], key.Second);
        _key = new MacKey(bytes);
    }

    private void Save((ulong First, ulong Second) key)
    {
        store.SaveCounter(FirstHalf, key.First);
        store.SaveCounter(SecondHalf, key.Second);
        // SaveCounter syncs only in the background. Saving the view forces a sync now.
        store.SaveView(store.LoadView());
    }
}
