using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>Gives a key of this machine one more place, for another mount. No administrator signs that.</summary>
internal sealed class FurtherPlace(ClusterDirectory directory)
{
    /// <param name="inUse">How many places this machine was known to have. If it has others, none is added.</param>
    /// <returns>The members afterwards.</returns>
    public ClusterConfig Add(int inUse)
    {
        ClusterConfig members = new Registrar(directory).Register(
            known => ClientKeyFiles.Usable(directory, known).Length != inUse,
            (changes, place) => RequestFor(changes.Members, place));
        RegistryFiles.Install(directory, members);
        return members;
    }

    private RegistrationRequest RequestFor(ClusterConfig members, ClientInfo? place)
    {
        ClientInfo owner = Array.Find(ClientKeyFiles.Usable(directory, members), client => client.Owner is null
                && ClientPlaces.WithKeyOf(members.Clients, client).Count() <= ClientPlaces.MaxSiblings)
            ?? throw new CommandException($"a key serves {ClientPlaces.MaxSiblings + 1} mounts");
        if (place is null)
        {
            throw new CommandException("the cluster has no free place for a client");
        }
        using KeySigner key = KeyFiles.Open(ClientKeyFiles.PathOf(directory, owner));
        return RegistrationRequest.Sign(Registration.Sibling(place, owner), members, key);
    }
}
