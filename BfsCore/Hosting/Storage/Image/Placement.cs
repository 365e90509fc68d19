namespace BfsCore.Hosting.Storage;

/// <summary>A payload from its staging until the save that makes it part of the image, or until it is logged.</summary>
internal sealed class Placement(BulkStub stub, Digest[] blocks)
{
    /// <summary>With the highest number of a batch that has the request, and the slot that it still occupies.</summary>
    public BulkStub Stub { get; set; } = stub;

    public Digest[] Blocks => blocks;

    /// <summary>Where the blocks are; none while they are only staged.</summary>
    public BlockRun[] Runs { get; set; } = [];

    /// <summary>The pages hold the blocks, or will, and the saved digests are zero there.</summary>
    public bool IsReliable { get; set; } = true;

    /// <summary>The log has a copy, and no longer refers to the pages.</summary>
    public bool IsEvacuated { get; set; }

    /// <summary>The blocks that are in the image.</summary>
    public IEnumerable<(long Page, Digest Digest)> Pages => Runs.Where(run => run.Page >= 0)
        .SelectMany(run => Enumerable.Range(0, run.Count).Select(i => (run.Page + i, blocks[run.First + i])));
}

/// <summary>What a save does with the pages that the vote log has placed.</summary>
internal sealed class PlacedPages
{
    /// <summary>The log needs them, and the checkpoint has zeros there. They stay unsaved.</summary>
    public List<long> Retained { get; } = [];

    /// <summary>
    /// The log needs them until the save commits, so they go through the journal. Each has the digest of what the file
    /// holds; zero if that is uncertain.
    /// </summary>
    public Dictionary<long, Digest> Released { get; } = [];
}

/// <summary>The vote log's part in a save of the image that it shares.</summary>
internal interface IImageTenant
{
    /// <returns>Valid until the next call.</returns>
    /// <exception cref="IOException">The save must not begin.</exception>
    PlacedPages BeginSave(SeqNum checkpoint);

    void EndSave(bool saved);

    /// <summary>Waits until no page is being written.</summary>
    void AwaitWrites();
}
