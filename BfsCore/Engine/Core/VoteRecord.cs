using System.Buffers.Binary;
using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>The types of write-ahead log records. The numbers are on disk: never change them.</summary>
internal enum VoteRecordKind : byte
{
    /// <summary>The first record of a generation: its initial stable checkpoint and view.</summary>
    Base = 1,

    /// <summary>A batch pre-prepared here; the batch follows.</summary>
    PrePrepared = 2,

    /// <summary>A batch prepared here; its receipts may follow, or its certificate.</summary>
    Prepared = 3,

    /// <summary>A batch committed, as did all before it.</summary>
    Committed = 4,

    /// <summary>A checkpoint is stable.</summary>
    Stable = 5,

    /// <summary>This replica started a view change; its VIEW-CHANGE follows, then the receipts of its P.</summary>
    Left = 6,

    /// <summary>This replica entered the view; the NEW-VIEW and the others' VIEW-CHANGEs follow.</summary>
    Entered = 7,

    /// <summary>A batch in P or Q; the batch follows.</summary>
    OldBatch = 8,

    /// <summary>
    /// Votes up to this number may be lost (zero: the bound is not known yet). The replica does not vote until a
    /// checkpoint at or above it is stable.
    /// </summary>
    NonVoting = 9,

    /// <summary>The replica has resumed voting.</summary>
    Voting = 10,

    /// <summary>The replica went back to this view in a recovery (§4.3.2).</summary>
    Retreated = 11,

    /// <summary>
    /// As <see cref="Left"/>, but the VIEW-CHANGE was not sent: it is rebuilt later from this record's P and Q.
    /// </summary>
    HeldBack = 12,

    /// <summary>The state digest after a committed batch, which may have been announced.</summary>
    Checkpoint = 13,

    /// <summary>
    /// A durability mark: 2f+1 replicas have all batches through this number on disk. The last mark counts.
    /// </summary>
    Durable = 14,

    /// <summary>
    /// As <see cref="Voting"/>, but in a cold restart. <see cref="Voting"/> follows when a quorum has committed a
    /// batch since.
    /// </summary>
    ColdRestart = 15,

    /// <summary>A batch that committed before a power failure, and that the others may have lost.</summary>
    Retained = 16,

    /// <summary>This checkpoint is provisional: a later view may still discard it. Zero ends that state.</summary>
    Provisional = 17,

    /// <summary>The others continued without the batches that had committed here above this number.</summary>
    Undone = 18,

    /// <summary>A member change that the image or a later batch may refer to; the change follows.</summary>
    Member = 19,

    /// <summary>The replica started this log without an earlier one, and has not voted since.</summary>
    Blank = 20,

    /// <summary>The non-voting replica has learned through which number it must not vote.</summary>
    NonVotingThrough = 21,

    /// <summary>
    /// The last view entered and the last number that it decided, in a log that begins during a view change. The
    /// digest is that of the view's checkpoint, whose number may follow.
    /// </summary>
    LastEntered = 22,

    /// <summary>Version 9 was in force after this number.</summary>
    ReceiptEra = 23,

    /// <summary>The replica has begun to fetch this checkpoint as the start of a view.</summary>
    FetchedStart = 24,

    /// <summary>The checkpoint with this digest is in doubt. Zero says that it has been confirmed.</summary>
    InDoubt = 25,
}

/// <summary>
/// A record of the vote log:
///
///      0 kind u8, is a reference u8, zero (6)   8 seq i64   16 view i64   24 digest (32)
///     56 parts, each with its length u32
/// </summary>
internal readonly ref struct VoteRecord
{
    public const int HeaderBytes = 56;

    private readonly ReadOnlySpan<byte> _record;

    private VoteRecord(ReadOnlySpan<byte> record) => _record = record;

    public VoteRecordKind Kind => (VoteRecordKind)_record[0];
    public SeqNum Seq => new(BinaryPrimitives.ReadInt64LittleEndian(_record[8..]));
    public View View => new(BinaryPrimitives.ReadInt64LittleEndian(_record[16..]));
    public Digest Digest => Digest.Read(_record[24..]);
    public ReadOnlySpan<byte> Parts => _record[HeaderBytes..];

    /// <summary>The batch does not follow: an earlier record of this generation has it.</summary>
    public bool IsReference => _record[1] == 1;

    /// <summary>The first part, if it has this size; otherwise empty.</summary>
    public byte[] Proof(int sizeBytes)
    {
        ReadOnlySpan<byte> parts = Parts;
        return BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> proof) && proof.Length == sizeBytes
            ? proof.ToArray() : [];
    }

    public static bool TryParse(ReadOnlySpan<byte> record, out VoteRecord parsed)
    {
        parsed = new VoteRecord(record);
        return record.Length >= HeaderBytes
            && parsed.Kind is >= VoteRecordKind.Base and <= VoteRecordKind.InDoubt
            && parsed.Seq.Value is >= 0 and <= Limits.MaxNumber && parsed.View.Value is >= 0 and <= Limits.MaxNumber;
    }

    /// <summary>Writes the header; the parts follow it.</summary>
    public static void Write(Span<byte> record, VoteRecordKind kind, SeqNum seq, View view, in Digest digest)
    {
        BinaryPrimitives.WriteInt64LittleEndian(record, (long)kind);
        BinaryPrimitives.WriteInt64LittleEndian(record[8..], seq.Value);
        BinaryPrimitives.WriteInt64LittleEndian(record[16..], view.Value);
        digest.Write(record[24..]);
    }

    /// <summary>See <see cref="IsReference"/>.</summary>
    public static void WriteReference(Span<byte> record, VoteRecordKind kind, SeqNum seq, View view, in Digest digest)
    {
        Write(record, kind, seq, view, digest);
        record[1] = 1;
    }
}
