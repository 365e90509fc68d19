namespace BfsCore.Model.Configuration;

/// <summary>
/// Who may authorize which change at one point of the chain. It shares most of its data with its predecessor, so that a
/// party can keep one for each change that it knows.
/// </summary>
/// <param name="Cluster">The cluster's identity.</param>
/// <param name="Term">The digest of the change that named the administrators; zero for the founders.</param>
/// <param name="Operators">The replicas' keys, a quorum of which can name other administrators.</param>
/// <param name="Invitations">Those that are neither used nor withdrawn. They may have expired.</param>
internal sealed record Authority(Digest Cluster, Administrators Administrators, Digest Term, Signers Operators,
    IReadOnlyList<MemberChange> Invitations)
{
    public ProposalBases Bases { get; init; } = ProposalBases.Founding;

    /// <summary>
    /// The basic encoding names no cluster and no signer, so it is accepted only until the first hand-over to other
    /// administrators.
    /// </summary>
    public bool AcceptsBasicEncoding => Term.IsZero && Administrators.Keys.Count == 1;

    public bool Authorizes(MemberChange change) => SignersOf(change).Authorize(change);

    public Signers SignersOf(MemberChange change)
    {
        // Without administrators, clients never check the members: nobody, not even the operators, may change them.
        if (Administrators.Keys.Count == 0 || (change.IsExtended ? change.Cluster != Cluster : !AcceptsBasicEncoding)
            || (change.IsMovable && !(change.IsOfAdministrators && Bases.Allow(change))))
        {
            return Signers.Nobody;
        }
        return change.Kind switch
        {
            // The new key signs too, so that nobody joins with another's key.
            ChangeKind.Acceptance when Invitations.Any(invitation => Accepts(change, invitation)) =>
                new Signers([new("invitation", change.InvitationKey), new("new member", change.PublicKey)], 2),
            ChangeKind.Acceptance => Signers.Nobody,
            ChangeKind.Administrators when change.ByOperators => Operators,
            _ => new Signers(Administrators.Keys, Administrators.Threshold),
        };
    }

    public Authority After(MemberChange change) => this with
    {
        Administrators = change.Kind == ChangeKind.Administrators ? change.Administrators : Administrators,
        Term = change.Kind == ChangeKind.Administrators ? change.Digest : Term,
        Operators = change.IsOfReplica ? OperatorsAfter(change) : Operators,
        Invitations = InvitationsAfter(change),
        Bases = Bases.After(change),
    };

    private IReadOnlyList<MemberChange> InvitationsAfter(MemberChange change) => change.Kind switch
    {
        ChangeKind.Settings or ChangeKind.Command or ChangeKind.Size => Invitations,
        // New administrators end all invitations that the previous ones signed.
        ChangeKind.Administrators => [],
        // Only one replica can be invited at a time. So the administrators must sign a change between any two
        // replacements, and that change confirms the first replacement to a party that was away.
        ChangeKind.Invitation => [.. Invitations.Where(other => other.Principal != change.Principal
            && Math.Max(other.Principal, change.Principal) >= Limits.FirstClientId), change],
        _ => [.. Invitations.Where(other => other.Principal != change.Principal)],
    };

    /// <summary>Whether an acceptance differs from the invitation only in the new member's key.</summary>
    private static bool Accepts(MemberChange acceptance, MemberChange invitation) =>
        invitation.Uses == 0 && acceptance.Principal == invitation.Principal
        && acceptance.Digest == (ChangeOf.Acceptance(invitation, acceptance.PublicKey) with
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
