using BfsCore;
using BfsCore.Hosting;
using BfsCore.Supervisor;

namespace BfsClient.Commands.Status;

/// <summary>Queries the status of this machine's recovery monitors.</summary>
internal static class LocalMonitors
{
    /// <summary>The answers of the running monitors, by replica.</summary>
    public static IReadOnlyDictionary<int, MonitorLine> AskAll(ClusterDirectory directory, ClusterConfig config,
        TimeSpan timeout)
    {
        var answers = new Dictionary<int, MonitorLine>();
        foreach (ReplicaInfo replica in config.Replicas)
        {
            if (OperatingSystem.IsLinux() && Ask(directory, replica.Id, timeout) is { } answer)
            {
                answers.Add(replica.Id.Value, answer);
            }
        }
        return answers;
    }

    /// <summary>Null when there is no monitor, or it does not answer.</summary>
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public static MonitorLine? Ask(ClusterDirectory directory, ReplicaId id, TimeSpan timeout)
    {
        try
        {
            using var ending = new CancellationTokenSource(timeout);
            return MonitorConnection.SendAsync(directory.MonitorSocket(id), waits: false,
                new MonitorCommand { Command = MonitorCommand.Status }, _ => { },
                ending.Token).GetAwaiter().GetResult();
        }
        catch (Exception e) when (e is IOException or OperationCanceledException or UnauthorizedAccessException
            or TimeoutException)
        {
            return null;
        }
    }
}
