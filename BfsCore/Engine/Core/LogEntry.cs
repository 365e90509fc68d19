using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>A request of a batch in the log.</summary>
internal struct BatchItem
{
    /// <summary>The client's index in the cluster file; negative if the request names no client.</summary>
    public int ClientIndex;
    public int Slot;
    public Digest Digest;

    /// <summary>
    /// The offset and size of the inline REQUEST in the pre-prepare; the size is zero if it is sent separately.
    /// </summary>
    public int InlineOffset;
    public int InlineBytes;

    /// <summary>The separately transmitted request; null while it is missing.</summary>
    public StoredRequest? Body;

    /// <summary>Condition 1 or 3 of §3.2.2 holds here.</summary>
    public bool Authentic;

    /// <summary>At the primary: a bit for each backup that reported that it cannot authenticate the request.</summary>
    public ulong DoubtedBy;

    /// <summary>At the primary: a bit for each backup that reported the request missing.</summary>
    public ulong MissedBy;

    public readonly bool Present => InlineBytes > 0 || Body is not null;
}

/// <summary>
/// The log's state for one sequence number (§2.3.3): the pre-prepare with its batch, the votes, and the batch's phase.
/// The phases are: has a pre-prepare, pre-prepared, prepared, committed. Entries are reused round-robin, with their
/// buffers.
/// </summary>
internal sealed class LogEntry
{
    private BatchItem[] _items = [];
    private byte[] _prePrepare = [];
    private int _prePrepareBytes;

    internal LogEntry(MessageFormat format)
    {
        int n = format.N;
        Prepares = new VoteSet(n, format.Signed);
        Commits = new VoteSet(n);
        Receipts = new byte[Core.Receipts.SizeFor(format)];
    }

    public SeqNum Seq { get; private set; }
    public View View { get; private set; }
    public bool HasPrePrepare { get; private set; }
    public Digest Digest { get; private set; }
    public long TimeNanos { get; private set; }
    public VoteSet Prepares { get; }
    public VoteSet Commits { get; }

    internal Span<BatchItem> Items => _items.AsSpan(0, ItemCount);
    public int ItemCount { get; private set; }

    /// <summary>This replica sent a prepare, or the pre-prepare as primary: the batch pre-prepared here.</summary>
    public bool PrePrepared { get; private set; }

    /// <summary>At a backup: when the batch pre-prepared; zero if it has not in this view.</summary>
    internal long PrePreparedMicros { get; private set; }

    /// <summary>The closing of the <see cref="SyncGate"/> that the commit waits for; zero for none.</summary>
    internal long AwaitedClosing { get; set; }

    /// <summary>When the batch was last executed here; zero if never.</summary>
    internal long ExecutedMicros { get; private set; }

    /// <summary>At a backup: since when a request of the batch has been missing; zero if none was.</summary>
    internal long MissingSinceMicros { get; private set; }

    /// <summary>The prepared certificate is complete; a commit has been sent.</summary>
    public bool Prepared { get; private set; }

    /// <summary>In BFT-PK, the signed prepared certificate; built when the batch prepares.</summary>
    internal byte[] Certificate { get; private set; } = [];

    /// <summary>
    /// The receipts of the PRE-PREPARE and the PREPAREs. This replica's own is set if the batch prepared in a version
    /// in which all issue them.
    /// </summary>
    internal byte[] Receipts { get; }

    /// <summary>The committed certificate is complete.</summary>
    public bool Committed { get; private set; }

    /// <summary>Whether the primary has proposed another batch for this number before, in the same view.</summary>
    public bool IsReproposal => (Flags & PrePrepareFlags.Anew) != 0;

    /// <summary>Those of the proposal in this view; none for a batch that the NEW-VIEW decided.</summary>
    internal PrePrepareFlags Flags { get; private set; }

    /// <inheritdoc cref="PrePrepareFlags.Revocable"/>
    internal bool IsRevocable => (Flags & PrePrepareFlags.Revocable) != 0;

    /// <summary>
    /// This backup has reported a request that it cannot authenticate, so the primary may be replacing the batch.
    /// </summary>
    internal bool IsDisputed { get; private set; }

    /// <summary>
    /// The pre-prepare was authenticated with stale keys: it counts only once it is received again (§4.3.1).
    /// </summary>
    internal bool Unconfirmed { get; private set; }

    /// <summary>At the primary: when enough backups had reported that they cannot prepare it; zero if never.</summary>
    internal long RejectedSinceMicros { get; private set; }

    public ReadOnlySpan<byte> PrePrepareMessage => _prePrepare.AsSpan(0, _prePrepareBytes);

    internal Span<byte> PrePrepareBuffer(int bytes)
    {
        if (_prePrepare.Length < bytes)
        {
            _prePrepare = new byte[(int)BitOperations.RoundUpToPowerOf2((uint)bytes)];
        }
        return _prePrepare;
    }

    /// <summary>The request of an item that is present.</summary>
    internal ReadOnlySpan<byte> RequestOf(in BatchItem item) =>
        item.InlineBytes > 0 ? _prePrepare.AsSpan(item.InlineOffset, item.InlineBytes) : item.Body!.Message;

