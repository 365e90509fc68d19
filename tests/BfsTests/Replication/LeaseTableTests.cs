using BfsCore;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>A replica's lease promises survive late and duplicate messages, and state transfers.</summary>
public sealed class LeaseTableTests
{
    private readonly List<(ulong Life, long Told, bool Renews)> _sent = [];
    private readonly LeaseTable _table;

    public LeaseTableTests()
    {
        _table = new LeaseTable(clients: 3, places: 2, new TestEntropy(1), (holder, renews) =>
            _sent.Add((holder.Incarnation, holder.LastPending, renews)));
        _table.Tick(1_000);
        Ask(asked: 10, life: 0);
    }

    private ulong Life => _sent[^1].Life;

    private void Ask(long asked, ulong life, long told = 0, bool grants = true, int client = 0)
    {
        byte[] message = new byte[Lease.SizeBytes];
        Lease.Write(message, asked, life, told, new ClientId(Limits.FirstClientId));
        Assert.True(Lease.TryParse(message, out Lease lease));
        _table.OnLease(client, lease, grants);
    }

    /// <summary>An operation of a client that reads or changes part 7.</summary>
    private AwaitedInvalidations Execute(int client, bool changes)
    {
        TouchedParts parts = _table.Parts!;
        parts.Read(7);
        if (changes)
        {
            parts.Change(7);
        }
        return _table.Executed(client);
    }

    private AwaitedInvalidations Execute(int client, uint[] reads, uint[] changes)
    {
        TouchedParts parts = _table.Parts!;
        Array.ForEach(reads, parts.Read);
        Array.ForEach(changes, parts.Change);
        return _table.Executed(client);
    }

    [Fact]
    public void A_reply_waits_for_a_silent_client_only_if_it_depends_on_what_that_client_has_cached()
    {
        Ask(asked: 10, life: 0, client: 1);
        ulong life = Life;
        Execute(0, reads: [7], changes: []);
        Execute(1, reads: [8, 9], changes: []);
        AwaitedInvalidations first = Execute(2, reads: [], changes: [7]), unrelated = Execute(2, [], changes: [8]);
        AwaitedInvalidations derived = Execute(2, reads: [7], changes: [9]), later = Execute(2, [9], changes: []);
        Assert.All([first, unrelated, derived, later], awaited => Assert.True(_table.MustWait(awaited)));

        Ask(asked: 20, life, told: derived.LastChange, client: 1);
        Assert.False(_table.MustWait(unrelated));
        Assert.All([first, derived, later], awaited => Assert.True(_table.MustWait(awaited)));
    }

    [Fact]
    public void A_dependency_on_a_client_ends_with_its_acknowledgment()
    {
        ulong silent = Life;
        Ask(asked: 10, life: 0, client: 1);
        ulong live = Life;
        Execute(0, reads: [7, 8], changes: []);
        Execute(1, reads: [9], changes: []);
        Ask(asked: 20, silent, told: Execute(2, reads: [], changes: [8]).LastChange);
        Assert.True(_table.MustWait(Execute(2, reads: [], changes: [7])));

        AwaitedInvalidations unrelated = Execute(2, reads: [], changes: [8, 9]);
        Ask(asked: 20, live, told: unrelated.LastChange, client: 1);
        Assert.False(_table.MustWait(unrelated));
    }

    [Fact]
    public void More_invalidations_than_a_grant_holds_delay_only_changes_of_what_was_cached()
    {
        uint[] many = [.. Enumerable.Range(100, Grant.MaxParts + 1).Select(part => (uint)part)];
        Execute(0, reads: [7, 8, .. many], changes: []);
        Assert.True(_table.MustWait(Execute(1, reads: [], changes: many)));
        Assert.False(_table.MustWait(Execute(1, reads: [], changes: [9])));
        Assert.All(many, part => Assert.True(_table.MustWait(Execute(1, reads: [], changes: [part]))));
        AwaitedInvalidations cached = Execute(1, reads: [], changes: [7]);
        Assert.True(_table.MustWait(cached));

        // The client has dropped its whole cache.
        Ask(asked: 20, Life, told: cached.LastChange);
        Assert.False(_table.MustWait(Execute(1, reads: [], changes: [8])));
    }

