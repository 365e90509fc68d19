using BfsCore;

namespace BfsSim.Combined;

/// <summary>
/// What was acknowledged as durable is on 2f+1 disks, as a power failure would leave them. Machines that count among
/// the f are excused.
/// </summary>
internal sealed class DiskChecker(ClusterConfig config, Machine[] machines)
{
    private (SeqNum Seq, Digest Batch)[] _batches = [];
    private object? _what;

    /// <param name="batches">The batch that holds it, or one of several.</param>
    public void Acknowledged(object what, IEnumerable<(SeqNum Seq, Digest Batch)> batches)
    {
        (_what, _batches) = (what, [.. batches]);
        Check();
    }

    public bool IsUpToDate(Machine machine) =>
        _what is null || Array.Exists(_batches, b => machine.Node.Disk.Holds(b.Seq, b.Batch));

    public void Check() => SimulationException.Require(
        machines.Count(m => m.Flaws != Flaws.None || IsUpToDate(m)) >= config.Quorum,
        $"{_what} was acknowledged as durable, and only these disks have it: "
        + $"{string.Join(", ", machines.Where(IsUpToDate).Select(m => m.Address))}");
}
