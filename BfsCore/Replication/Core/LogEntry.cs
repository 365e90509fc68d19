using System.ComponentModel;
using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>A request of a batch in the log.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public struct BatchItem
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

/// <summary>The votes of one kind for one sequence number: each replica's first digest in the current view.</summary>
/// <param name="signed">Stores signatures too, for transferable certificates (BFT-PK).</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class VoteSet(int n, bool signed = false)
{
    private readonly Digest[] _digests = new Digest[n];
    private readonly byte[] _signatures = new byte[signed ? n * MessageFormat.SignatureBytes : 0];
    private ulong _received;

    public bool Has(ReplicaId replica) => (_received & (1UL << replica.Value)) != 0;

    /// <summary>
    /// Records a vote; only a replica's first counts (§5.5: one message per replica, view and number).
    /// </summary>
    public bool Add(ReplicaId replica, in Digest digest, ReadOnlySpan<byte> signature = default)
    {
        if (Has(replica))
        {
            return false;
        }
        _received |= 1UL << replica.Value;
        _digests[replica.Value] = digest;
        if (_signatures.Length > 0)
        {
            Sign(replica, signature);
        }
        return true;
    }

    /// <summary>Records a vote, replacing the replica's previous one.</summary>
    public void Change(ReplicaId replica, in Digest digest)
    {
        _received |= 1UL << replica.Value;
        _digests[replica.Value] = digest;
    }

    /// <summary>Stores the signature of a recorded vote; an empty one marks the vote as unsigned.</summary>
    public void Sign(ReplicaId replica, ReadOnlySpan<byte> signature)
    {
        Span<byte> target = _signatures.AsSpan(replica.Value * MessageFormat.SignatureBytes,
            MessageFormat.SignatureBytes);
        target.Clear();
        signature.CopyTo(target);
    }

    /// <summary>The signature of a replica's vote for this digest, if that vote exists and was signed.</summary>
    public bool TryGetSignature(ReplicaId replica, in Digest digest, out ReadOnlySpan<byte> signature)
    {
        signature = _signatures.AsSpan(replica.Value * MessageFormat.SignatureBytes, MessageFormat.SignatureBytes);
        return Has(replica) && _digests[replica.Value] == digest && signature.ContainsAnyExcept((byte)0);
    }

    /// <summary>How many replicas, other than those in the mask, voted for this digest.</summary>
    public int Count(in Digest digest, ulong except = 0)
    {
        int count = 0;
        for (ulong rest = _received & ~except; rest != 0; rest &= rest - 1)
        {
            count += _digests[BitOperations.TrailingZeroCount(rest)] == digest ? 1 : 0;
        }
        return count;
    }

    /// <summary>The digest that at least <paramref name="count"/> replicas voted for.</summary>
    public bool TryFind(int count, out Digest digest)
    {
        for (ulong rest = _received; rest != 0; rest &= rest - 1)
        {
            digest = _digests[BitOperations.TrailingZeroCount(rest)];
            if (Count(digest) >= count)
            {
                return true;
            }
        }
        digest = default;
        return false;
    }

    /// <summary>Whether <paramref name="quorum"/> replicas agree on a digest other than this one.</summary>
    public bool HasOther(in Digest digest, int quorum)
    {
        for (ulong rest = _received; rest != 0; rest &= rest - 1)
        {
            ref readonly Digest candidate = ref _digests[BitOperations.TrailingZeroCount(rest)];
            if (candidate != digest && Count(candidate) >= quorum)
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>Whether the replica has voted for this digest.</summary>
    internal bool Has(ReplicaId replica, in Digest digest) => Has(replica) && _digests[replica.Value] == digest;

    /// <summary>Whether the replica has voted for another digest.</summary>
    internal bool Contradicts(ReplicaId replica, in Digest digest) => Has(replica) && _digests[replica.Value] != digest;

    /// <summary>The replicas that have voted for another digest, one bit for each.</summary>
    internal ulong Dissenters(in Digest digest)
    {
        ulong replicas = 0;
        for (ulong rest = _received; rest != 0; rest &= rest - 1)
        {
            replicas |= _digests[BitOperations.TrailingZeroCount(rest)] != digest ? rest & (0 - rest) : 0;
        }
        return replicas;
    }

    public bool Any => _received != 0;

    public void Clear() => _received = 0;

    /// <summary>Discards the votes of all other replicas.</summary>
    public void KeepOnly(ReplicaId replica) => _received &= 1UL << replica.Value;
}

/// <summary>
/// The log's state for one sequence number (§2.3.3): the pre-prepare with its batch, the votes, and the batch's phase.
/// Entries are reused round-robin, with their buffers.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class LogEntry
{
    private byte[] _prePrepare = [];
    private int _prePrepareBytes;

    internal LogEntry(MessageFormat format)
    {
        int n = format.N;
        Prepares = new VoteSet(n, format.Signed);
        Commits = new VoteSet(n);
        Receipts = new byte[Replication.Receipts.SizeFor(format)];
    }

    public SeqNum Seq { get; private set; }
    public View View { get; private set; }
    public bool HasPrePrepare { get; private set; }
    public Digest Digest { get; private set; }
    public long TimeNanos { get; private set; }
    public VoteSet Prepares { get; }
    public VoteSet Commits { get; }

    internal BatchItem[] Items { get; private set; } = [];
    public int ItemCount { get; private set; }

    /// <summary>This replica sent a prepare, or the pre-prepare as primary: the batch pre-prepared here.</summary>
    public bool PrePrepared { get; internal set; }

    /// <summary>At a backup: when the batch pre-prepared; zero if it has not in this view.</summary>
    internal long PrePreparedMicros { get; set; }

    /// <summary>When the batch was last executed here; zero if never.</summary>
    internal long ExecutedMicros { get; set; }

    /// <summary>At a backup: since when a request of the batch has been missing; zero if none was.</summary>
    internal long MissingSinceMicros { get; set; }

    /// <summary>The prepared certificate is complete; a commit has been sent.</summary>
    public bool Prepared { get; internal set; }

    /// <summary>In BFT-PK, the signed prepared certificate; built when the batch prepares.</summary>
    internal byte[] Certificate { get; set; } = [];

    /// <summary>
    /// The receipts of the PRE-PREPARE and the PREPAREs. This replica's own is set if the batch prepared in a version
    /// in which all issue them.
    /// </summary>
    internal byte[] Receipts { get; }

    /// <summary>The committed certificate is complete.</summary>
    public bool Committed { get; internal set; }

    /// <summary>Whether the primary has proposed another batch for this number before, in the same view.</summary>
    public bool Anew => IsReproposal;

    internal bool IsReproposal => (Flags & PrePrepareFlags.Anew) != 0;

    /// <summary>Those of the proposal in this view; none for a batch that the NEW-VIEW decided.</summary>
    internal PrePrepareFlags Flags { get; set; }

    /// <inheritdoc cref="PrePrepareFlags.Revocable"/>
    internal bool IsRevocable => (Flags & PrePrepareFlags.Revocable) != 0;

    /// <summary>
    /// This backup has reported a request that it cannot authenticate, so the primary may be replacing the batch.
    /// </summary>
    internal bool IsDisputed { get; set; }

    /// <summary>
    /// The pre-prepare was authenticated with stale keys: it counts only once it is received again (§4.3.1).
    /// </summary>
    internal bool Unconfirmed { get; set; }

    /// <summary>At the primary: when enough backups had reported that they cannot prepare it; zero if never.</summary>
    internal long RejectedSinceMicros { get; set; }

    public ReadOnlySpan<byte> PrePrepareMessage => _prePrepare.AsSpan(0, _prePrepareBytes);

    internal Span<byte> PrePrepareBuffer(int bytes)
    {
        if (_prePrepare.Length < bytes)
        {
            _prePrepare = new byte[(int)BitOperations.RoundUpToPowerOf2((uint)bytes)];
        }
        return _prePrepare;
    }

    internal ReadOnlySpan<byte> InlineRequest(in BatchItem item) =>
        _prePrepare.AsSpan(item.InlineOffset, item.InlineBytes);

    /// <summary>Parses the request of an item that is present.</summary>
    internal bool TryGetRequest(in BatchItem item, MessageFormat format, out Request request) =>
        Request.TryParse(item.InlineBytes > 0 ? InlineRequest(item) : item.Body!.Message, format, out request);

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
        PrePreparedMicros = ExecutedMicros = 0;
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
        for (int i = 0; i < ItemCount; i++)
        {
            if (Items[i].Body is { } body)
            {
                pool.Release(body);
                Items[i].Body = null;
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

    internal ref BatchItem AddItem()
    {
        if (ItemCount == Items.Length)
        {
            BatchItem[] larger = new BatchItem[Math.Max(8, Items.Length * 2)];
            Items.CopyTo(larger, 0);
            Items = larger;
        }
        ref BatchItem item = ref Items[ItemCount++];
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
            for (int i = 0; i < ItemCount; i++)
            {
                bytes += Items[i].Body is { } body ? 4 + body.SizeBytes : 0;
            }
            return bytes;
        }
    }

    /// <summary>A bulk request is among those that are present.</summary>
    internal bool HasBulk
    {
        get
        {
            for (int i = 0; i < ItemCount; i++)
            {
                if (Items[i].Body is { IsBulk: true })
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
            for (int i = 0; i < ItemCount; i++)
            {
                if (!Items[i].Present)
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
            for (int i = 0; i < ItemCount; i++)
            {
                backups |= Items[i].DoubtedBy;
            }
            return backups;
        }
    }

    /// <summary>All requests of the batch are authentic by conditions 1 or 3.</summary>
    internal bool ItemsAuthentic
    {
        get
        {
            for (int i = 0; i < ItemCount; i++)
            {
                if (!Items[i].Authentic)
                {
                    return false;
                }
            }
            return true;
        }
    }
}

/// <summary>
/// The message log. It holds the sequence numbers between the water marks and, until their entries are reused, the L
/// numbers below the low one, for retransmission to replicas that are slightly behind.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class MessageLog
{
    private readonly LogEntry[] _entries;
    private readonly RequestPool _pool;

    public MessageLog(ClusterConfig config, RequestPool pool)
    {
        _pool = pool;
        _entries = new LogEntry[2 * config.LogSize];
        for (int i = 0; i < _entries.Length; i++)
        {
            _entries[i] = new LogEntry(config.Format);
        }
    }

    /// <summary>The entry of a number, or null when the log holds nothing for it.</summary>
    public LogEntry? Find(SeqNum seq)
    {
        if (seq.Value <= 0)
        {
            return null;
        }
        LogEntry entry = _entries[seq.Value % _entries.Length];
        return entry.Seq == seq ? entry : null;
    }

    /// <summary>Clears the entries up to and including a sequence number.</summary>
    public void ForgetThrough(SeqNum last) => Clear(default, last);

    /// <summary>Clears the entries above a sequence number.</summary>
    public void ForgetAbove(SeqNum last) => Clear(last.Next, new SeqNum(long.MaxValue));

    private void Clear(SeqNum first, SeqNum last)
    {
        foreach (LogEntry entry in _entries)
        {
            if (entry.Seq >= first && entry.Seq <= last)
            {
                entry.Reset(default, entry.View, _pool);
            }
        }
    }

    /// <summary>The entry of a number between the water marks; reset if it held another number or view.</summary>
    public LogEntry GetOrAdd(SeqNum seq, View view)
    {
        LogEntry entry = _entries[seq.Value % _entries.Length];
        if (entry.Seq != seq || entry.View != view)
        {
            entry.Reset(seq, view, _pool);
        }
        return entry;
    }
}