    [Fact]
    public void A_read_before_all_parts_are_acknowledged_loses_no_promise()
    {
        uint[] many = [.. Enumerable.Range(100, Grant.MaxParts + 1).Select(part => (uint)part)];
        Execute(0, reads: [7, .. many], changes: []);
        Execute(1, reads: [], changes: many);
        Execute(0, reads: [8], changes: []);
        AwaitedInvalidations earlier = Execute(1, reads: [], changes: [7]);
        Assert.True(_table.MustWait(earlier));

        Ask(asked: 20, Life, told: earlier.LastChange);
        Assert.False(_table.MustWait(earlier));
        Assert.True(_table.MustWait(Execute(1, reads: [], changes: [8])));
    }

    [Fact]
    public void A_part_that_a_withheld_operation_has_only_read_may_be_read_but_not_changed()
    {
        Execute(0, reads: [7], changes: []);
        Assert.True(_table.MustWait(Execute(1, reads: [0], changes: [7])));
        Assert.False(_table.MustWait(Execute(2, reads: [0], changes: [8])));
        Assert.True(_table.MustWait(Execute(2, reads: [], changes: [0])));
        Assert.True(_table.MustWait(Execute(2, reads: [0], changes: [])));
    }

    [Fact]
    public void After_a_copy_of_the_state_every_reply_waits_for_the_earlier_invalidations()
    {
        Execute(0, reads: [7], changes: []);
        AwaitedInvalidations change = Execute(1, reads: [], changes: [7]);
        Assert.False(_table.MustWait(Execute(2, reads: [8], changes: [])));
        _table.Parts!.CopyAll();
        Assert.True(_table.MustWait(_table.Executed(1)));
        AwaitedInvalidations ofCopy = Execute(2, reads: [8], changes: []);
        Assert.True(_table.MustWait(ofCopy));

        Ask(asked: 20, Life, told: change.LastChange);
        Assert.False(_table.MustWait(ofCopy));
    }

    [Fact]
    public void A_lease_asked_for_again_releases_no_reply()
    {
        Execute(0, changes: false);
        AwaitedInvalidations change = Execute(1, changes: true);
        Assert.True(_table.MustWait(change));
        Ask(asked: 20, life: 0);
        Assert.True(_table.MustWait(change));
        Ask(asked: 30, Life, _sent[^1].Told);
        Assert.False(_table.MustWait(change));
    }

    [Fact]
    public void A_late_or_repeated_message_changes_nothing()
    {
        ulong life = Life;
        Ask(asked: 20, life);
        int sent = _sent.Count;
        Ask(asked: 20, life);
        Ask(asked: 10, life: 0);
        Assert.Equal((sent, life), (_sent.Count, Life));
    }

    [Fact]
    public void No_reply_leaves_after_a_state_was_fetched_before_clients_know()
    {
        _table.EverythingChanges();
        Assert.False(_table.MayReply(place: 1, awaited: default));
        _table.Tick(2_000);
        Ask(asked: 20, Life, _sent[^1].Told);
        Assert.True(_table.TryTakeReady(out int place));
        Assert.Equal(1, place);
    }

    [Fact]
    public void A_client_that_keeps_starting_new_incarnations_gets_no_more_time()
    {
        Execute(0, changes: false);
        AwaitedInvalidations change = Execute(1, changes: true);
        for (int i = 1; i <= 60; i++)
        {
            _table.Tick(1_000 + (i * 10_000));
            Ask(asked: 100 + i, life: (ulong)i);
        }
        Assert.False(_table.MustWait(change));
        Assert.Null(_table.Parts);
    }

