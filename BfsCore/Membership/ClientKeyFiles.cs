using BfsCore.Hosting;

namespace BfsCore.Membership;

/// <summary>Finds the clients that this machine may act as.</summary>
internal static class ClientKeyFiles
{
    public static string PathOf(ClusterDirectory directory, ClientInfo client) => directory.ClientKey(client.KeyOwner);

    /// <summary>The members whose keys are here, with their further places.</summary>
    public static ClientInfo[] Usable(ClusterDirectory directory, ClusterConfig config) =>
        [.. config.Clients.Where(client => client.Exists && IsHere(directory, client))];

    /// <summary>The file of a place that was reused may be that of an earlier holder.</summary>
    public static bool IsHere(ClusterDirectory directory, ClientInfo client) => File.Exists(PathOf(directory, client))
        && ((client.Generation == 0 && client.Owner is null) || !IsOfAnother(PathOf(directory, client), client));

    /// <summary>Tells a machine that it has been revoked, which would otherwise look like a missing key.</summary>
    /// <returns>Null if this machine has the key of a member, or no client's key at all.</returns>
    public static string? Revocation(ClusterDirectory directory, ClusterConfig config)
    {
        ClientId[] former = [.. config.Clients.Where(place => place.IsRevoked || place.Generation > 0)
            .Select(place => place.Id).Where(id => File.Exists(directory.ClientKey(id)))];
        if (former.Length == 0 || Usable(directory, config).Length > 0)
        {
            return null;
        }
        return former is [var only] && config.FindClient(only) is { } holder && IsHere(directory, holder)
            && config.Registry.Find(only.Value) is { HasLapsed: true } record && record.Generation == holder.Generation
            ? $"client {only.Value} has been revoked after its silence, so its key no longer works"
            : RevocationOf(former);
    }

    public static string RevocationOf(params ClientId[] revoked) => revoked is [var only]
        ? $"the administrators have revoked client {only.Value}, so its key no longer works"
        : $"the administrators have revoked clients {string.Join(", ", revoked.Select(id => id.Value))}, so their keys "
            + "no longer work";

    private static bool IsOfAnother(string path, ClientInfo client)
    {
        try
        {
            return !client.PublicKey.Span.SequenceEqual(KeyFiles.ReadPublic(path));
        }
        catch (ClusterFileException)
        {
            // Whoever uses the key reports that.
            return false;
        }
    }
}
