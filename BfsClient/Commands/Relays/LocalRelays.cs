using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Relays;

/// <summary>Reads the statistics of this machine's relays, without touching their mount points.</summary>
internal static class LocalRelays
{
    /// <summary>Leaves out relays of other users, and those that do not answer in time.</summary>
    public static async Task<IReadOnlyList<RelaySnapshot>> SnapshotsAsync(ClusterDirectory directory,
        ClusterConfig config, TimeSpan timeout)
    {
        IReadOnlyList<RunningRelay> relays;
        try
        {
            relays = RunningRelay.All(directory, config);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return [];
        }
        return [.. (await Task.WhenAll(relays.Select(TryAskAsync))).OfType<RelaySnapshot>()];

        async Task<RelaySnapshot?> TryAskAsync(RunningRelay relay)
        {
            try
            {
                return await RelayControl.AskForSnapshotAsync(relay.Endpoint, timeout);
            }
            catch (Exception e) when (e is TimeoutException or UnauthorizedAccessException)
            {
                return null;
            }
        }
    }
}
