using System.Diagnostics;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>
/// A party follows the chain, and nothing else (docs/internals/membership.md, "Following the chain").
/// </summary>
public sealed class FollowingTests(ITestOutputHelper output)
{
    private static readonly ClusterConfig s_founding = Found(Administrators.Single(Key(Ann)));
    private static readonly MemberChange s_handOver = ChangeOf.Administrators(Board(1, Bob));

    private long _nowMicros;
    private int _roundTrips;

    private static ClusterConfig Lengthen(ClusterConfig members, int count, int key) =>
        Enumerable.Range(0, count).Aggregate(members, (before, _) => before.Make(Window(3), key));

    /// <summary>Polls these replicas, which have that chain, and fetches what the party wants of it.</summary>
    /// <returns>Whether there was progress.</returns>
    private bool Ask(MemberChain party, ClusterConfig chain, params int[] replicas)
    {
        bool progress = false;
        party.AskAgain();
        for (List<WantedChange> queries = [default]; queries.Count > 0; _roundTrips++)
        {
            foreach (WantedChange wanted in queries)
            {
                MemberChange? change = wanted.Number != 0 ? chain.FindChange(wanted.Number)
                    : chain.Changes.LastOrDefault(c => wanted.Digest.IsZero || c.Digest == wanted.Digest);
                Array.ForEach(replicas,
                    replica => progress |= Answer(party, chain, replica, change, wanted.QueryBytes));
            }
            _nowMicros += 1_000;
            for (queries.Clear(); party.TryTakeQuery(out WantedChange next);)
            {
                queries.Add(next);
            }
        }
        party.Advance(_nowMicros += 1_000_000);
        return progress;
    }

    private bool Answer(MemberChain party, ClusterConfig chain, int replica, MemberChange? change, int maxBytes)
    {
        byte[] answer = new byte[maxBytes];
        int size = MemberMessage.Write(answer, new ReplicaId(replica), chain.LastNumber, chain.LastDigest,
            change is null ? default : change.Bytes.Span, serial: 0, signature: default, maxBytes);
        Assert.True(MemberMessage.TryParse(answer.AsSpan(0, size), out MemberMessage message));
        bool progress = party.Hear(message, isAuthentic: true, _nowMicros);
        party.Advance(_nowMicros);
        return progress;
    }

    [Fact]
    public void One_replica_supplies_all_changes_but_the_last()
    {
        int[] board = [.. Enumerable.Range(40, Administrators.MaxCount)];
        ClusterConfig named = s_founding.Make(Replacement(1, 30), Ann)
            .Make(ChangeOf.Administrators(Board(board.Length, board)), Ann);
        ClusterConfig chain = named.Make(ChangeOf.Administrators(Board(1, board)), board);
        Assert.True(chain.Changes[^1].Bytes.Length > MemberChange.MaxBytes);
        var party = new MemberChain(s_founding);

        Ask(party, chain, 0);
        AssertSame(named, party.Members);
        Ask(party, chain, 2);
        AssertSame(chain, party.Members);
        Assert.True(party.IsUndisputed);
    }

    [Fact]
    public void A_gap_that_hides_extended_changes_is_filled()
    {
        ClusterConfig chain = s_founding.Make(Invitation(), Ann)
            .Make(ChangeOf.Acceptance(Invitation(), Key(Joiner)), Invited, Joiner).Make(Replacement(1, 30), Ann);
        var party = new MemberChain(s_founding.After([chain.Changes[^1]]));
        Ask(party, chain, 0);
        AssertSame(chain, party.Members);
    }

    [Fact]
    public void An_acceptance_confirms_no_predecessor()
    {
        ClusterConfig made = s_founding.Make(Invitation(), Ann);
        ClusterConfig vain = made.Make(Replacement(1, 30), Ann)
            .Make(ChangeOf.Acceptance(Invitation(), Key(Thief)), Invited, Thief);
        var party = new MemberChain(s_founding);
        Ask(party, vain, 3);
        Assert.Equal(3, party.KnownCount);
        AssertSame(made, party.Members);

        ClusterConfig chain = made.Make(ChangeOf.Acceptance(Invitation(), Key(Joiner)), Invited, Joiner)
            .Make(Window(2), Ann).Make(Window(1), Ann);
        Ask(party, chain, 0, 1);
        AssertSame(chain, party.Members);
    }

