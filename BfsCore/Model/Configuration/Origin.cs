namespace BfsCore.Model.Configuration;

/// <summary>The state that a cluster was founded on, if that is another cluster's (docs/internals/state.md).</summary>
/// <param name="Cluster">The identity of the earlier cluster.</param>
/// <param name="Root">The digest of the first checkpoint.</param>
/// <param name="LayoutBytes">The size that the service's region was first laid out for.</param>
internal sealed record Origin(Digest Cluster, Digest Root, long LayoutBytes)
{
    /// <summary>
    /// The number of the first checkpoint. The state is saved in steps while it is written, and these use the numbers
    /// below.
    /// </summary>
    public static SeqNum Checkpoint => new(1 << 22);
}
