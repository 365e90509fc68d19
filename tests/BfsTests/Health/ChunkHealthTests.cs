using BfsClient.Commands.Replicas;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;
using BfsReplica.ChunkStore;
using static BfsTests.Health.ModelCluster;
using static BfsTests.Health.PlayedStores;

namespace BfsTests.Health;

/// <summary>What a chunk store finds and reports of itself.</summary>
public sealed class ChunkHealthTests : IDisposable
{
    private readonly PlayedStores _played = new();

    private ChunkStore Store => _played.Stores[3];

    public void Dispose() => _played.Dispose();

    [Fact]
    public void A_store_lags_from_a_chunks_attachment_until_it_has_the_fragment()
    {
        Assert.True(Store.Health is { IsKnown: true, LagMicros: 0 });
        _played.Attach(0, 1, 2, 3);
        Assert.False(Store.Health.IsKnown);
        _played.Pass(seconds: 2);
        Array.Fill(_played.Lies, Lies.Withholding);
        _played.Attach(0, 1, 2);
        _played.Pass(seconds: 20);
        Assert.Equal(new ChunkHealth(true, ChunkBytes, 20 * Second, 0, 0, 0, 2 * ChunkBytes, 1), Store.Health);
        Assert.Empty(_played.Receipts);
        Array.Clear(_played.Lies);
        _played.Pass(seconds: 40);
        Assert.Equal(new ChunkHealth(true, 0, 0, 0, ChunkBytes, 0, 2 * ChunkBytes, 1), Store.Health);
    }

    [Fact]
    public void What_a_state_transfer_leaves_missing_dates_from_the_transfer()
    {
        _played.Pass(seconds: 2);
        Array.Fill(_played.Lies, Lies.Withholding);
        _played.AttachByTransfer();
        _played.Pass(seconds: 3);
        Assert.True(Store.Health is { IsKnown: true, MissingBytes: ChunkBytes, LagMicros: 3 * Second });
    }

    [Fact]
    public void A_chunk_that_was_never_stored_is_lost_and_no_lag()
    {
        _played.Attach();
        _played.Pass(seconds: 5);
        Assert.True(Store.Health is { MissingBytes: ChunkBytes, LostBytes: ChunkBytes, LagMicros: 0 });
    }

    [Fact]
    public void A_repair_names_a_falsifier_and_makes_up_for_a_false_receipt()
    {
        var named = new HashSet<int>();
        Store.FalseAnswer = replica => named.Add(replica.Value);
        (_played.Lies[1], _played.Lies[3]) = (Lies.Fragments, Lies.Receipts);
        _played.Attach(0, 1, 2, 3);
        _played.Pass(seconds: 5);
        Assert.Equal([0, 1, 2, 3], _played.Receipts.ToArray());
        Assert.Equal([1], named.ToArray());
        Assert.True(Store.Health is { MissingBytes: 0, RepairedBytes: ChunkBytes });
    }

    [Fact]
    public void Scrubbing_finds_a_damaged_fragment_in_steps_and_repair_rebuilds_it()
    {
        var found = new List<uint>();
        Store.Audit.DamageFound = found.Add;
        for (int i = 0; i < 3; i++)
        {
            _played.Attach(0, 1, 2, 3);
        }
        _played.Pass(seconds: 2);
        _played.Damage(replica: 3, slot: 2);
        uint next = 0;
        Store.Scrubber.Check(next, pages: 2, (slot, _) => next = slot);
        Assert.Equal((2u, 0), (next, found.Count));
        Store.Scrubber.Check(next, pages: 64, (slot, _) => next = slot);
        Assert.False(Store.Scrubber.HasSlotsFrom(next));
        _played.Pass(seconds: 5);
        Store.Scrubber.Check(0, pages: 64, (_, _) => { });
        Assert.Equal([2u], found);
        Assert.True(Store.Health is { MissingBytes: 0, RepairedBytes: ChunkBytes, Damaged: 1 });
    }

    [Fact]
    public void A_recoverys_record_names_damaged_fragments()
    {
        string line = RecoveryJson.Write(new RecoveryRecord { DamagedFragments = new(3, [7, 9]) });
        Assert.Contains(RecoveryReportText.Findings(RecoveryJson.TryParse<RecoveryRecord>(line)!),
            text => text.StartsWith("3 fragments damaged, in slots 7, 9 and others", StringComparison.Ordinal));
    }
}
