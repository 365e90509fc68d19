using System.Collections.Immutable;

namespace BfsCore.Model.Configuration;

/// <summary>
/// The last change of each subject. A movable change names that change as its basis, instead of naming its predecessor.
/// So it stays valid while other subjects change, and executes at most once
/// (docs/internals/membership.md, "Proposals").
/// </summary>
/// <param name="Term">The basis of a subject that the present administrators have not changed.</param>
/// <param name="LastProposal">The id of the administrators' last change, if that was movable.</param>
internal sealed record ProposalBases(ImmutableSortedDictionary<string, Digest> BySubject, Digest Term,
    Digest LastProposal)
{
    /// <summary>
    /// Replicas and administrators are one subject, so that each change of them confirms the previous one.
    /// </summary>
    private const string Cluster = "cluster";

    public static ProposalBases Founding { get; } =
        new(ImmutableSortedDictionary.Create<string, Digest>(StringComparer.Ordinal), default, default);

    public Digest Of(MemberChange change) => BySubject.GetValueOrDefault(SubjectOf(change), Term);

    /// <summary>
    /// Whether a movable change has a valid basis. The second change of a proposal names the first one's id, because
    /// the first one's position in the chain, and so its digest, is not known yet.
    /// </summary>
    public bool Allow(MemberChange movable) => movable.Basis == Of(movable)
        || (!LastProposal.IsZero && movable.Basis == LastProposal && SubjectOf(movable) == Cluster);

    public ProposalBases After(MemberChange change)
    {
        Digest digest = change.Digest, last = change.IsMovable ? change.Id : default;
        if (change.Kind == ChangeKind.Administrators)
        {
            return new ProposalBases(BySubject.Clear(), digest, last);
        }
        string subject = SubjectOf(change);
        return new ProposalBases(BySubject.SetItem(subject, digest), Term,
            change.IsOfAdministrators || subject == Cluster ? last : LastProposal);
    }

    private static string SubjectOf(MemberChange change) => change.Kind switch
    {
        ChangeKind.Settings => "settings " + string.Join(' ', change.Settings.Select(setting => setting.Name)),
        ChangeKind.Command => "command " + Convert.ToHexString(change.Command.Span),
        ChangeKind.Size => "size",
        _ when change.Principal < Limits.FirstClientId => Cluster,
        _ => FormattableString.Invariant($"client {change.Principal}"),
    };
}
