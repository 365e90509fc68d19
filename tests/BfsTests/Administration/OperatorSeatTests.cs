using BfsClient.Commands.Members;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model.Configuration;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Administration;

/// <summary>A founder's key as an administrator goes with its machine.</summary>
public sealed class OperatorSeatTests
{
    private const int FirstOperator = 40;

    [Fact]
    public void A_replacement_retires_the_machines_key()
    {
        ClusterConfig members = Replace(Founded(signatures: 2, 0, 1, 2, 3), 3);

        Assert.Equal(("operator-0 operator-1 operator-2", 2), (Names(members), members.Administrators.Threshold));
        Assert.Empty(OperatorSeat.Stale(members));
    }

    [Fact]
    public void A_machine_with_two_replicas_keeps_its_key_until_both_are_replaced()
    {
        ClusterConfig members = Replace(Founded(signatures: 2, 0, 2, 3), 0);
        Assert.Equal("operator-0 operator-2 operator-3", Names(members));
        Assert.Empty(OperatorSeat.Stale(members));

        Assert.Equal("operator-2 operator-3", Names(Replace(members, 1)));
    }

    [Fact]
    public void A_key_that_must_sign_stays_with_a_warning_until_it_is_handed_over()
    {
        ClusterConfig members = Replace(Founded(signatures: 4, 0, 1, 2, 3), 3);
        Assert.EndsWith("set operator-0 operator-1 operator-2 operator-3=KEY",
            Assert.Single(OperatorSeat.Stale(members)).HandOver);

        Administrators next = members.Administrators with
        {
            Keys = [.. members.Administrators.Keys.SkipLast(1), new("operator-3", Key(Ann))],
        };
        Assert.Empty(OperatorSeat.Stale(members.Make(ChangeOf.Administrators(next), Signers(members))));
    }

    [Fact]
    public void A_move_and_a_client_retire_nothing()
    {
        ClusterConfig members = Founded(signatures: 2, 0, 1, 2, 3);
        Assert.All([ChangeOf.Address(new ReplicaId(3), "other", 7003), Revocation(), Invitation()],
            draft => Assert.Single(OperatorSeat.WithRetirement(members, draft)));
    }

    [Fact]
    public void A_seat_that_was_made_after_the_founding_is_offered_to_the_successor()
    {
        ClusterConfig founded = Found(Administrators.Single(Key(FirstOperator)));
        ClusterConfig members = founded.Make(
            ChangeOf.Administrators(Founded(signatures: 2, 0, 1, 2, 3).Administrators), FirstOperator);

        Assert.False(new OperatorSeat(members, 3).IsVacated);
        Assert.True(new OperatorSeat(Replace(members, 3), 3).IsVacated);
    }

    [Fact]
    public void A_proposal_carries_both_changes_and_a_part_of_it_is_refused()
    {
        IReadOnlyList<MemberChange> changes = Replace(Founded(signatures: 2, 0, 1, 2, 3), 3).Changes;
        string text = Proposal.Encode(changes);
        byte[] bytes = PastedText.Decode(MemberChanges.ProposalPrefix, "proposal", text);

        Assert.Equal(changes.Select(c => c.Bytes.ToArray()), Proposal.Parse(text).Select(c => c.Bytes.ToArray()));
        Assert.Equal(PastedText.Encode(MemberChanges.ProposalPrefix, changes[0].Bytes.Span),
            Proposal.Encode([changes[0]]));
        Assert.All([8, 9, 11, bytes.Length - 1], length => Assert.Throws<CommandException>(() =>
            Proposal.Parse(PastedText.Encode(MemberChanges.ProposalPrefix, bytes.AsSpan(0, length)))));
    }

    /// <summary>All replicas have one host, so those without a seat belong to operator-0.</summary>
    private static ClusterConfig Founded(int signatures, params int[] seats) => Found(new Administrators(
        [.. seats.Select(id => new Administrator($"operator-{id}", Key(FirstOperator + id)))], signatures));

    private static ClusterConfig Replace(ClusterConfig members, int replica) =>
        OperatorSeat.WithRetirement(members, Replacement(replica, FirstOperator + 10 + replica))
            .Aggregate(members, (before, draft) => before.Make(draft, Signers(before)));

    private static int[] Signers(ClusterConfig members) =>
        [.. Enumerable.Range(FirstOperator, 4).Where(key => members.Administrators.IndexOf(Key(key)) >= 0)];

    private static string Names(ClusterConfig members) => ChangeText.Names(members.Administrators.Keys, " ");
}
