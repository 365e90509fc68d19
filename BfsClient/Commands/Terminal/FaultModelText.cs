using BfsCore;

namespace BfsClient.Commands.Terminal;

/// <summary>What those who create, join or watch a crash-only cluster must know.</summary>
internal static class FaultModelText
{
    /// <returns>Null unless the cluster is crash-only.</returns>
    public static string? Caveat(ClusterConfig config) => config.Tolerates == FaultModel.Crashes
        ? "this cluster tolerates only crashes: one lying replica can corrupt the drive" : null;

    public static void SayCaveat(ClusterConfig config, Action<string> say)
    {
        if (Caveat(config) is { } caveat)
        {
            say(caveat);
        }
    }
}
