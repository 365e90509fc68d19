using BfsCore;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.Succession;

/// <summary>
/// Selects the clients of an earlier cluster that a new one may keep. Ephemeral clients and siblings are never kept.
/// </summary>
internal static class KeptClients
{
    /// <summary>
    /// The state's digest does not cover the cluster file. So a client is kept only if f+1 replicas list it with the
    /// same key and rights, or all that have a cluster file if they are fewer. It must also not be revoked by a later
    /// change in any directory.
    /// </summary>
    /// <param name="notes">Receives why clients are not kept.</param>
    /// <returns>Null if the chosen state has no cluster file.</returns>
    public static ClientInfo[]? Of(StateChoice choice, IReadOnlyList<Survivor> survivors, List<string> notes)
    {
        if (!choice.Chosen.Drive.KnowsMembers)
        {
            return null;
        }
        ClusterConfig members = choice.Chosen.Drive.Members;
        Survivor[] listing = [.. survivors.Where(survivor => survivor.State is { Drive.KnowsMembers: true })];
        int needed = Math.Min(Survivor.CountReplicas(listing), choice.Witnesses);
        ClusterConfig latest = AfterLaterChanges(members, listing.SelectMany(one => one.Drive.Members.Changes)
            .Concat(survivors.SelectMany(one => PlacesOfMembers(one.Directory)).Distinct()
                .SelectMany(directory => MemberFiles.Read(directory, members))));
        List<ClientInfo> kept = [];
        foreach (ClientInfo client in members.Clients.Where(c => c is { Exists: true, Owner: null, SilenceSeconds: 0 }))
        {
            if (!IsIn(latest, client))
            {
                notes.Add($"{client.Name} (client {client.Id.Value}) was revoked later, and is not kept");
            }
            else if (Survivor.CountReplicas(listing.Where(one => IsIn(one.Drive.Members, client))) < needed)
            {
                notes.Add($"too few directories list client {client.Id.Value} with the same key and rights, so it "
                    + "cannot be kept");
            }
            else
            {
                kept.Add(client);
            }
        }
        return [.. kept];
    }

    /// <summary>
    /// Where members/ may be: in the replica's directory or in its parent. The argument may also be the replica's chunk
    /// store.
    /// </summary>
    private static string[] PlacesOfMembers(string directory)
    {
        string replica = Path.GetFileName(directory) == FragmentLayout.DirectoryName
            ? Path.GetDirectoryName(directory)! : directory;
        return [replica, Path.GetDirectoryName(replica) ?? replica];
    }

    /// <summary>
    /// Applies the later changes that are validly signed. No directory can forge a signature, so a change counts even
    /// if only one directory has it.
    /// </summary>
    private static ClusterConfig AfterLaterChanges(ClusterConfig members, IEnumerable<MemberChange> found)
    {
        Authority authority = members.Authority;
        List<MemberChange> signed = [];
        foreach (MemberChange change in found.Where(change => change.Number > members.LastNumber)
            .OrderBy(change => change.Number))
        {
            if (!(signed is [.., var last] && last.Digest == change.Digest) && authority.Authorizes(change))
            {
                signed.Add(change);
                authority = authority.After(change);
            }
        }
        return members.Then(signed);
    }

    private static bool IsIn(ClusterConfig members, ClientInfo client) =>
        members.FindClient(client.Id) is { Exists: true } other
        && client.PublicKey.Span.SequenceEqual(other.PublicKey.Span)
        && client.AllowedUids.SequenceEqual(other.AllowedUids) && client.AllowedGids.SequenceEqual(other.AllowedGids)
        && (client.Name, client.RootSquash, client.Subdirectory) == (other.Name, other.RootSquash, other.Subdirectory);
}
