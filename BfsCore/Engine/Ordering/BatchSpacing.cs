using BfsCore.Model;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Bounds the bytes of separately transmitted requests for each sequence number, and so what the log holds in memory
/// and on disk. A bulk request exceeds that, so it counts for the next numbers too: their batches carry no other.
/// </summary>
internal sealed class BatchSpacing
{
    private const int UsualBytes = 512 * 1024;

    /// <summary>When the hosts' disks are nearly full: one ordinary request.</summary>
    public const int FewBytes = 64 * 1024;

    /// <summary>The most numbers that a batch counts for.</summary>
    public const int MaxNumbers = BulkLimits.MaxMessageBytes / FewBytes;

    private const int HeaderBytes = 8 * 1024;

    private SeqNum _bulkFrom;
    private SeqNum _suspectsFrom;

    public int SeparateBytes { get; private set; } = UsualBytes;

    public void SetShortOfSpace(bool isShort) => SeparateBytes = isShort ? FewBytes : UsualBytes;

    public bool AllowsBulk(SeqNum seq) => seq >= _bulkFrom;

    /// <summary>Whether suspected clients choose before the others.</summary>
    public bool IsSuspectsTurn(SeqNum seq) => seq >= _suspectsFrom;

    /// <summary>Numbers may be used again in a new view.</summary>
    public void Reset() => _bulkFrom = _suspectsFrom = default;

    /// <summary>Rounds up, except for the headers of a request with 1 MiB of data.</summary>
    public void NoteBulk(SeqNum seq, int separateBytes) =>
        _bulkFrom = seq + ((separateBytes - HeaderBytes + SeparateBytes - 1) / SeparateBytes);

    /// <summary>A bulk request cannot be shared out, so the others go first for the next turns.</summary>
    public void NoteSuspectsWentFirst(SeqNum seq, int turns) =>
        _suspectsFrom = seq + (turns * (BulkLimits.MaxOperationBytes / SeparateBytes));
}
