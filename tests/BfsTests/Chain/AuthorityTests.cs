using BfsCore;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
using BfsSim.Combined;
using static BfsCore.Model.Configuration.RefusalReason;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>Who may sign what, and why a change is refused (docs/internals/membership.md, "Who signs").</summary>
public sealed class AuthorityTests
{
    private static readonly ClusterConfig s_founding = Found(Board(2, Ann, Bob, Eve));
    private static readonly ClusterConfig s_invited = s_founding.Make(Invitation(), Ann, Bob);
    private static readonly MemberChange s_acceptance = ChangeOf.Acceptance(Invitation(), Key(Joiner));
    private static readonly MemberChange s_override = ChangeOf.Administrators(Board(1, Thief), byOperators: true);

    [Fact]
    public void A_proposal_collects_signatures_on_its_way()
    {
        MemberChange sent = s_founding.Sign(Revocation(), Eve, Eve);
        Assert.True(MemberChange.TryParse(sent.Bytes.Span, out MemberChange proposal));
        Assert.Equal(TooFewSignatures, s_founding.Refuses(proposal));
        Assert.Equal("key 13", Assert.Single(proposal.SignersIn(s_founding).WhoSigned(proposal)).Name);
        Assert.Throws<ArgumentException>(() => proposal.SignedBy(s_founding, Key(Thief), NumberedKey.Of(Thief)));

        MemberChange complete = proposal.SignedBy(s_founding, Key(Ann), NumberedKey.Of(Ann));
        Assert.Null(s_founding.Refuses(complete));
        Assert.Equal(AlreadyMade, s_founding.Then([complete]).Refuses(complete));
        Assert.Equal(Outdated, s_invited.Refuses(complete));
    }

    [Fact]
    public void One_key_does_not_count_twice()
    {
        MemberChange once = s_founding.Sign(Revocation(), Ann);
        Assert.False(MemberChange.TryParse(once.With([.. once.Signatures, .. once.Signatures]).Bytes.Span, out _));
        Assert.Equal(BadSignature, s_founding.Refuses(s_founding.Forge(Revocation(), Ann, Ann)));
        Assert.NotNull(new Administrators([new("a", Key(Ann)), new("b", Key(Ann))], 2).FirstProblem());

        // A basic change can give a replica another one's key.
        ClusterConfig twins = Found(Board(1, Ann)).Make(Replacement(1, FirstReplica), Ann);
        Assert.Equal(BadSignature, twins.Refuses(twins.Forge(s_override, 20, 20, 22)));
        Assert.Equal(Invalid, s_founding.Refuses(s_founding.Sign(Replacement(1, FirstReplica), Ann, Bob)));
    }

    [Fact]
    public void Signatures_hold_for_one_cluster_only()
    {
        ClusterConfig other = s_founding with
        {
            Replicas = [.. s_founding.Replicas.Select(r => r with { PublicKey = Key(30 + r.Id.Value) })],
        };
        MemberChange change = s_founding.Sign(Revocation(), Ann, Bob);
        Assert.Equal(OtherCluster, other.Refuses(change));
        Assert.False(other.Authority.Authorizes(change));
        Assert.False(other.Authority.Authorizes(change with { Cluster = other.Identity() }));
    }

    [Fact]
    public void A_hand_over_retires_the_keys_and_the_basic_encoding()
    {
        ClusterConfig members = Found(Board(1, Ann)).Make(ChangeOf.Administrators(Board(1, Bob)), Ann);
        Assert.Equal(BadSignature, members.Refuses(members.Forge(Revocation(), Ann)));
        foreach (int key in (int[])[Ann, Bob])
        {
            MemberChange basic = Revocation().ProposedTo(members) with { Cluster = default };
            Assert.Equal(BadSignature, members.Refuses(basic.SignedBy(NumberedKey.Of(key))));
        }
        Assert.True(members.Make(Revocation(), Bob).Clients[0].IsRevoked);
    }

    [Fact]
    public void An_override_takes_a_quorum_of_present_replica_keys()
    {
        ClusterConfig members = s_founding.Make(Replacement(0, 30), Ann, Bob);
        Assert.Equal(TooFewSignatures, members.Refuses(members.Sign(s_override, 21, 22)));
        Assert.Equal(BadSignature, members.Refuses(members.Forge(s_override, 20, 21, 22)));
        Assert.Equal(BadSignature, members.Refuses(members.Forge(s_override, Ann, Bob, Eve)));
        Assert.Equal(BadSignature,
            members.Refuses(members.Forge(Revocation() with { ByOperators = true }, 30, 21, 22)));
        Assert.Equal(Key(Thief), members.Make(s_override, 30, 21, 22).Administrator.ToArray());

        ClusterConfig unadministered = Found(Administrators.None);
        Assert.False(unadministered.Authority.Authorizes(unadministered.Forge(s_override, 20, 21, 22)));
    }

