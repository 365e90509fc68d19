using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>
/// PSet and QSet (§3.2.4, Figure 3-2): the batches that prepared and that pre-prepared here in earlier views, for the
/// numbers of the log. Sorted by sequence number, as in a VIEW-CHANGE.
/// </summary>
internal sealed class ViewChangeSets(int f)
{
    private readonly SortedDictionary<long, ViewChangeEntry> _prepared = [];
    private readonly SortedDictionary<long, List<ViewChangeEntry>> _prePrepared = [];

    // In BFT-PK, the certificates of P's entries.
    private readonly SortedDictionary<long, byte[]> _certificates = [];

    /// <summary>Otherwise their receipts, each with the entry that they are for.</summary>
    private readonly SortedDictionary<long, (ViewChangeEntry For, byte[] Receipts)> _receipts = [];

    /// <summary>Adds a log entry of the view that is being left.</summary>
    public void Add(LogEntry entry)
    {
        var found = new ViewChangeEntry(entry.Seq, entry.Digest, entry.View);
        if (entry.Prepared)
        {
            _prepared[entry.Seq.Value] = found;
            Certify(entry.Seq, entry.Certificate);
            KeepReceipts(found, entry.Receipts);
        }
        AddPrePrepared(found);
    }

    /// <summary>Stores the certificate of P's entry for a number.</summary>
    public void Certify(SeqNum seq, byte[] certificate)
    {
        if (certificate.Length > 0)
        {
            _certificates[seq.Value] = certificate;
        }
    }

    public byte[] CertificateOf(SeqNum seq) => _certificates[seq.Value];

    internal void KeepReceipts(in ViewChangeEntry prepared, ReadOnlySpan<byte> receipts) =>
        _receipts[prepared.Seq.Value] = (prepared, receipts.ToArray());

    /// <summary>Empty if the entry has none.</summary>
    internal byte[] ReceiptsOf(in ViewChangeEntry prepared) =>
        _receipts.TryGetValue(prepared.Seq.Value, out (ViewChangeEntry For, byte[] Receipts) kept)
        && kept.For == prepared ? kept.Receipts : [];

    /// <summary>Whether Q contains the batch, with its view or a later one.</summary>
    internal bool SaysPrePrepared(ViewChangeEntry batch) =>
        _prePrepared.TryGetValue(batch.Seq.Value, out List<ViewChangeEntry>? known)
        && known.Exists(q => q.Digest == batch.Digest && q.Rank >= batch.Rank);

    /// <summary>Adds to Q only.</summary>
    public void AddPrePrepared(ViewChangeEntry found)
    {
        if (!_prePrepared.TryGetValue(found.Seq.Value, out List<ViewChangeEntry>? known))
        {
            _prePrepared[found.Seq.Value] = known = [];
        }
        known.RemoveAll(q => q.Digest == found.Digest);
        known.Add(found);
        if (known.Count > f + 2)
        {
            // Evicts the entry with the lowest view: f+1 correct replicas know that it did not commit up to that view.
            known.Remove(known.MinBy(q => q.Rank));
        }
    }

    /// <summary>
    /// Demotes the batches above a number from prepared to pre-prepared. Each also removes from Q the other batches of
    /// its number up to its view.
    /// </summary>
    public void WeakenAbove(SeqNum seq) => Weaken(p => p.Seq > seq);

    /// <summary>Demotes batches, and leaves Q as it is.</summary>
    internal void Retract(Func<ViewChangeEntry, bool> isDemoted) =>
        _prepared.Values.Where(isDemoted).ToList().ForEach(p => _prepared.Remove(p.Seq.Value));

    /// <summary><see cref="WeakenAbove"/> for any choice of batches.</summary>
    internal void Weaken(Func<ViewChangeEntry, bool> isDemoted)
    {
        foreach (ViewChangeEntry p in _prepared.Values.Where(isDemoted).ToList())
        {
            _prepared.Remove(p.Seq.Value);
            _prePrepared[p.Seq.Value].RemoveAll(q => q.Digest != p.Digest && q.View <= p.View);
        }
    }

    /// <summary>Adds a committed batch: no other batch can have its number in any view up to the given one.</summary>
    /// <param name="binds">Adds it to P as well as to Q.</param>
    public void AddCommitted(in ViewChangeEntry batch, bool binds)
    {
        _prePrepared[batch.Seq.Value] = [batch];
        if (binds)
        {
            _prepared[batch.Seq.Value] = batch;
        }
    }

