namespace BfsCore.Hosting;

/// <summary>Tells a machine that its client has been revoked, which would otherwise look like a missing key.</summary>
internal static class RevokedKeys
{
    /// <returns>Null if this machine has the key of a client that is not revoked, or no client's key at all.</returns>
    public static string? Problem(ClusterDirectory directory, ClusterConfig config)
    {
        ClientInfo[] here = [.. config.Clients.Where(client => File.Exists(directory.ClientKey(client.Id)))];
        return here.Length > 0 && Array.TrueForAll(here, client => client.IsRevoked)
            ? Of([.. here.Select(client => client.Id)]) : null;
    }

    public static string Of(params ClientId[] revoked) => revoked is [var only]
        ? $"the administrators have revoked client {only.Value}, so its key no longer works"
        : $"the administrators have revoked clients {string.Join(", ", revoked.Select(id => id.Value))}, so their keys "
            + "no longer work";
}