    [Fact]
    public void A_replica_that_is_out_of_agreement_promises_nothing_new_and_takes_acknowledgments()
    {
        Execute(0, changes: false);
        AwaitedInvalidations change = Execute(1, changes: true);
        _table.Tick(2_000);
        Ask(asked: 20, Life, _sent[^1].Told, grants: false);
        Assert.False(_table.MustWait(change));

        // It did not renew the lease, so the promises expire.
        _table.Tick(1_000_000);
        Assert.Null(_table.Parts);
        int sent = _sent.Count;
        Ask(asked: 1_000_000, life: 0, grants: false);
        Assert.Equal(sent, _sent.Count);
        Assert.Null(_table.Parts);
        Ask(asked: 1_000_010, life: 0);
        Assert.NotNull(_table.Parts);
    }

    [Fact]
    public void A_client_whose_lease_ends_badly_again_waits_four_times_as_long()
    {
        long now = 1_000;
        long first = RefusedAfterBadEnd(ref now), second = RefusedAfterBadEnd(ref now);
        Assert.InRange(first, 7 * LeaseTable.TermMicros, 9 * LeaseTable.TermMicros);
        Assert.InRange(second, 31 * LeaseTable.TermMicros, 33 * LeaseTable.TermMicros);
    }

    [Fact]
    public void A_penalty_is_forgotten_after_a_long_lease()
    {
        long now = 1_000, first = RefusedAfterBadEnd(ref now);
        for (long end = now + 65_000_000; now < end;)
        {
            _table.Tick(now += 100_000);
            Ask(asked: now, Life);
        }
        Assert.Equal(first, RefusedAfterBadEnd(ref now));
    }

    /// <param name="steps">Of client 0: it reads (r) or deletes (d) object 7, reads an object that collides with it
    /// (c) or the whole part (p); a comma ends an operation, and u is a rollback.</param>
    [Theory]
    [InlineData("r", true)]
    [InlineData("c", false)]
    [InlineData("p", true)]
    [InlineData("cr", true)]
    [InlineData("r,d", false)]
    [InlineData("rd", false)]
    [InlineData("r,dr", true)]
    [InlineData("r,d,r", true)]
    [InlineData("p,r,d", true)]
    [InlineData("r,d,u", true)]
    [InlineData("r,u,d", true)]
    public void A_change_of_an_object_waits_only_for_those_who_may_have_it(string steps, bool waits)
    {
        Perform(steps);
        Assert.Equal(waits, WaitsForChangeOf(7));
    }

    [Theory]
    [InlineData("c,r,d")]
    [InlineData("c,d")]
    [InlineData("rcd")]
    public void A_deletion_leaves_the_promise_of_an_object_that_collides(string steps)
    {
        Perform(steps);
        Assert.True(WaitsForChangeOf(7 + TouchedParts.Count));
    }

    private bool WaitsForChangeOf(uint number)
    {
        _table.Parts!.ChangeObject(number);
        return _table.MustWait(_table.Executed(1));
    }

    private void Perform(string steps)
    {
        foreach (string operation in steps.Split(','))
        {
            TouchedParts parts = _table.Parts!;
            foreach (char step in operation)
            {
                Action perform = step switch
                {
                    'r' => () => parts.ReadObject(7),
                    'd' => () => parts.DeleteObject(7),
                    'c' => () => parts.ReadObject(7 + TouchedParts.Count),
                    'p' => () => parts.Read(7),
                    _ => _table.OnRolledBack,
                };
                perform();
            }
            _table.Executed(0);
        }
    }

    /// <summary>Acknowledges nothing until its lease expires, then requests another until it gets one.</summary>
    private long RefusedAfterBadEnd(ref long now)
    {
        Execute(0, changes: false);
        AwaitedInvalidations change = Execute(1, changes: true);
        while (_table.MustWait(change))
        {
            _table.Tick(now += 10_000);
        }
        long ended = now;
        while (_table.Parts is null)
        {
            _table.Tick(now += 10_000);
            Ask(asked: now, life: 0);
        }
        return now - ended;
    }
}