    [Fact]
    public void Retired_keys_lead_nobody_off_the_chain_that_retired_them()
    {
        ClusterConfig chain = s_founding.Make(s_handOver, Ann).Make(Replacement(0, 30), Bob);
        ClusterConfig byAdministrator = Lengthen(s_founding, 5, Ann);
        ClusterConfig byOperators = Lengthen(chain.After([chain.Changes[0]]).Make(
            ChangeOf.Administrators(Board(1, Thief), byOperators: true), 20, 21, 22), 5, Thief);
        foreach (ClusterConfig fork in (ClusterConfig[])[byAdministrator, byOperators])
        {
            var party = new MemberChain(chain);
            for (int round = 0; round < 5; round++)
            {
                Array.ForEach([.. fork.Changes], change => Answer(party, fork, 3, change, MemberQuery.ExtendedBytes));
                Assert.False(Ask(party, fork, 3));
            }
            Assert.True(party.KnownCount > chain.Changes.Count);
            AssertSame(chain, party.Members);
        }
    }

    [Fact]
    public void A_hand_over_that_was_signed_in_vain_gives_no_longer_fork()
    {
        ClusterConfig chain = Lengthen(s_founding, 2, Ann);
        var party = new MemberChain(chain);
        ClusterConfig fork = Lengthen(s_founding.Make(s_handOver, Ann), 5, Bob);
        Array.ForEach([.. fork.Changes], change => Answer(party, fork, 3, change, MemberQuery.ExtendedBytes));
        AssertSame(chain, party.Members);
    }

    [Fact]
    public void The_present_administrators_correct_a_party_that_was_misled()
    {
        ClusterConfig before = s_founding.Make(s_handOver, Ann);
        var party = new MemberChain(before.Make(Replacement(1, 30), Bob));
        ClusterConfig chain = Lengthen(before, 4, Bob);
        Ask(party, chain, 0);
        Ask(party, chain, 0);
        AssertSame(chain.After(chain.Changes.SkipLast(1)), party.Members);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void Junk_takes_bounded_memory_and_is_no_progress()
    {
        ClusterConfig invited = s_founding.Make(s_handOver, Ann).Make(Invitation(), Bob);
        ClusterConfig chain = invited.Make(ChangeOf.Withdrawal(Spare), Bob);
        var party = new MemberChain(chain);
        for (int i = 0; i < 2 * ChangeTree.MaxStrays; i++, _nowMicros += 100_000)
        {
            MemberChange[] junk =
            [
                invited.Sign(ChangeOf.Acceptance(Invitation(), Key(100 + i)), Invited, 100 + i),
                (Revocation() with { Number = 10 + i, Previous = Window(i).Digest }).SignedBy(
                    BfsSim.Combined.NumberedKey.Of(Ann)),
                chain.Forge(Window(i), Thief),
            ];
            Assert.DoesNotContain(junk, change => Answer(party, chain, 3, change, MemberQuery.ExtendedBytes));
            Assert.InRange(party.KnownCount, 0, chain.Changes.Count + ChangeTree.MaxStrays);
        }
        AssertSame(chain, party.Members);
    }

    [Fact]
    public void Junk_gets_few_signature_checks_and_starves_no_other_replica()
    {
        ClusterConfig chain = Lengthen(s_founding, 2, Ann);
        var party = new MemberChain(s_founding);
        MemberChange forged = s_founding.Forge(Window(1), Thief);
        for (int i = 0; i < 100; i++)
        {
            Answer(party, chain, 3, forged, MemberQuery.ExtendedBytes);
        }
        Assert.False(Answer(party, chain, 3, chain.Changes[0], MemberQuery.ExtendedBytes));
        Assert.True(Answer(party, chain, 0, chain.Changes[0], MemberQuery.ExtendedBytes));
    }

    [Fact]
    public void Two_changes_for_each_of_a_thousand_clients_take_few_round_trips()
    {
        const int Clients = 1000;
        ClusterConfig founding = Found(Board(1, Ann), spares: Clients), chain = founding;
        for (int client = Spare; client < Spare + Clients; client++)
        {
            chain = chain.Then([chain.Sign(Invitation(client), Ann)]);
            chain = chain.Then([chain.Sign(ChangeOf.Acceptance(Invitation(client), Key(Joiner)), Invited, Joiner)]);
        }
        var party = new MemberChain(founding);
        long start = Stopwatch.GetTimestamp();
        Ask(party, chain, 0, 1);
        output.WriteLine($"{_roundTrips} round trips, {Stopwatch.GetElapsedTime(start).TotalMilliseconds:0} ms");
        Assert.Equal(2 * Clients, party.Members.Changes.Count);
        Assert.InRange(_roundTrips, 0, Clients / 5);
    }
}
