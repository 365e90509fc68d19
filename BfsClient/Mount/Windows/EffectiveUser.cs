using BfsClient.Mount.Vfs;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// The credentials that the replicas apply to a client's user. <see cref="Permissions"/> must use the same ones, or it
/// would promise deletions and writes that the replicas then refuse.
/// </summary>
internal static class EffectiveUser
{
    /// <param name="client">Null if it has no restrictions.</param>
    public static Caller Of(Caller user, ClientInfo? client)
    {
        if (client is { RootSquash: true } && user.Uid == 0)
        {
            user = new Caller(FileLimits.Nobody, FileLimits.Nobody);
        }
        if (client is null || client.MayUseGroup(user.Gid))
        {
            return user;
        }
        bool usesOwnGroup = client.MayUseGroup(user.Uid) || client.AllowedGids.Count == 0;
        return new Caller(user.Uid, usesOwnGroup ? user.Uid : client.AllowedGids[0]);
    }
}
