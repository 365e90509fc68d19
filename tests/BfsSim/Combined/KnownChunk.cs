using BfsDrive.Chunks;

namespace BfsSim.Combined;

/// <summary>A chunk of a correct client, from the start of its upload on.</summary>
internal sealed class KnownChunk(byte[] content, int replicas)
{
    public byte[] Content => content;

    /// <summary>The default until its client has a quorum of receipts.</summary>
    public ChunkId Id { get; set; }

    /// <summary>The executions that have freed it, in any history.</summary>
    public List<LedgerEntry> Removals { get; } = [];

    /// <summary>One of the removals is beyond the reach of power failures.</summary>
    public bool IsReleased { get; set; }

    /// <summary>A bit for each replica that has lied or lost data, and has not held its fragment since.</summary>
    public ulong Excused { get; set; }

    /// <summary>For each replica, since when it has been correct and had its fragment; else null.</summary>
    public long?[] HeldSinceMicros { get; } = new long?[replicas];

    /// <summary>The replicas that have held their fragments from this moment on.</summary>
    public IEnumerable<int> HoldersSince(long micros) =>
        Enumerable.Range(0, replicas).Where(replica => HeldSinceMicros[replica] <= micros);

    public override string ToString() => $"the chunk in slot {Id.Slot} (k = {Id.DataFragments})";
}
