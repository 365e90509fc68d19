namespace BfsCore;

/// <summary>
/// Who may authorize which change at one point of the chain. It is small, so that a party can keep one for each change
/// that it knows.
/// </summary>
/// <param name="Cluster">The cluster's identity.</param>
/// <param name="Term">The digest of the change that named the administrators; zero for the founders.</param>
/// <param name="Operators">The replicas' keys, a quorum of which can name other administrators.</param>
/// <param name="Invitations">Those that are neither used nor withdrawn. They may have expired.</param>
internal sealed record Authority(Digest Cluster, Administrators Administrators, Digest Term, Signers Operators,
    IReadOnlyList<MemberChange> Invitations)
{
    /// <summary>The basic encoding names no cluster and no signer, so it ends with the first hand-over.</summary>
    public bool AcceptsBasicEncoding => Term.IsZero && Administrators.Keys.Count == 1;

    public bool Authorizes(MemberChange change) => SignersOf(change).Authorize(change);

    public Signers SignersOf(MemberChange change)
    {
        // Without administrators, clients never check the members: nobody, not even the operators, may change them.
        if (Administrators.Keys.Count == 0 || (change.IsExtended ? change.Cluster != Cluster : !AcceptsBasicEncoding))
        {
            return Signers.Nobody;
        }
        if (change.Kind == ChangeKind.Acceptance)
        {
            // The new key signs too, so that nobody joins with another's key.
            return Invitations.Any(invitation => Accepts(change, invitation))
                ? new Signers([new("invitation", change.InvitationKey), new("new member", change.PublicKey)], 2)
                : Signers.Nobody;
        }
        return change.ByOperators && change.Kind == ChangeKind.Administrators
            ? Operators : new Signers(Administrators.Keys, Administrators.Threshold);
    }

    public Authority After(MemberChange change) => change.Kind switch
    {
        ChangeKind.Settings or ChangeKind.Command or ChangeKind.Size => this,
        // An invitation does not outlive those who signed it.
        ChangeKind.Administrators => this with
        {
            Administrators = change.Administrators,
            Term = change.Digest,
            Invitations = [],
        },
        // One replica is invited at a time. So the administrators sign between any two replacements, which confirms the
        // first to a party that was away.
        ChangeKind.Invitation => this with
        {
            Invitations = [.. Invitations.Where(other => other.Principal != change.Principal
                && Math.Max(other.Principal, change.Principal) >= Limits.FirstClientId), change],
        },
        _ => this with
        {
            Operators = change.IsOfReplica ? OperatorsAfter(change) : Operators,
            Invitations = [.. Invitations.Where(other => other.Principal != change.Principal)],
        },
    };

    /// <summary>Whether an acceptance differs from the invitation in nothing but the new member's key.</summary>
    private static bool Accepts(MemberChange acceptance, MemberChange invitation) =>
        acceptance.Principal == invitation.Principal && acceptance.Digest ==
            (ChangeOf.Acceptance(invitation, acceptance.PublicKey) with
            {
                Number = acceptance.Number,
                Previous = acceptance.Previous,
                Cluster = acceptance.Cluster,
            }).Digest;

    private Signers OperatorsAfter(MemberChange replacement) => Operators with
    {
        Keys = [.. Operators.Keys.Select((key, i) =>
            i == replacement.Principal ? key with { PublicKey = replacement.PublicKey } : key)],
    };
}
