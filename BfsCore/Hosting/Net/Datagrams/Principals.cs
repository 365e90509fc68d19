namespace BfsCore.Hosting.Net;

internal static class Principals
{
    /// <summary>A principal's index in a table of replicas, then clients; negative for a stranger.</summary>
    public static int PlaceOf(this ClusterConfig config, int principal)
    {
        if (principal >= 0 && principal < config.N)
        {
            return principal;
        }
        return config.ClientIndex(new ClientId(principal)) is var client and >= 0 ? config.N + client : -1;
    }
}
