using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Activity;

/// <summary>Signs a ticket with a key of this machine.</summary>
internal static class MemberTickets
{
    /// <summary>Prefers a key that may see all paths: a client's that may act as root, then a replica's.</summary>
    /// <param name="problem">Why there is no ticket.</param>
    public static SessionTicket? Create(ClusterDirectory directory, ClusterConfig config, out string problem)
    {
        problem = $"{directory.Keys} has no readable key of a client or replica";
        var clients = ClientKeyFiles.Usable(directory, config).Where(client => client.Owner is null).ToLookup(
            client => client.MayActAs(0) && !client.IsConfined,
            client => (Principal: client.Id.Value, Path: directory.ClientKey(client.Id), client.PublicKey));
        var replicas = config.Replicas.Select(replica =>
            (Principal: replica.Id.Value, Path: directory.ReplicaKey(replica.Id), replica.PublicKey));
        foreach (var key in clients[true].Concat(replicas).Concat(clients[false]).Where(key => File.Exists(key.Path)))
        {
            try
            {
                // A ticket takes no counter, so a mount or replica may be using the key.
                using var signer = new KeySigner(KeyFiles.Read(key.Path, key.PublicKey.Span), nextCounter: () => 0);
                return new SessionTicket(key.Principal, signer);
            }
            catch (ClusterFileException e)
            {
                problem = e.Message;
            }
        }
        return null;
    }

    /// <summary>For the snapshots, which the administrators may list too.</summary>
    public static SessionTicket? CreateWithAnyKey(ClusterDirectory directory, ClusterConfig config)
    {
        if (File.Exists(directory.AdministratorKey))
        {
            using KeySigner key = KeyFiles.Open(directory.AdministratorKey);
            if (config.Administrators.IndexOf(key.PublicKey) is >= 0 and var index)
            {
                return new SessionTicket(SessionTicket.PrincipalOfAdministrator(index), key);
            }
        }
        return Create(directory, config, out _);
    }
}
