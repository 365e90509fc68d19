using BfsClient.Commands.Members;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;

namespace BfsClient.Commands.Joining;

/// <summary>Joining without an invitation: public keys travel one way, and the cluster file the other.</summary>
internal sealed class OfflineJoin(ClusterDirectory directory)
{
    private readonly PendingJoin _pending = PendingJoin.Offline(directory);
    private readonly Installation _installation = new(directory);

    /// <summary>The same key until a join has used it.</summary>
    public byte[] MakeKey()
    {
        using IDisposable alone = _pending.Begin();
        return PendingJoin.KeyAt(_pending.MemberKey);
    }

    /// <summary>Whether this is the key that <see cref="MakeKey"/> has made.</summary>
    public bool HasKey(byte[] publicKey) => PendingKeys.Holds(_pending.MemberKey, publicKey);

    /// <summary>The member that this machine's unused key is; null if there is none.</summary>
    public int? PrincipalIn(ClusterConfig members) =>
        PendingKeys.TryReadPublic(_pending.MemberKey) is { } key ? MemberLookup.PrincipalOf(members, key) : null;

    /// <summary>Installs a cluster file, with the members/ beside it, and takes this machine's place in it.</summary>
    public void Join(ClusterConfig members, Placement placement)
    {
        ClusterConfig? present = _installation.Present();
        if (present is not null && present.Identity() == members.Origin?.Cluster)
        {
            new Following(directory, present, members).Run();
            return;
        }
        if (present is not null && present.Identity() != members.Identity())
        {
            throw _installation.HasAnotherCluster(present);
        }
        // An outdated copy may give this key a place that a newer key of this machine has taken.
        if (present?.LastNumber > members.LastNumber)
        {
            members = present;
        }
        using IDisposable alone = _pending.Begin();
        if (PrincipalIn(members) is null && File.Exists(_pending.MemberKey))
        {
            // The change that names the key may be newer than the files.
            members = CurrentMembers.Fetch(present is null ? _pending.Files : directory, members);
        }
        if (PrincipalIn(members) is { } principal)
        {
            _installation.Admit(members, principal, _pending.MemberKey, placement);
            _pending.RemoveAll();
            _installation.Finish(principal);
        }
        else if (!File.Exists(_pending.MemberKey) && InstalledIn(members) is { } installed)
        {
            Output.Say("this machine has joined already");
            _installation.PutCluster(members);
            _installation.Finish(installed);
        }
        else if (PendingKeys.TryReadPublic(directory.AdministratorKey) is { } key
            && members.Administrators.IndexOf(key) >= 0)
        {
            _installation.PutCluster(members);
            Output.Say($"the cluster's fingerprint is {ClusterFingerprint.Text(members)}\nthis machine has an "
                + "administrator's key, and is neither a replica nor a client");
        }
        else
        {
            throw new CommandException($"no key in {directory.Path} is a member's or an administrator's in this "
                + "cluster. Give the administrator the public key that \"bfs key\" prints; if that is done, the "
                + "replicas must be reachable, or members/ must lie beside the cluster file");
        }
    }

    private int? InstalledIn(ClusterConfig members) =>
        members.Replicas.FirstOrDefault(r => _installation.HasKey(r.Id.Value, r.PublicKey))?.Id.Value
        ?? members.Clients.FirstOrDefault(c => c.Exists && _installation.HasKey(c.Id.Value, c.PublicKey))?.Id.Value;
}
