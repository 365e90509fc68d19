using BfsCore.Engine.Core;

namespace BfsCore.Engine.Execution;

/// <summary>
/// Other replicas' reports of committed batches above the last that committed here. f+1 matching claims include a
/// correct replica's, so the batch did commit.
/// </summary>
internal sealed class CommittedClaims
{
    private sealed class Row(int n)
    {
        public SeqNum Seq;
        public VoteSet Votes { get; } = new(n);

        /// <summary>Each replica's latest claim, with the last view that it had entered.</summary>
        public (Digest Digest, View View)?[] Latest { get; } = new (Digest, View)?[n];

        public void Clear()
        {
            Votes.Clear();
            Array.Clear(Latest);
        }
    }

    private readonly Row[] _rows;

    /// <param name="window">How many numbers above the last committed one are tracked.</param>
    public CommittedClaims(int n, int window) => _rows = [.. Enumerable.Range(0, window).Select(_ => new Row(n))];

    /// <summary>
    /// Records a claim for a number in (committed, committed + window]; only a replica's first counts.
    /// </summary>
    public void Add(SeqNum seq, ReplicaId replica, in Digest digest, SeqNum committed) =>
        Add(seq, replica, digest, committed, entered: default);

    /// <param name="entered">The last view that the replica had entered.</param>
    internal void Add(SeqNum seq, ReplicaId replica, in Digest digest, SeqNum committed, View entered)
    {
        if (seq <= committed || seq - committed > _rows.Length)
        {
            return;
        }
        Row row = _rows[seq.Value % _rows.Length];
        if (row.Seq != seq)
        {
            row.Seq = seq;
            row.Clear();
        }
        row.Votes.Add(replica, digest);
        row.Latest[replica.Value] = (digest, entered);
    }

    /// <summary>How many replicas claimed a batch after entering the given view or a later one.</summary>
    internal int CountSince(SeqNum seq, Digest digest, View view)
    {
        int count = 0;
        foreach ((Digest Digest, View View)? latest in LatestFor(seq))
        {
            count += latest is { } claim && claim.Digest == digest && claim.View >= view ? 1 : 0;
        }
        return count;
    }

    /// <summary>The batch that so many replicas claimed after entering the given view or a later one.</summary>
    internal bool TryFindSince(View view, SeqNum seq, int count, out Digest digest)
    {
        foreach ((Digest Digest, View View)? latest in LatestFor(seq))
        {
            if (latest is { } claim && CountSince(seq, claim.Digest, view) >= count)
            {
                digest = claim.Digest;
                return true;
            }
        }
        digest = default;
        return false;
    }

    /// <summary>The batch that any replica claimed while this was the last view that it had entered.</summary>
    internal bool TryFindIn(View view, SeqNum seq, out Digest digest)
    {
        foreach ((Digest Digest, View View)? latest in LatestFor(seq))
        {
            if (latest is { } claim && claim.View == view)
            {
                digest = claim.Digest;
                return true;
            }
        }
        digest = default;
        return false;
    }

    public void Clear() => Array.ForEach(_rows, row => row.Clear());

    /// <summary>The digest on which at least <paramref name="count"/> replicas agree.</summary>
    public bool TryFind(SeqNum seq, int count, out Digest digest)
    {
        Row row = _rows[seq.Value % _rows.Length];
        digest = default;
        return row.Seq == seq && row.Votes.TryFind(count, out digest);
    }

    private (Digest Digest, View View)?[] LatestFor(SeqNum seq) =>
        _rows[seq.Value % _rows.Length] is var row && row.Seq == seq ? row.Latest : [];
}
