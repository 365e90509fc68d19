using BfsCore;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>Proposals whose signatures hold wherever they are in the chain, but only once.</summary>
public sealed class MovableChangeTests
{
    private static readonly ClusterConfig s_founded = Found(Board(2, Ann, Bob, Eve));

    private static MemberChange Propose(ClusterConfig members, MemberChange draft) =>
        members.Sign(draft with { ValidUntilNanos = Expiry, Basis = members.Authority.Bases.Of(draft) }, Ann, Bob);

    private static ClusterConfig Submit(ClusterConfig members, MemberChange proposal)
    {
        Assert.Null(members.Refuses(proposal.MovedTo(members)));
        return members.Then([proposal.MovedTo(members)]);
    }

    [Fact]
    public void Proposals_on_different_subjects_outlive_each_other_and_a_join()
    {
        ClusterConfig members = s_founded.Make(Invitation(), Ann, Bob);
        (MemberChange window, MemberChange revocation) = (Propose(members, Window(3)), Propose(members, Revocation()));

        members = members.Make(ChangeOf.Acceptance(members.Invitations[0], Key(Joiner)), Invited, Joiner);
        members = Submit(Submit(members, revocation), window);

        Assert.Equal((3, true), (members.WindowSize, members.Clients[0].IsRevoked));
    }

    [Fact]
    public void A_proposal_ends_when_it_is_made_or_expires_or_its_subject_or_the_administrators_change()
    {
        MemberChange window = Propose(s_founded, Window(3));
        Assert.Equal(RefusalReason.Expired, s_founded.Refuses(window, Expiry));
        Assert.All([Submit(s_founded, window), s_founded.Make(Window(5), Ann, Bob),
            s_founded.Make(ChangeOf.Administrators(Board(2, Ann, Bob)), Ann, Bob)],
            members => Assert.Equal(RefusalReason.Outdated, members.Refuses(window.MovedTo(members))));
    }

    [Fact]
    public void A_welcome_must_have_the_chain_that_the_author_of_a_movable_invitation_knew()
    {
        ClusterConfig replaced = s_founded.Make(Replacement(3, Thief), Ann, Bob);
        MemberChange offer = Propose(replaced, Invitation());
        var invitation = (MemberInvitation)BfsCore.Membership.Joining.Invitation.Decode(
            MemberInvitation.For(replaced, offer,
                new byte[BfsCore.Membership.Joining.Invitation.SecretBytes]).Encode())!;

        Assert.True(invitation.Pins(s_founded, Submit(replaced.Make(Window(3), Ann, Bob), offer).Changes));
        Assert.False(invitation.Pins(s_founded, Submit(s_founded, offer).Changes));
    }
}
