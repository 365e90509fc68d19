using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Terminal;

/// <summary>What those who choose how a drive stores large files must know.</summary>
internal static class DataText
{
    /// <returns>Null unless the data is coded.</returns>
    public static string? Caveat(ClusterConfig config) => config.Data == DataLayout.Coded
        ? $"large files are coded: reading or rescuing them takes {config.DataFragments} of the {config.N} replicas' "
            + "directories"
        : null;

    /// <summary>A line for each effect of a change of the settings; none if the layout stays.</summary>
    public static IEnumerable<string> Effects(ClusterConfig before, ClusterConfig after)
    {
        if (after.Data == before.Data)
        {
            yield break;
        }
        yield return after.Data == DataLayout.Pages
            ? "this holds for new writes; existing files keep their chunks until they are written again"
            : "this holds for new writes; to convert existing files, run: bfs rewrite DIR";
        if (Caveat(after) is { } caveat)
        {
            yield return caveat;
        }
    }

    public static void SayCaveat(ClusterConfig config, Action<string> say)
    {
        if (Caveat(config) is { } caveat)
        {
            say(caveat);
        }
    }
}
