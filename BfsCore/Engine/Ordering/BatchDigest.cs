using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Ordering;

/// <summary>Computes the digest of a batch from its time and the digests of its requests.</summary>
internal sealed class BatchDigest(ClusterConfig config)
{
    /// <summary>The time and the count come first.</summary>
    private const int PrefixBytes = sizeof(long) + sizeof(int);

    private readonly byte[] _input = new byte[PrefixBytes + (config.MaxBatchRequests * Digest.SizeBytes)];

    public Digest Of(LogEntry entry, long timeNanos)
    {
        for (int i = 0; i < entry.ItemCount; i++)
        {
            entry.Items[i].Digest.Write(_input.AsSpan(PrefixBytes + (i * Digest.SizeBytes)));
        }
        return PrePrepare.BatchDigest(timeNanos, entry.ItemCount, _input);
    }
}
