using System.Text;
using BfsCore.Crypto;

namespace BfsCore;

/// <summary>
/// Whether the content of a change makes sense for the members before it, whoever has signed it. Execution depends on
/// this, so it ignores the members' addresses and names, in which the replicas' cluster files may differ.
/// </summary>
internal static class ChangeRules
{
    private const int MaxHostBytes = 253;

    public static string? FirstProblem(MemberChange change, ClusterConfig members) => change.Kind switch
    {
        ChangeKind.Settings => change.Settings.Count == 0 ? "it names no setting"
            : TunableSettings.Problem(members, change.Settings),
        ChangeKind.Administrators => change.Administrators.FirstProblem(),
        ChangeKind.Command => change.Command.Length is 0 or > MemberChange.MaxCommandBytes
            ? $"a command has 1 to {MemberChange.MaxCommandBytes} bytes" : null,
        ChangeKind.Size => members.SizeProblem(change.SizeBytes),
        ChangeKind.Withdrawal => OfPlace(change, members),
        ChangeKind.Address => OfPlace(change, members) ?? OfSizes(change) ?? OfReplica(change, members),
        _ => OfPlace(change, members) ?? OfSizes(change) ?? OfKeys(change)
            ?? (change.Principal < Limits.FirstClientId ? OfReplica(change, members) : OfClient(change, members)),
    };

    /// <summary>Whether all keys that it brings are on the curve. Slow, so only checked before execution.</summary>
    public static bool HasValidKeys(MemberChange change) => !change.IsExtended
        || change.Administrators.Keys.Select(a => a.PublicKey).Append(change.PublicKey).Append(change.InvitationKey)
            .All(key => key.IsEmpty || PublicKeys.IsOnCurve(key.Span));

    private static string? OfPlace(MemberChange change, ClusterConfig members)
    {
        if (change.Principal < Limits.FirstClientId || change.Kind == ChangeKind.Address)
        {
            return change.Principal < 0 || change.Principal >= members.N
                ? $"there is no replica {change.Principal}" : null;
        }
        return members.ClientIndex(new ClientId(change.Principal)) < 0
            ? $"there is no place for a client {change.Principal}" : null;
    }

    private static string? OfSizes(MemberChange change)
    {
        if (Encoding.UTF8.GetByteCount(change.Host) > MaxHostBytes
            || Encoding.UTF8.GetByteCount(change.Name) > MemberChange.MaxNameBytes
            || change.AllowedUids.Count > MemberChange.MaxUsers)
        {
            return $"a host has at most {MaxHostBytes} letters, a name {MemberChange.MaxNameBytes}, and a client "
                + $"{MemberChange.MaxUsers} users";
        }
        return change.AllowedGids.Count > (change.AllowedUids.Count == 0 ? 0 : MemberChange.MaxGroups)
            ? $"only a client that is limited to some users has groups, and at most {MemberChange.MaxGroups}" : null;
    }

    private static string? OfKeys(MemberChange change) =>
        (change.Kind != ChangeKind.Member && change.InvitationKey.Length != PublicKeys.PointBytes)
        || (change.Kind != ChangeKind.Invitation && !change.Revokes && change.PublicKey.Length != PublicKeys.PointBytes)
            ? $"a public key has {PublicKeys.PointBytes} bytes" : null;

    private static string? OfReplica(MemberChange change, ClusterConfig members)
    {
        if (change.Revokes || change.Host.Length == 0 || change.Port is < 1 or > 65_535)
        {
            return "a replica has a key, a host and a port from 1 to 65535";
        }
        // Earlier versions executed a basic change without these checks.
        foreach (ReplicaInfo other in change.IsExtended ? members.Replicas : [])
        {
            if (other.PublicKey.Span.SequenceEqual(change.PublicKey.Span))
            {
                return $"{other.Id} has this key already";
            }
        }
        return null;
    }

    private static string? OfClient(MemberChange change, ClusterConfig members)
    {
        ClientInfo client = members.Clients[members.ClientIndex(new ClientId(change.Principal))];
        // An identifier is never reused: a revoked client's requests may still execute.
        return (change.Revokes, client.PublicKey.IsEmpty) switch
        {
            _ when client.IsRevoked => $"{client.Id} has been revoked, and is not used again",
            (true, true) => $"{client.Id} does not exist",
            (false, false) => $"{client.Id} has a key",
            _ => null,
        };
    }
}
