using BfsSoak.Checking;

namespace BfsTests.Mounted.Soak;

/// <summary>The soak notices a snapshot that vanishes, or that ages too fast.</summary>
public sealed class SnapshotLedgerTests
{
    private readonly SnapshotLedger _ledger = new();

    [Fact]
    public void A_snapshot_stays_until_it_is_deleted()
    {
        _ledger.OnTaken("s");
        Assert.Null(_ledger.Check([Listed(0)], now: 1));
        Assert.Contains("nobody has deleted it", _ledger.Check([Listed(0) with { State = "deleted" }], now: 1),
            StringComparison.Ordinal);
        _ledger.OnDeleting("s");
        Assert.Null(_ledger.Check([], now: 1));
    }

    [Fact]
    public void Protection_ends_no_sooner_than_true_time_says()
    {
        _ledger.OnProtected("s", until: 180);
        _ledger.OnDeleting("s");
        Assert.Null(_ledger.Check([Listed(119)], now: 60));
        Assert.Null(_ledger.Check([Listed(180)], now: 60));
        Assert.Contains("but is for 60 s", _ledger.Check([Listed(60)], now: 60), StringComparison.Ordinal);
        Assert.Contains("but is gone", _ledger.Check([], now: 60), StringComparison.Ordinal);
        Assert.Null(_ledger.Check([], now: 180));
    }

    private static Snapshot Listed(int protectedSeconds) => new("s", 1, "ready", IsScheduled: false, protectedSeconds);
}
