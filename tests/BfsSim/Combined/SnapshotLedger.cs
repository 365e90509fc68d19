using BfsCore;
using BfsReplica.FileService;
using BfsReplica.FileService.Diagnostics;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// The snapshots that each entry of the <see cref="Ledger"/> must have. The first replica to execute an entry runs the
/// <see cref="SnapshotChecker"/> on it; all must then have those snapshots there, whether they executed, replayed or
/// fetched it. The <see cref="PromiseChecker"/> requires durable entries to stay, and so their snapshots.
/// </summary>
internal sealed class SnapshotLedger(Ledger ledger, Tally tally)
{
    private readonly Dictionary<ulong, SnapshotHistory> _histories = new() { [ledger.Root.Id] = new SnapshotHistory() };
    private readonly Dictionary<int, (DriveService Service, SnapshotChecker Checker)> _replicas = [];

    /// <summary>A replica's process starts with this service.</summary>
    public void Watch(int replica, DriveService service, ClusterConfig config) =>
        _replicas[replica] = (service, new SnapshotChecker(service, config, what => tally.Add(what)));

    public void Executed(int replica, LedgerEntry entry, in ExecutionContext context, ReadOnlySpan<byte> operation,
        ReadOnlySpan<byte> result)
    {
        if (!_histories.ContainsKey(entry.Id))
        {
            _histories[entry.Id] =
                _replicas[replica].Checker.After(_histories[entry.Parent!.Id], context, operation, result);
        }
    }

    /// <param name="head">The last entry that the replica's state reflects.</param>
    public void Verify(int replica, LedgerEntry head)
    {
        (DriveService service, SnapshotChecker checker) = _replicas[replica];
        if (head.Version >= PromiseChecker.SafeVersion)
        {
            checker.Verify(_histories[head.Id]);
        }
        IReadOnlyList<string> problems = ConsistencyCheck.Run(service);
        SimulationException.Require(problems.Count == 0,
            $"the drive of replica {replica} contradicts itself: {string.Join("; ", problems.Take(5))}");
    }
}