    /// <summary>Adds a committed batch, and displaces nothing from Q: another replica's P may rest on that.</summary>
    /// <param name="durableIn">The view in which the batch was known to be quorum-durable; null if none.</param>
    internal void AddCommittedBeside(in ViewChangeEntry batch, View? durableIn)
    {
        if (!SaysPrePrepared(batch))
        {
            AddPrePrepared(batch);
        }
        if (durableIn is not { } view)
        {
            return;
        }
        ViewChangeEntry marked = batch with { View = view };
        if (!_prepared.TryGetValue(batch.Seq.Value, out ViewChangeEntry known) || known.Digest != batch.Digest
            || known.Rank < marked.Rank)
        {
            _prepared[batch.Seq.Value] = marked;
        }
    }

    /// <summary>
    /// Adds a committed batch from before version 9. P then has no other batch at its number, and has this one with a
    /// view no earlier than that of the durability mark.
    /// </summary>
    /// <param name="durableIn">The view in which the batch was known to be quorum-durable; null if none.</param>
    internal void AddCommitted(in ViewChangeEntry batch, View? durableIn)
    {
        // A receipt may have restored the same batch with a later view.
        Digest digest = batch.Digest;
        _prePrepared[batch.Seq.Value] = [_prePrepared.GetValueOrDefault(batch.Seq.Value, [])
            .Where(q => q.Digest == digest).Append(batch).MaxBy(q => q.Rank)];
        if (_prepared.TryGetValue(batch.Seq.Value, out ViewChangeEntry known) && known.Digest == batch.Digest
            && !(known.View < durableIn))
        {
            return;
        }
        _prepared.Remove(batch.Seq.Value);
        if (durableIn is { } view)
        {
            _prepared[batch.Seq.Value] = batch with { View = view, IsCommitted = false };
        }
    }

    /// <summary>
    /// Removes from P the batches that a new view omits: they did not commit, or were rolled back. After a cold restart
    /// no other replica may have such a batch in Q, and with one replica down it would block every later view's
    /// decision.
    /// </summary>
    internal void ReconcileWith(in NewView newView)
    {
        foreach (ViewChangeEntry p in _prepared.Values.ToList())
        {
            if (p.Seq > newView.Checkpoint && !newView.Decides(p.Seq, p.Digest))
            {
                _prepared.Remove(p.Seq.Value);
            }
        }
    }

    /// <summary>Restores the sets from this replica's logged VIEW-CHANGE after a restart.</summary>
    public void Replace(ViewChangeFacts facts)
    {
        _prepared.Clear();
        _prePrepared.Clear();
        _certificates.Clear();
        _receipts.Clear();
        foreach (ViewChangeEntry p in facts.Prepared)
        {
            _prepared[p.Seq.Value] = p;
        }
        foreach (ViewChangeEntry q in facts.PrePrepared)
        {
            _prePrepared.TryAdd(q.Seq.Value, []);
            _prePrepared[q.Seq.Value].Add(q);
        }
    }

    /// <summary>Discards the entries up to the stable checkpoint. Does not allocate while the sets are empty.</summary>
    public void DiscardThrough(SeqNum stable)
    {
        _prepared.RemoveThrough(stable.Value);
        _prePrepared.RemoveThrough(stable.Value);
        _certificates.RemoveThrough(stable.Value);
        _receipts.RemoveThrough(stable.Value);
    }

    /// <summary>Discards the entries above a number; returns whether there were any.</summary>
    public bool DiscardAbove(SeqNum bound)
    {
        int before = _prepared.Count + _prePrepared.Count;
        _prepared.RemoveAbove(bound.Value);
        _prePrepared.RemoveAbove(bound.Value);
        return _prepared.Count + _prePrepared.Count < before;
    }

    /// <summary>Whether P or Q contains the batch.</summary>
    public bool Names(SeqNum seq, Digest digest) =>
        (_prepared.TryGetValue(seq.Value, out ViewChangeEntry p) && p.Digest == digest)
        || (_prePrepared.TryGetValue(seq.Value, out List<ViewChangeEntry>? known)
        && known.Exists(q => q.Digest == digest));

    public bool HasPrepared(SeqNum seq) => _prepared.ContainsKey(seq.Value);

    public IReadOnlyList<ViewChangeEntry> Prepared => [.. _prepared.Values];

    public IReadOnlyList<ViewChangeEntry> PrePrepared => [.. _prePrepared.Values.SelectMany(q => q)];
}
