using BfsCore;
using BfsCore.Model.Configuration;
using BfsSim.Combined;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>Who may take which of the clients' places.</summary>
public sealed class PlaceTests
{
    private const int Founder = Limits.FirstClientId, FoundersKey = 1;
    private static readonly ClusterConfig s_founded = Found(Board(1, Ann), spares: 9);

    private static MemberChange Addition(int place, int generation) =>
        new() { Number = 0, Principal = place, Name = "next", PublicKey = Key(Joiner), Generation = generation };

    private static MemberChange Standing(int uses) =>
        Invitation(ClientPlaces.FirstStandingId) with { Uses = uses, Subdirectory = "builds", SilenceSeconds = 60 };

    private static ClientInfo NextPlace(ClusterConfig members) => ClientPlaces.ForJoining(members).First();

    private static Registration Guest(ClusterConfig members, int key) =>
        Registration.Guest(NextPlace(members), members.Changes.First(change => change.Uses > 0), Key(key));

    private static Registration Sibling(ClusterConfig members, int owner = Founder) =>
        Registration.Sibling(NextPlace(members), members.FindClient(new ClientId(owner))!);

    private static bool Allows(ClusterConfig members, Registration record, params int[] keys) =>
        RegistrationRequest.Sign(record, members, [.. keys.Select(NumberedKey.Of)]).IsAuthorizedIn(members);

    private static ClusterConfig Register(ClusterConfig members, Registration record, params int[] keys)
    {
        Assert.True(Allows(members, record, keys));
        return members.With(members.Registry.With(record));
    }

    private static ClusterConfig Revoke(ClusterConfig members, int client) =>
        members.Make(ChangeOf.Revocation(members, new ClientId(client)), Ann);

    [Fact]
    public void A_place_is_reused_only_with_its_next_generation_and_after_the_unused_ones()
    {
        ClusterConfig left = s_founded.Make(Revocation(), Ann);
        Assert.Equal(Founder, left.FreeClientPlaces(0).Last().Id.Value);
        Assert.All([0, 2], generation =>
            Assert.Equal(RefusalReason.Invalid, left.Refuses(left.Sign(Addition(Founder, generation), Ann))));
        Assert.True(left.Make(Addition(Founder, 1), Ann).Clients[0] is { Exists: true, Generation: 1, Name: "next" });
    }

    [Fact]
    public void A_guest_needs_both_signatures_and_gets_the_terms_of_its_invitation()
    {
        ClusterConfig members = s_founded.Make(Standing(uses: 2), Ann);
        Registration guest = Guest(members, Joiner);
        Assert.All<int[]>([[], [Invited], [Joiner, Joiner], [Invited, Thief], [Joiner, Invited]],
            keys => Assert.False(Allows(members, guest, keys)));
        Assert.All([guest with { Generation = 0 }, guest with { Generation = 2 }, guest with { Principal = Founder },
            guest with { Invitation = 2 }, guest with { Uses = 1 }, guest with { HasLapsed = true }],
            other => Assert.False(Allows(members, other, Invited, Joiner)));

        ClusterConfig after = Register(members, guest, Invited, Joiner);

        Assert.True(
            after.Clients[^1] is { Exists: true, Subdirectory: "builds", SilenceSeconds: 60, AllowedUids: [1000] });
        Assert.False(Allows(after, guest, Invited, Joiner));
        Assert.False(Allows(after, Guest(after, Joiner), Invited, Joiner));
    }

    [Fact]
    public void A_standing_invitation_has_no_acceptance_in_the_chain_and_ends_with_its_withdrawal()
    {
        ClusterConfig members = s_founded.Make(Standing(uses: 2), Ann);
        MemberChange acceptance = ChangeOf.Acceptance(members.Invitations[0], Key(Joiner));
        Assert.All([acceptance, acceptance with { Principal = Spare }],
            change => Assert.False(members.Authority.Authorizes(members.Forge(change, Invited, Joiner))));

        ClusterConfig withdrawn = members.Make(ChangeOf.Withdrawal(ClientPlaces.FirstStandingId), Ann);
        Assert.False(Allows(withdrawn, Guest(withdrawn, Joiner), Invited, Joiner));
    }

