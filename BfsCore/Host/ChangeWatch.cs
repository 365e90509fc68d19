using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// The host's side of agreed changes: logs new settings and lost changes, and notices that its own replica has moved.
/// The others send to the new address as soon as they apply a move, possibly before this replica has learned of it. So
/// a replica that hears no quorum asks them from a socket of its own, which also works if its address has been removed.
/// </summary>
/// <param name="started">The configuration that the replica's sockets were opened with.</param>
internal sealed class ChangeWatch(ClusterDirectory directory, ReplicaId id, ClusterConfig started, ILogger logger)
{
    private const int SurveySeconds = 3;

    /// <summary>A voting replica's state may lag behind the changes that it has applied, but not for so long.</summary>
    private const int LostSeconds = 30;

    private ClusterConfig? _logged;
    private Task<ClusterConfig>? _survey;
    private int _isolatedSeconds;
    private int _undoneSeconds;

    /// <summary>The replica has another address from its next start on, and is to stop.</summary>
    public bool HasMoved { get; private set; }

    /// <param name="silentPeers">How many other replicas have not been heard for some seconds.</param>
    public void OnSecond(ClusterConfig applied, int silentPeers)
    {
        LogSettings(applied);
        ClusterConfig known = applied;
        if (_survey is { IsCompleted: true } ended)
        {
            _survey = null;
            known = ended.IsCompletedSuccessfully && ended.Result.LastNumber > applied.LastNumber
                ? ended.Result : applied;
        }
        _isolatedSeconds = silentPeers > started.F ? _isolatedSeconds + 1 : 0;
        if (_survey is null && _isolatedSeconds % SurveySeconds == 1)
        {
            _survey = Task.Run(() => MembershipClient.FollowAsync(directory, applied));
        }
        if (!HasMoved && IsElsewhere(known) && ReadStored(known) is { } stored && IsElsewhere(stored))
        {
            HasMoved = true;
            logger.LogInformation("this replica has moved to {Host}, port {Port}: it saves its state and exits",
                stored.Replicas[id.Value].Host, stored.Replicas[id.Value].Port);
        }
    }

    /// <summary>Call every second while the replica votes. Other undone changes are ordered again.</summary>
    public void ReportLostAcceptance(ClusterConfig applied, ClusterConfig inForce)
    {
        MemberChange? undone = applied.FindChange(inForce.LastNumber + 1);
        _undoneSeconds = undone?.Kind == ChangeKind.Acceptance ? _undoneSeconds + 1 : 0;
        if (_undoneSeconds == LostSeconds)
        {
            logger.LogWarning("the change by which member {Member} joined is not in force, nor are the {Later} after "
                + "it. If a power failure has undone them, \"bfs client list\" on this machine says what to repeat",
                undone!.Principal, applied.LastNumber - undone.Number);
        }
    }

    private bool IsElsewhere(ClusterConfig config) =>
        MemberChain.Moved(started, config).Any(replica => replica.Id == id);

    /// <summary>What the next start will read; null if it would fail. A full disk may have lost a change.</summary>
    private ClusterConfig? ReadStored(ClusterConfig known)
    {
        foreach (MemberChange change in known.Changes.Where(change => change.Number > started.LastNumber))
        {
            MemberFiles.Keep(directory, change);
        }
        return ClusterFile.TryRead(directory.ClusterFile) is { } stored && stored.N == started.N ? stored : null;
    }

    private void LogSettings(ClusterConfig applied)
    {
        _logged ??= started;
        if (ReferenceEquals(applied, _logged))
        {
            return;
        }
        foreach (TunableSetting setting in TunableSettings.All.Where(s => s.Get(applied) != s.Get(_logged)))
        {
            logger.LogInformation("{Name} is {Value} from now on; it was {Before}", setting.Name,
                setting.TextIn(applied), setting.TextIn(_logged));
        }
        if (applied.SizeBytes != _logged.SizeBytes)
        {
            logger.LogInformation("the size is {Bytes} bytes from now on; it was {Before}", applied.SizeBytes,
                _logged.SizeBytes);
        }
        _logged = applied;
    }
}
