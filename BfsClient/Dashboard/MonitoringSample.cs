using BfsClient.Commands.Events;
using BfsClient.Commands.Members;
using BfsClient.Commands.Status;
using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;
using BfsDrive.Sessions;

namespace BfsClient.Dashboard;

/// <summary>All that the page and the metrics show of one moment.</summary>
internal sealed record MonitoringSample(ClusterStatus Status)
{
    /// <summary>By replica; null if it sent no report.</summary>
    public IReadOnlyList<LatencyReport?> Latencies { get; init; } = new LatencyReport?[Status.Config.N];

    /// <summary>Null if too few replicas report them.</summary>
    public DriveSessions? Sessions { get; init; }

    /// <summary>This machine's.</summary>
    public IReadOnlyList<RelaySnapshot> Mounts { get; init; } = [];

    /// <summary>Of this machine's replicas, oldest first.</summary>
    public IReadOnlyList<RecoveryRecord> Recoveries { get; init; } = [];

    /// <summary>Why the cluster's files cannot be read; null if they can.</summary>
    public string? Problem { get; init; }

    /// <summary>Of the cluster. This and the following are for the page only.</summary>
    public string Name { get; init; } = "";

    public string Fingerprint { get; init; } = "";

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<ClusterEvent> Events { get; init; } = [];

    /// <summary>Those that this machine has made or signed.</summary>
    public IReadOnlyList<OpenProposal> Proposals { get; init; } = [];

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<HistoryPoint> Trend { get; init; } = [];

    public string NameOf(int client) => Status.Config.FindClient(new ClientId(client))?.Name ?? "";
}
