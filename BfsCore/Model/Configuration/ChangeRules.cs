using System.Text;
using BfsCore.Crypto;

namespace BfsCore.Model.Configuration;

/// <summary>
/// Checks whether a change's content is valid for the members before it, whoever has signed it. Execution depends on
/// the result, so the checks ignore the members' addresses and names, in which the replicas' cluster files may differ.
/// </summary>
internal static class ChangeRules
{
    public const int MaxUses = 1_000_000;

    /// <summary>A live mount sends several requests within this time.</summary>
    public const int MinSilenceSeconds = 5;

    public const int MaxSilenceSeconds = 366 * 86_400;

    private const int MaxHostBytes = 253;

    /// <summary>The suffix of a guest's name: a hyphen and the client's number.</summary>
    private const int NameSuffixBytes = 5;

    /// <summary>Checks a new change, which must match the present holder of its place exactly.</summary>
    public static string? FirstProblem(MemberChange change, ClusterConfig members) =>
        OfContent(change, members) ?? (IsOfOneClient(change) ? OfHolder(change, members) : null);

    /// <summary>
    /// Checks a change that is already signed. The registry here may be older than the signers' was: a party may not
    /// know it, and a power failure may undo records. So the change may skip generations, and a revocation ignores the
    /// registry.
    /// </summary>
    public static string? ProblemOfSigned(MemberChange change, ClusterConfig members)
    {
        string? problem = OfContent(change, members);
        if (problem is not null || !IsOfOneClient(change))
        {
            return problem;
        }
        ClusterConfig known = change.Revokes ? members.With(ClientRegistry.Empty) : members;
        ClientInfo place = known.FindClient(new ClientId(change.Principal))!;
        bool mayHaveLeft = !place.Exists || place.IsRegistered || place.SilenceSeconds > 0 || place.IsGuessed;
        return mayHaveLeft && change.Generation > place.Generation ? null : OfHolder(change, known);
    }

    /// <summary>
    /// Whether all keys in the change are on the curve. This is slow, so it is only checked before execution.
    /// </summary>
    public static bool HasValidKeys(MemberChange change) => !change.IsExtended
        || change.Administrators.Keys.Select(a => a.PublicKey).Append(change.PublicKey).Append(change.InvitationKey)
            .All(key => key.IsEmpty || PublicKeys.IsOnCurve(key.Span));

    private static bool IsOfOneClient(MemberChange change) => change.Principal >= Limits.FirstClientId
        && change is { Kind: ChangeKind.Member or ChangeKind.Acceptance or ChangeKind.Invitation, Uses: 0 };

    private static string? OfContent(MemberChange change, ClusterConfig members) => change.Kind switch
    {
        ChangeKind.Settings => change.Settings.Count == 0 ? "it names no setting"
            : TunableSettings.Problem(members, change.Settings),
        ChangeKind.Administrators => change.Administrators.FirstProblem(),
        ChangeKind.Command => change.Command.Length is 0 or > MemberChange.MaxCommandBytes
            ? $"a command has 1 to {MemberChange.MaxCommandBytes} bytes" : null,
        ChangeKind.Size => members.SizeProblem(change.SizeBytes),
        ChangeKind.Withdrawal => ClientPlaces.IsStandingId(change.Principal) ? null : OfPlace(change, members),
        ChangeKind.Invitation when change.Uses != 0 =>
            OfStanding(change) ?? OfSizes(change) ?? OfKeys(change) ?? OfTerms(change),
        ChangeKind.Address => OfPlace(change, members) ?? OfSizes(change) ?? OfReplica(change, members),
        _ => OfPlace(change, members) ?? OfSizes(change) ?? OfKeys(change) ?? OfTerms(change)
            ?? (change.Principal < Limits.FirstClientId ? OfReplica(change, members) : null),
    };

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

    private static string? OfStanding(MemberChange invitation)
    {
        if (!ClientPlaces.IsStandingId(invitation.Principal) || invitation.Uses is < 1 or > MaxUses)
        {
            return $"an invitation has 1 to {MaxUses} uses, and at most {ClientPlaces.MaxStanding} of those are open";
        }
        return Encoding.UTF8.GetByteCount(invitation.Name) > MemberChange.MaxNameBytes - NameSuffixBytes
            ? $"the name has at most {MemberChange.MaxNameBytes - NameSuffixBytes} bytes: each client's number follows"
            : null;
    }

    private static string? OfTerms(MemberChange change)
    {
        if ((change.Uses != 0 && change.Kind != ChangeKind.Invitation)
            || (change.HasLaterTerms && change.Principal < Limits.FirstClientId)
            || (change.Revokes && (change with { Generation = 0 }).HasLaterTerms))
        {
            return "it has terms that do not belong to its kind";
        }
        if (change.SilenceSeconds is not 0 and (< MinSilenceSeconds or > MaxSilenceSeconds))
        {
            return $"the silence of an ephemeral client lasts from {MinSilenceSeconds} s to a year";
        }
        return Subdirectories.IsValid(change.Subdirectory) ? null : Subdirectories.Rule;
    }

    private static string? OfHolder(MemberChange change, ClusterConfig members)
    {
        ClientInfo client = members.FindClient(new ClientId(change.Principal))!;
        return (change.Revokes, client.Exists) switch
        {
            (true, true) when client.Owner is null && change.Generation == client.GenerationInRevocation => null,
            (true, true) => $"{client.Id} is another client than this change names",
            (false, true) => $"{client.Id} has a key",
            (false, false) when change.Generation == client.NextGeneration => null,
            _ when client.IsRevoked => $"{client.Id} has been revoked",
            _ => $"{client.Id} does not exist",
        };
    }
}