    [Fact]
    public void A_revocation_names_its_guest_and_counts_for_a_party_without_the_registry()
    {
        ClusterConfig members = s_founded.Make(Standing(uses: 2), Ann);
        Registration first = Guest(members, Joiner);
        members = Register(members, first, Invited, Joiner);
        MemberChange stale = ChangeOf.Revocation(members, new ClientId(first.Principal));
        members = Revoke(members, first.Principal);
        Registration next = Guest(members, Eve);
        Assert.Equal((first.Principal, 2), (next.Principal, next.Generation));

        members = Register(members, next, Invited, Eve);
        Assert.All([stale, stale with { Generation = 0 }],
            other => Assert.Equal(RefusalReason.Invalid, members.Refuses(members.Sign(other, Ann))));

        members = Revoke(members, first.Principal).Make(Addition(first.Principal, 3), Ann);
        ClusterConfig unaware = s_founded.After(members.Changes);
        AssertSame(members, unaware);
        Assert.True(unaware.Clients[^1] is { Exists: true, Generation: 3, Name: "next" });
    }

    [Fact]
    public void A_signed_change_skips_generations_only_where_the_holder_may_have_left_by_itself()
    {
        MemberChange addition = s_founded.Sign(Addition(Founder, 2), Ann);
        ClusterConfig guessed = s_founded with
        {
            Clients = [.. s_founded.Clients.Select(client => client with { IsGuessed = true })],
        };
        Assert.Empty(s_founded.Then([addition]).Changes);
        Assert.Single(guessed.Then([addition]).Changes);
    }

    [Fact]
    public void A_key_takes_seven_further_places_and_loses_all_when_one_is_revoked()
    {
        Assert.False(Allows(s_founded, Sibling(s_founded), Thief));
        ClusterConfig members = s_founded;
        for (int i = 0; i < ClientPlaces.MaxSiblings; i++)
        {
            members = Register(members, Sibling(members), FoundersKey);
        }
        Assert.False(Allows(members, Sibling(members), FoundersKey));
        Assert.False(Allows(members, Sibling(members, members.Clients[^1].Id.Value), FoundersKey));

        Assert.DoesNotContain(Revoke(members, members.Clients[^1].Id.Value).Clients, client => client.Exists);
    }

    [Fact]
    public void A_sibling_stays_revoked_when_its_lapsed_owners_place_is_taken()
    {
        ClientId last = s_founded.Clients[^1].Id;
        ClusterConfig members = s_founded.Make(Addition(last.Value, 0) with { SilenceSeconds = 60 }, Ann);
        Registration sibling = Sibling(members, last.Value);
        members = Register(Register(members, sibling, Joiner), Registration.Lapse(members.FindClient(last)!));

        members = Register(members, Registration.Sibling(members.FindClient(last)!, members.Clients[0]), FoundersKey);

        Assert.True(members.FindClient(new ClientId(sibling.Principal))!.IsRevoked);
    }

    [Fact]
    public void Nobody_else_takes_a_place_for_which_a_machine_is_invited()
    {
        ClusterConfig members = s_founded.Make(Invitation(), Ann);
        Assert.False(Allows(members, Registration.Sibling(members.Clients[1], members.Clients[0]), FoundersKey));
    }

    [Fact]
    public void Only_an_ephemeral_client_can_lapse()
    {
        ClusterConfig members = s_founded.Make(Addition(Spare, 0) with { SilenceSeconds = 60 }, Ann);
        Assert.True(Allows(members, Registration.Lapse(members.Clients[1])));
        Assert.False(Allows(members, Registration.Lapse(members.Clients[0])));
    }

    [Fact]
    public void A_proposal_outlasts_the_clients_that_register()
    {
        ClusterConfig members = s_founded.Make(Standing(uses: 2), Ann);
        MemberChange proposal = members.Sign(Addition(members.FreeClientPlaces(0).First().Id.Value, 0), Ann);
        members = Register(members, Guest(members, Joiner), Invited, Joiner);
        Assert.Null(Register(members, Sibling(members), FoundersKey).Refuses(proposal));
    }
}
