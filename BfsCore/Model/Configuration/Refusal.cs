namespace BfsCore.Model.Configuration;

internal enum RefusalReason
{
    OtherCluster,

    /// <summary>This very change is in force.</summary>
    AlreadyMade,

    /// <summary>It does not follow the last change.</summary>
    Outdated,

    /// <summary>Another acceptance of its invitation is in force.</summary>
    AlreadyUsed,

    /// <summary>Its invitation is withdrawn, superseded or unknown.</summary>
    NotInvited,
    Expired,
    Invalid,
    BadSignature,

    /// <summary>Nothing else is wrong with it: it is a proposal.</summary>
    TooFewSignatures,
}

/// <summary>Why a change cannot be the next one.</summary>
internal sealed record Refusal(RefusalReason Reason, string Message)
{
    /// <summary>Signatures are checked last: they cost most.</summary>
    public static Refusal? Of(MemberChange change, ClusterConfig members, long nowNanos) =>
        OfPosition(change, members, nowNanos) ?? OfContent(change, members, change.FirstProblem(members))
        ?? OfSignatures(change, members);

    /// <summary>The same for a replica, apart from expiry: see <see cref="ChangeRules.ProblemOfSigned"/>.</summary>
    public static Refusal? OfSigned(MemberChange change, ClusterConfig members) =>
        OfPosition(change, members, nowNanos: long.MinValue)
        // A withdrawal also executes if the invitation was used up meanwhile.
        ?? OfContent(change, members.With(ClientRegistry.Empty), ChangeRules.ProblemOfSigned(change, members))
        ?? OfSignatures(change, members);

    private static Refusal? OfPosition(MemberChange change, ClusterConfig members, long nowNanos)
    {
        if (change.IsExtended && change.Cluster != members.Identity())
        {
            return new(RefusalReason.OtherCluster, "this change is for another cluster");
        }
        if (members.FindChange(change.Number)?.Digest == change.Digest)
        {
            return new(RefusalReason.AlreadyMade, "this change has been made already");
        }
        if (change.Kind == ChangeKind.Acceptance && members.FindInvitation(change.InvitationKey.Span) is null)
        {
            return members.FindAcceptance(change.InvitationKey.Span) is null
                ? new(RefusalReason.NotInvited, "this invitation has been withdrawn or superseded: ask for a new one")
                : new(RefusalReason.AlreadyUsed, "this invitation has been used already: ask for a new one");
        }
        if (change.HasExpired(nowNanos))
        {
            return new(RefusalReason.Expired, "this invitation has expired: ask for a new one");
        }
        if (change.IsTooLateAt(nowNanos))
        {
            return new(RefusalReason.Expired, "this proposal has expired: ask its author to run the command again");
        }
        if (change.IsMovable && !members.Authority.Bases.Allow(change))
        {
            return new(RefusalReason.Outdated, "a later change concerns the same subject: make this one again");
        }
        if (change.Number == members.LastNumber + 1 && change.Previous == members.LastDigest)
        {
            return null;
        }
        return new(RefusalReason.Outdated, change.Number > members.LastNumber + 1
            ? "this change follows one that the replicas have not confirmed: make it again"
            : "somebody else changed the cluster after this change was proposed: make it again");
    }

    private static Refusal? OfContent(MemberChange change, ClusterConfig members, string? problem)
    {
        if (problem is not null)
        {
            return new(RefusalReason.Invalid, problem);
        }
        if (change.Kind == ChangeKind.Withdrawal && members.Invitations.All(i => i.Principal != change.Principal))
        {
            return new(RefusalReason.NotInvited, "there is no such invitation: it is used or withdrawn");
        }
        if (!members.HasAdministrators)
        {
            return new(RefusalReason.Invalid, "the cluster file names no administrator");
        }
        return ChangeRules.HasValidKeys(change) ? null
            : new(RefusalReason.Invalid, "it names a key that is no P-256 public key");
    }

    private static Refusal? OfSignatures(MemberChange change, ClusterConfig members)
    {
        Signers signers = change.SignersIn(members);
        if (change.IsExtended && ChangeEncoding.SizeOf(change, signers.Needed) > MemberChange.MaxExtendedBytes)
        {
            return new(RefusalReason.Invalid, $"with its {signers.Needed} signatures this change would exceed "
                + $"{MemberChange.MaxExtendedBytes} bytes: make it in smaller steps");
        }
        if (signers.Keys.Count == 0 || !signers.AreAllValid(change))
        {
            return new(RefusalReason.BadSignature, "this change is damaged, or signed by a key that may not sign it");
        }
        return change.Signatures.Count >= signers.Needed ? null : new(RefusalReason.TooFewSignatures,
            $"this change needs {signers.Needed} signature{(signers.Needed == 1 ? "" : "s")}, and has "
            + $"{change.Signatures.Count}");
    }
}