    [Fact]
    public void An_invitation_works_once_and_on_its_terms()
    {
        Assert.Equal(BadSignature,
            s_invited.Refuses(s_invited.Forge(s_acceptance with { AllowedUids = [] }, Invited, Joiner)));
        Assert.Equal(BadSignature,
            s_invited.Refuses(s_invited.Forge(s_acceptance with { ExpiresNanos = long.MaxValue }, Invited, Joiner)));
        Assert.Equal(BadSignature,
            s_invited.Refuses(s_invited.Forge(s_acceptance with { Principal = Spare + 1 }, Invited, Joiner)));
        Assert.Equal(BadSignature, s_invited.Refuses(s_invited.Forge(s_acceptance, Thief, Joiner)));
        Assert.Equal(Invalid,
            s_invited.Refuses(s_invited.Sign(s_acceptance with { PublicKey = new byte[65] }, Invited)));
        Assert.Equal(Expired, s_invited.Refuses(s_invited.Sign(s_acceptance, Invited, Joiner), Expiry));

        ClusterConfig joined = s_invited.Make(s_acceptance, Invited, Joiner);
        Assert.Equal([1000], joined.Clients[1].AllowedUids);
        Assert.Equal(AlreadyUsed, joined.Refuses(joined.Forge(s_acceptance with { PublicKey = Key(Thief) }, Invited)));
    }

    [Fact]
    public void A_member_cannot_join_with_a_key_that_it_lacks()
    {
        foreach (int[] keys in (int[][])[[Invited], [Invited, Invited], [Invited, Thief]])
        {
            MemberChange forged = s_invited.Forge(s_acceptance, keys);
            Assert.Equal(keys.Length == 1 ? TooFewSignatures : BadSignature, s_invited.Refuses(forged));
            Assert.False(s_invited.Authority.Authorizes(forged));
        }
        // The inviter knows this one.
        Assert.Equal(BadSignature,
            s_invited.Refuses(s_invited.Forge(s_acceptance with { PublicKey = Key(Invited) }, Invited, Invited)));
    }

    [Fact]
    public void An_invitation_ends_with_a_withdrawal_a_successor_or_its_administrators()
    {
        foreach (MemberChange end in (MemberChange[])[ChangeOf.Withdrawal(Spare), Invitation(key: Thief),
            ChangeOf.Administrators(Board(1, Ann))])
        {
            ClusterConfig members = s_invited.Make(end, Ann, Bob);
            Assert.Equal(NotInvited, members.Refuses(members.Forge(s_acceptance, Invited, Joiner)));
            Assert.False(members.Authority.Authorizes(members.Forge(s_acceptance, Invited, Joiner)));
        }
    }

    [Fact]
    public void Only_an_invitation_that_was_not_used_frees_its_place()
    {
        Assert.Equal(Spare + 1, s_invited.FreeClientPlaces(Expiry - 1).First().Id.Value);
        Assert.Equal(Spare, s_invited.FreeClientPlaces(Expiry).First().Id.Value);
        Assert.Equal(Spare, s_invited.Make(ChangeOf.Withdrawal(Spare), Ann, Bob).FreeClientPlaces(0).First().Id.Value);

        ClusterConfig left = s_invited.Make(s_acceptance, Invited, Joiner)
            .Make(Revocation() with { Principal = Spare }, Ann, Bob);
        Assert.Equal(Spare + 1, left.FreeClientPlaces(Expiry).First().Id.Value);
        Assert.Equal(Invalid, left.Refuses(left.Sign(Invitation(), Ann, Bob)));
    }

    [Fact]
    public void One_replica_is_invited_at_a_time_and_stays_until_its_successor_accepts()
    {
        MemberChange invitation = ChangeOf.Invitation(Replacement(2, Joiner), Key(31), Expiry);
        ClusterConfig invited = s_invited.Make(ChangeOf.Invitation(Replacement(1, Joiner), Key(30), Expiry), Ann, Bob)
            .Make(invitation, Ann, Bob);
        Assert.Equal([Spare, 2], invited.Invitations.Select(i => i.Principal));
        Assert.Empty(MemberChain.Changed(s_founding, invited));

        ClusterConfig joined = invited.Make(ChangeOf.Acceptance(invitation, Key(Joiner)), 31, Joiner);
        Assert.Equal("successor", Assert.Single(MemberChain.Replaced(invited, joined)).Host);
        Assert.Equal(4UL, MemberChain.Incarnation(joined, new ReplicaId(2)));
    }

    [Fact]
    public void A_move_is_no_replacement()
    {
        ClusterConfig moved = s_founding.Make(ChangeOf.Address(new ReplicaId(1), "elsewhere", 1), Ann, Bob);
        Assert.Empty(MemberChain.Replaced(s_founding, moved));
        Assert.Equal("elsewhere", Assert.Single(MemberChain.Moved(s_founding, moved)).Host);
        Assert.Equal(0UL, MemberChain.Incarnation(moved, new ReplicaId(1)));
    }

    [Fact]
    public void Replicas_whose_files_name_other_addresses_execute_the_same_changes()
    {
        ClusterConfig edited = s_founding with
        {
            Replicas = [.. s_founding.Replicas.Select(r => r with { Host = "alias" })],
        };
        MemberChange move = s_founding.Sign(ChangeOf.Address(new ReplicaId(1), "alias", 7002), Ann, Bob);
        Assert.Equal(s_founding.Refuses(move), edited.Refuses(move));
        AssertSame(s_founding.Then([move]), edited.Then([move]));
    }
}
