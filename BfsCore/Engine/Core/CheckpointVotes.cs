using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>
/// CHECKPOINT messages above the stable checkpoint: the votes between the water marks, and each replica's latest
/// announcements at any number, which show this replica that it has fallen behind (§5.3.2).
/// </summary>
internal sealed class CheckpointVotes
{
    private sealed class Row(int n)
    {
        public SeqNum Seq;
        public VoteSet Votes { get; } = new(n);
    }

    private readonly Row[] _rows;
    private readonly int _period;
    private readonly int _logSize;
    private readonly int _n;

    // For each replica, one announcement per checkpoint of a log, indexed by number; a higher number replaces a lower
    // one. The latest alone would not suffice: of four replicas that hold a checkpoint, two may have moved on to the
    // next, and then neither checkpoint is the latest of f+1.
    private readonly (SeqNum Seq, Digest Digest)[] _announced;

    // For each replica, a checkpoint that only its VIEW-CHANGE has named; zero if there is none.
    private readonly SeqNum[] _onlyNamed;

    // In BFT-PK, the announcements' signatures; zeros if unsigned.
    private readonly byte[] _signatures;

    public CheckpointVotes(ClusterConfig config)
    {
        _period = config.CheckpointPeriod;
        _logSize = config.LogSize;
        _rows = [.. Enumerable.Range(0, (config.LogSize / config.CheckpointPeriod) + 1).Select(_ => new Row(config.N))];
        _n = config.N;
        _announced = new (SeqNum, Digest)[config.N * _rows.Length];
        _onlyNamed = new SeqNum[config.N];
        _signatures = new byte[config.Format.Signed ? _announced.Length * MessageFormat.SignatureBytes : 0];
    }

    /// <summary>
    /// Records a vote inside the log, or for the last checkpoint below it. A replica's latest vote counts, because
    /// after a power failure of all replicas the same number may have a different state.
    /// </summary>
    public void Add(SeqNum seq, ReplicaId replica, in Digest digest, SeqNum lowWaterMark,
        ReadOnlySpan<byte> signature = default)
    {
        if (seq >= _onlyNamed[replica.Value])
        {
            _onlyNamed[replica.Value] = default;
        }
        int index = IndexOf(replica.Value, seq);
        ref (SeqNum Seq, Digest Digest) last = ref _announced[index];
        if (seq > last.Seq || (seq == last.Seq && digest != last.Digest))
        {
            last = (seq, digest);
            SignatureAt(index).Clear();
        }
        if (last == (seq, digest) && _signatures.Length > 0)
        {
            signature.CopyTo(SignatureAt(index));
        }
        if (seq > lowWaterMark + _logSize)
        {
            return;
        }
        Row row = RowOf(seq);
        if (row.Seq != seq)
        {
            row.Seq = seq;
            row.Votes.Clear();
        }
        row.Votes.Change(replica, digest);
    }

    /// <summary>Records a VIEW-CHANGE's checkpoint, which its sender may have fetched and not saved yet.</summary>
    internal void AddNamed(SeqNum seq, ReplicaId replica, in Digest digest, SeqNum lowWaterMark)
    {
        bool isSaved = Announced(replica, seq, digest) && _onlyNamed[replica.Value] != seq;
        Add(seq, replica, digest, lowWaterMark);
        _onlyNamed[replica.Value] = isSaved ? default : seq;
    }

    /// <summary>The replicas that have named a checkpoint, but sent no CHECKPOINT for it, one bit for each.</summary>
    internal ulong OnlyNaming(SeqNum seq)
    {
        ulong replicas = 0;
        for (int i = 0; i < _n; i++)
        {
            replicas |= _onlyNamed[i] == seq ? 1UL << i : 0;
        }
        return replicas;
    }

    /// <summary>How many replicas announced this digest for this number.</summary>
    public int Count(SeqNum seq, in Digest digest) => VotesFor(seq)?.Count(digest) ?? 0;

    /// <summary>The replicas that announced another digest for this number, one bit for each.</summary>
    internal ulong Dissenters(SeqNum seq, in Digest digest) => VotesFor(seq)?.Dissenters(digest) ?? 0;

    /// <summary>Whether a quorum announced one digest that is not ours.</summary>
    public bool AnotherHasQuorum(SeqNum seq, in Digest own, int quorum) => VotesFor(seq)?.HasOther(own, quorum) == true;

    /// <summary>
    /// The highest checkpoint above a number for which at least <paramref name="count"/> replicas announced the same
    /// digest (matching values are counted, not messages: pitfall 30).
    /// </summary>
    public bool TryFindAhead(SeqNum above, int count, out SeqNum seq, out Digest digest)
    {
        (seq, digest) = (above, default);
        foreach ((SeqNum Seq, Digest Digest) candidate in _announced)
        {
            if (candidate.Seq > seq && BitOperations.PopCount(Announcers(candidate.Seq, candidate.Digest)) >= count)
            {
                (seq, digest) = candidate;
            }
        }
        return seq > above;
    }

    /// <summary>Whether this checkpoint is among the replica's last announcements.</summary>
    public bool Announced(ReplicaId replica, SeqNum seq, in Digest digest)
    {
        ref (SeqNum Seq, Digest Digest) last = ref _announced[IndexOf(replica.Value, seq)];
        return last.Seq == seq && last.Digest == digest;
    }

    /// <summary>The replicas that have <see cref="Announced"/> a checkpoint, one bit for each.</summary>
    internal ulong Announcers(SeqNum seq, in Digest digest)
    {
        ulong replicas = 0;
        for (int i = 0; i < _n; i++)
        {
            replicas |= Announced(new ReplicaId(i), seq, digest) ? 1UL << i : 0;
        }
        return replicas;
    }

    /// <summary>
    /// Writes a checkpoint's certificate from signed announcements (§2.3.4); false if there are too few.
    /// </summary>
    public bool TryProve(SeqNum seq, in Digest digest, int votes, Span<byte> certificate)
    {
        int at = 0;
        for (int i = 0; i < _n && at < votes * Certificate.VoteBytes; i++)
        {
            ReadOnlySpan<byte> signature = SignatureAt(IndexOf(i, seq));
            if (Announced(new ReplicaId(i), seq, digest) && signature.ContainsAnyExcept((byte)0))
            {
                at = Certificate.WriteVote(certificate, at, new ReplicaId(i), signature);
            }
        }
        return at == votes * Certificate.VoteBytes;
    }

    private Span<byte> SignatureAt(int index) =>
        _signatures.Length == 0
            ? default : _signatures.AsSpan(index * MessageFormat.SignatureBytes, MessageFormat.SignatureBytes);

    /// <summary>Discards the other replicas' votes (§4.3.1).</summary>
    public void KeepOnly(ReplicaId replica)
    {
        foreach (Row row in _rows)
        {
            row.Votes.KeepOnly(replica);
        }
        _announced.AsSpan(0, replica.Value * _rows.Length).Clear();
        _announced.AsSpan((replica.Value + 1) * _rows.Length).Clear();
    }

    /// <summary>Discards all announcements, including this replica's.</summary>
    internal void Clear()
    {
        Array.ForEach(_rows, row => row.Votes.Clear());
        Array.Clear(_announced);
    }

    private int IndexOf(int replica, SeqNum seq) =>
        (replica * _rows.Length) + (int)(seq.Value / _period % _rows.Length);

    private Row RowOf(SeqNum seq) => _rows[seq.Value / _period % _rows.Length];

    private VoteSet? VotesFor(SeqNum seq) => RowOf(seq).Seq == seq ? RowOf(seq).Votes : null;
}