    internal bool TryGetRequest(in BatchItem item, MessageFormat format, out Request request) =>
        Request.TryParse(RequestOf(item), format, out request);

    /// <summary>Reuses the entry for another sequence number.</summary>
    internal void Reset(SeqNum seq, View view, RequestPool pool)
    {
        DropPrePrepare(pool);
        Seq = seq;
        View = view;
        Prepares.Clear();
        Commits.Clear();
        Array.Clear(Receipts);
        PrePrepared = Prepared = Committed = false;
        PrePreparedMicros = ExecutedMicros = AwaitedClosing = 0;
    }

    internal void DropPrePrepare(RequestPool pool)
    {
        ReleaseBodies(pool);
        HasPrePrepare = IsDisputed = Unconfirmed = false;
        Flags = PrePrepareFlags.None;
        RejectedSinceMicros = MissingSinceMicros = 0;
        ItemCount = 0;
        _prePrepareBytes = 0;
    }

    internal void ReleaseBodies(RequestPool pool)
    {
        foreach (ref BatchItem item in Items)
        {
            if (item.Body is { } body)
            {
                pool.Release(body);
                item.Body = null;
            }
        }
    }

    /// <summary>Sets the pre-prepare whose bytes are in the buffer; items are added next.</summary>
    internal void SetPrePrepare(int sizeBytes, in Digest digest, long timeNanos)
    {
        _prePrepareBytes = sizeBytes;
        Digest = digest;
        TimeNanos = timeNanos;
        HasPrePrepare = true;
    }

    /// <summary>Takes the flags of the PRE-PREPARE that proposed the batch in this view.</summary>
    internal void AdoptFlags(PrePrepareFlags flags) => Flags = flags;

    /// <summary>For the primary's own proposal, and for a batch from a NEW-VIEW or the write-ahead log.</summary>
    internal void MarkPrePrepared() => PrePrepared = true;

    /// <summary>A backup has accepted the primary's proposal.</summary>
    internal void MarkPrePrepared(long nowMicros) => (PrePrepared, PrePreparedMicros) = (true, nowMicros);

    /// <summary>The primary takes its proposal back, to make another. The votes stay.</summary>
    internal void Withdraw(RequestPool pool)
    {
        DropPrePrepare(pool);
        PrePrepared = false;
    }

    internal void KeepCertificate(byte[] certificate) => Certificate = certificate;

    internal void MarkPrepared() => Prepared = true;

    internal void MarkCommitted() => (Prepared, Committed) = (true, true);

    internal void NoteExecuted(long nowMicros) => ExecutedMicros = nowMicros;

    internal void NoteMissing(long nowMicros) => MissingSinceMicros = nowMicros;

    internal void NoteRejected(long nowMicros) => RejectedSinceMicros = nowMicros;

    internal void Dispute() => IsDisputed = true;

    internal void EndDispute() => IsDisputed = false;

    internal void AwaitConfirmation() => Unconfirmed = true;

    internal void Confirm() => Unconfirmed = false;

    internal ref BatchItem AddItem()
    {
        if (ItemCount == _items.Length)
        {
            Array.Resize(ref _items, Math.Max(8, ItemCount * 2));
        }
        ref BatchItem item = ref _items[ItemCount++];
        item = default;
        return ref item;
    }

    /// <summary>
    /// The size of the batch as one message: the pre-prepare and the separate requests, each with a length prefix.
    /// </summary>
    internal long WholeBytes
    {
        get
        {
            long bytes = 4 + _prePrepareBytes;
            foreach (ref BatchItem item in Items)
            {
                bytes += item.Body is { } body ? 4 + body.SizeBytes : 0;
            }
            return bytes;
        }
    }

    /// <summary>A bulk request is among those that are present.</summary>
    internal bool HasBulk
    {
        get
        {
            foreach (ref BatchItem item in Items)
            {
                if (item.Body is { IsBulk: true })
                {
                    return true;
                }
            }
            return false;
        }
    }

    /// <summary>No batch above one message gets a vote, so a faulty primary cannot have more stored for it.</summary>
    internal bool HasRoomFor(int requestBytes) => WholeBytes + requestBytes <= BulkLimits.MaxMessageBytes;

    /// <summary>All requests of the batch are present.</summary>
    internal bool Complete
    {
        get
        {
            foreach (ref BatchItem item in Items)
            {
                if (!item.Present)
                {
                    return false;
                }
            }
            return HasPrePrepare;
        }
    }

    /// <summary>At the primary: a bit for each backup that cannot authenticate a request of the batch.</summary>
    internal ulong Doubters
    {
        get
        {
            ulong backups = 0;
            foreach (ref BatchItem item in Items)
            {
                backups |= item.DoubtedBy;
            }
            return backups;
        }
    }

    /// <summary>All requests of the batch are authentic by conditions 1 or 3.</summary>
    internal bool ItemsAuthentic
    {
        get
        {
            foreach (ref BatchItem item in Items)
            {
                if (!item.Authentic)
                {
                    return false;
                }
            }
            return true;
        }
    }
}
