namespace BfsCore.Engine.Core;

/// <summary>
/// The batches above the stable checkpoint that the write-ahead log holds in full, so that a record may refer to them.
///
/// Invariant: a replay finds every batch that is listed here, whether a rotation succeeds or fails. The list may omit
/// some.
/// </summary>
internal sealed class LoggedBatches
{
    /// <summary>Each batch with the PRE-PREPARE of its last logged copy, or null if that was not kept.</summary>
    private Dictionary<(SeqNum Seq, Digest Digest), byte[]?> _batches = [];

    /// <summary>The batches of the valid generation, while a new generation gets its initial records.</summary>
    private Dictionary<(SeqNum Seq, Digest Digest), byte[]?> _previous = [];

    public bool Contains(SeqNum seq, in Digest digest) => _batches.ContainsKey((seq, digest));

    /// <summary>Whether the batch is known to be logged with this very PRE-PREPARE.</summary>
    public bool Contains(SeqNum seq, in Digest digest, ReadOnlySpan<byte> prePrepare) =>
        _batches.GetValueOrDefault((seq, digest)) is { } logged && prePrepare.SequenceEqual(logged);

    public void Add(SeqNum seq, in Digest digest, byte[]? prePrepare = null)
    {
        // A null batch has no content to refer to.
        if (!digest.IsZero)
        {
            _batches[(seq, digest)] = prePrepare;
        }
    }

    public void Begin() => (_previous, _batches) = (_batches, []);

    /// <summary>The initial records could not be written.</summary>
    public void Abandon() => (_batches, _previous) = (_previous, []);

#pragma warning disable RS0030 // The order does not matter.
    /// <summary>Records now go to both generations, so only what both hold counts.</summary>
    public void KeepBoth()
    {
        _batches = _batches.Keys.Where(_previous.ContainsKey).ToDictionary(key => key, byte[]? (_) => null);
        _previous = [];
    }
#pragma warning restore RS0030

    public void DiscardThrough(SeqNum stable) => _batches.RemoveThrough(stable);
}
