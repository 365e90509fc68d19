using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>
/// From which number on all replicas follow the durability rules of version 9 (docs/internals/durability.md,
/// "Receipts"). The log keeps that, because after a power failure the state may be of the version before.
/// </summary>
internal sealed class ReceiptEra(ReceiptKey key, WriteAheadLog wal)
{
    private SeqNum? _after;

    public bool HasBegun => _after is not null;

    /// <summary>
    /// True if the batch was ordered under version 9 or later, so that no earlier build can have answered for it.
    /// </summary>
    public bool Covers(SeqNum seq) => seq > _after;

    /// <summary>Call after a batch has committed, with the version that the state then has.</summary>
    public void NoteVersion(long version, SeqNum committed)
    {
        if (!HasBegun && key.IsInUse && version >= ProtocolFeatures.Receipts)
        {
            _after = committed;
            Log();
        }
    }

    public void Restore(SeqNum after) => _after = after;

    public void Log()
    {
        if (_after is { } after)
        {
            wal.Mark(VoteRecordKind.ReceiptEra, after);
        }
    }
}
