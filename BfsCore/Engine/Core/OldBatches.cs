using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>A complete batch: its pre-prepare as first received, and the separately transmitted requests.</summary>
internal sealed record OldBatch(SeqNum Seq, Digest Digest, byte[] PrePrepare, IReadOnlyList<byte[]> Bodies)
{
    /// <summary>As <see cref="LogEntry.WholeBytes"/>.</summary>
    public long WholeBytes => 4 + PrePrepare.Length + Bodies.Sum(b => 4L + b.Length);
}

/// <summary>
/// The batches of earlier views that PSet and QSet refer to (§3.2.4), which a new view may need. Bounded by f+2 batches
/// for each sequence number of the log.
/// </summary>
internal sealed class OldBatches(ClusterConfig config)
{
    private readonly Dictionary<(SeqNum Seq, Digest Digest), OldBatch> _batches = [];

    public bool Has(SeqNum seq, Digest digest) => digest.IsZero || _batches.ContainsKey((seq, digest));

    public OldBatch? Find(SeqNum seq, in Digest digest) => _batches.GetValueOrDefault((seq, digest));

    /// <summary>Stores a log entry's batch if it is complete.</summary>
    public void Keep(LogEntry entry)
    {
        if (entry.ItemCount > 0 && entry.Complete && !_batches.ContainsKey((entry.Seq, entry.Digest)))
        {
            var bodies = new List<byte[]>();
            foreach (ref BatchItem item in entry.Items)
            {
                if (item.Body is { } body)
                {
                    bodies.Add(body.Message.ToArray());
                }
            }
            _batches[(entry.Seq, entry.Digest)] =
                new OldBatch(entry.Seq, entry.Digest, entry.PrePrepareMessage.ToArray(), bodies);
        }
    }

    /// <summary>
    /// Stores a batch from another replica if it is complete and has the wanted digest, in which case the sender need
    /// not be trusted.
    /// </summary>
    public bool TryKeep(SeqNum seq, in Digest wanted, ReadOnlySpan<byte> parts)
    {
        if (!BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> message)
            || !PrePrepare.TryParse(message, config.Format, out PrePrepare prePrepare)
            || prePrepare.RequestCount > config.MaxBatchRequests
            || prePrepare.Digest != wanted)
        {
            return false;
        }
        Span<byte> scratch = new byte[12 + (prePrepare.RequestCount * Digest.SizeBytes)];
        var bodies = new List<byte[]>();
        PrePrepare.EntryReader reader = prePrepare.Entries(config.Format);
        for (int i = 0; reader.Next(); i++)
        {
            if (config.RequesterIndex(reader.Client, reader.Slot) < 0)
            {
                return false;
            }
            ReadOnlySpan<byte> bytes;
            if (reader.InlineBytes > 0)
            {
                bytes = prePrepare.Payload.Slice(reader.InlineOffset, reader.InlineBytes);
            }
            else if (BatchMessage.TryTake(ref parts, out bytes))
            {
                bodies.Add(bytes.ToArray());
            }
            else
            {
                return false;
            }
            if (!Request.TryParse(bytes, config.Format, out Request request) || request.ReadOnly
                || request.Digest != reader.Digest
                || !request.DigestIsRight() || config.RequesterIndex(request.Client, request.Slot) < 0)
            {
                return false;
            }
            request.Digest.Write(scratch[(12 + (i * Digest.SizeBytes))..]);
        }
        if (!reader.Complete
            || PrePrepare.BatchDigest(prePrepare.TimeNanos, prePrepare.RequestCount, scratch) != wanted)
        {
            return false;
        }
        _batches[(seq, wanted)] = new OldBatch(seq, wanted, message.ToArray(), bodies);
        return true;
    }

    public void DiscardThrough(SeqNum stable) => _batches.RemoveThrough(stable);

    /// <summary>
    /// Discards the batches above the committed number that are in neither P nor Q, so their bounds apply here too.
    /// </summary>
    public void KeepOnly(ViewChangeSets sets, SeqNum committed)
    {
#pragma warning disable RS0030 // The order of removal does not matter.
        foreach ((SeqNum Seq, Digest Digest) key in _batches.Keys)
#pragma warning restore RS0030
        {
            if (key.Seq > committed && !sets.Names(key.Seq, key.Digest))
            {
                _batches.Remove(key);
            }
        }
    }

    /// <summary>All batches in sequence order, for logging.</summary>
    public IEnumerable<OldBatch> All =>
#pragma warning disable RS0030 // Sorted by the whole key.
        _batches.Values.OrderBy(b => b.Seq.Value).ThenBy(b => b.Digest.ToString(), StringComparer.Ordinal);
#pragma warning restore RS0030
}
