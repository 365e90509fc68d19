using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Events;

/// <summary>
/// The cluster's history as this machine knows it (docs/operate/monitoring.md, "Events"). It is put together from what
/// is kept anyway, so it needs no process that records it. Not thread-safe.
/// </summary>
/// <param name="count">How many events it lists at most.</param>
internal sealed class EventHistory(ClusterDirectory directory, int count)
{
    private readonly FileCache<RecoveryRecord> _journals = new(path => RecoveryJournal.Read(path, out _));
    private readonly FileCache<EnteredView> _logs = new(ViewEvents.ReadLog);
    private (Digest Last, List<ClusterEvent> Events) _changes = (default, []);

    /// <summary>Of this machine's replicas, oldest first.</summary>
    public IReadOnlyList<RecoveryRecord> Recoveries(ClusterConfig config) =>
        [.. config.Replicas.SelectMany(r => _journals.Read(directory.Recoveries(r.Id))).OrderBy(record => record.Time)];

    /// <summary>Oldest first.</summary>
    /// <param name="only">Null for all kinds.</param>
    public IReadOnlyList<ClusterEvent> Latest(ClusterStatus status, DateTimeOffset now, EventKind? only = null)
    {
        ClusterConfig members = status.Config;
        if (_changes.Last != members.LastDigest)
        {
            _changes = (members.LastDigest, ChangeEvents.Of(directory, members, count, now));
        }
        // With the previous log, as the present one is empty after a rotation.
        IEnumerable<EnteredView> views = members.Replicas.Select(replica => directory.LogFile(replica.Id))
            .SelectMany(log => _logs.Read(log + ".1").Concat(_logs.Read(log)));
        IEnumerable<ClusterEvent> all = ViewEvents.Of(views, status, now)
            .Concat(RecoveryEvents.Of(Recoveries(members), status))
            .Concat(Accusations(status.Misbehavior))
            .Concat(_changes.Events)
            .Concat(ChangeEvents.OfRegistry(members));
        return [.. all.Where(one => only is null || one.Kind == only).OrderBy(one => one.Time).TakeLast(count)];
    }

    private static IEnumerable<ClusterEvent> Accusations(MisbehaviorReport report) => report.Charges.Select(charge =>
        new ClusterEvent(ChargeText.TimeOf(charge.LastNanos), EventKind.Accusation, HealthLevel.Warning, charge.Accused,
            report.Describe(charge)));
}
