using BfsClient.Commands.Settings;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Members;

/// <summary>What speaks against a change that the replicas would accept. Each signer checks it anew.</summary>
/// <param name="All">A sentence each; the change needs --force if there is one.</param>
/// <param name="Remainder">What is left while the change takes a replica out; null if it takes none.</param>
internal sealed record ChangeRisks(IReadOnlyList<string> All, string? Remainder)
{
    /// <exception cref="CommandException">The change can never work.</exception>
    public static ChangeRisks Of(ClusterDirectory directory, ClusterConfig members, MemberChange change, long nowNanos)
    {
        bool isReplica = change.Principal < Limits.FirstClientId;
        List<string> risks = [.. change.Kind switch
        {
            ChangeKind.Settings => SettingRisks.Of(members, change.Settings),
            ChangeKind.Command when EvictCommand.Read(change.Command.Span) is not null => [],
            ChangeKind.Command when SealCommand.Read(change.Command.Span) is { } seal =>
                seal.IsSealed ? OfSealing(members) : [],
            ChangeKind.Command when DriveCommand.Read(change.Command.Span) is null =>
                ["this build cannot tell what the command does. Sign it with the build that made it"],
            ChangeKind.Administrators => OfAdministrators(members, change.Administrators),
            ChangeKind.Member or ChangeKind.Invitation or ChangeKind.Address when isReplica =>
                HostCheck.Of(members, new ReplicaId(change.Principal), change.Host, change.Port),
            // Not "bfs client add", which has always taken any name.
            ChangeKind.Invitation when ClientNames.Clash(members, change.Name, new ClientId(change.Principal), nowNanos)
                is { } clash => [$"{clash}. Choose another name"],
            _ => [],
        }];
        if (change.Kind == ChangeKind.Member && !change.Revokes && OwnerOf(members, change.PublicKey) is { } owner)
        {
            throw UsageError.Of($"this public key is or was that of {owner}: make a new key on the new machine");
        }
        if (change.Kind == ChangeKind.Invitation && isReplica && members.Invitations.FirstOrDefault(open =>
            open.Principal < Limits.FirstClientId && open.Principal != change.Principal
            && !open.HasExpired(nowNanos)) is { } other)
        {
            risks.Add($"the invitation for replica {other.Principal} is still open, and this one would withdraw it. "
                + "Replace one replica at a time");
        }
        if (change.Kind == ChangeKind.Invitation && isReplica
            && WithoutFragmentsOf(members, new ReplicaId(change.Principal)) is { } lack)
        {
            risks.Add(lack);
        }
        if (!change.IsOfReplica && change.Kind != ChangeKind.Address)
        {
            return new ChangeRisks(risks, null);
        }
        var id = new ReplicaId(change.Principal);
        var quorum = QuorumCheck.Ask(members, id);
        return new ChangeRisks(quorum.Without(id) is { } stops ? [.. risks, stops] : risks, quorum.Remainder(id));
    }

    /// <summary>For an invitation, so that the administrator learns early what its acceptance would risk.</summary>
    private static string? WithoutFragmentsOf(ClusterConfig members, ReplicaId id)
    {
        ClusterStatus status = StatusSample.AskWithFiguresAsync(members, StatusSample.Timeout).GetAwaiter().GetResult();
        // Under load, one sample may show a moment's lag.
        return status.HasQuorum && status.Redundancy.Census.Without(id) is not null
            ? QuorumCheck.Ask(members, id).WithoutFragmentsOf(id) : null;
    }

    private static IEnumerable<string> OfSealing(ClusterConfig members)
    {
        DriveSessions? sessions = SessionQuery.AskAsync(members, StatusSample.Timeout).GetAwaiter().GetResult();
        int[] mounted = [.. (sessions?.Clients ?? []).Where(one => one.IsMounted).Select(one => one.Client.Value)];
        return mounted.Length == 0 ? [] : [$"these clients have the drive mounted, and would lose what they have not "
            + $"sent yet: {string.Join(", ", mounted)}. Unmount them first (bfs sessions names their hosts)"];
    }

    private static IEnumerable<string> OfAdministrators(ClusterConfig members, Administrators next)
    {
        foreach (Administrator added in next.Keys.Where(a => members.Administrators.IndexOf(a.PublicKey.Span) < 0))
        {
            if (OwnerOf(members, added.PublicKey) is { } owner)
            {
                yield return $"the key given for {UserText.Of(added.Name)} is or was that of {owner}. For a new "
                    + "one, move keys/administrator.key away on its machine, and run: bfs administrator key";
            }
        }
    }

    /// <summary>A key that is pasted twice, or for the wrong role, lets one machine act as two members.</summary>
    private static string? OwnerOf(ClusterConfig members, ReadOnlyMemory<byte> key)
    {
        bool IsKey(ReadOnlyMemory<byte> other) => other.Span.SequenceEqual(key.Span);
        return members.Founding.Replicas.Where(r => IsKey(r.PublicKey)).Select(r => $"replica {r.Id.Value}")
            .Concat(members.Changes.Where(c => c.IsOfReplica && IsKey(c.PublicKey))
                .Select(c => $"replica {c.Principal}"))
            .Concat(members.Founding.Clients.Concat(members.Clients).Where(c => IsKey(c.PublicKey))
                .Select(c => $"client {c.KeyOwner.Value}"))
            .Concat(members.Changes.Where(c => c.AdmitsClient && IsKey(c.PublicKey))
                .Select(c => $"client {c.Principal}")).FirstOrDefault()
            ?? (SigningKeys.FormerName(members, key) is { } name ? $"the administrator {UserText.Of(name)}" : null);
    }
}
