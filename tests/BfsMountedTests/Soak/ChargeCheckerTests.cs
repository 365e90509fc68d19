using BfsSoak.Checking;

namespace BfsTests.Mounted.Soak;

/// <summary>The soak notices when a correct replica is confirmed as faulty.</summary>
public sealed class ChargeCheckerTests
{
    private static readonly Charge s_charge = new(2, "conflicting_vote", IsConfirmed: true, Count: 5, null, "text");

    private readonly ChargeChecker _checker = new();

    [Fact]
    public void Only_a_faulty_replica_may_be_confirmed_but_any_may_be_accused()
    {
        _checker.OnFaulty(2);
        Assert.Null(_checker.Check([s_charge, s_charge with { Replica = 1, IsConfirmed = false }]));
        Assert.Contains("replica 1", _checker.Check([s_charge, s_charge with { Replica = 1 }]));
    }

    [Fact]
    public void A_charge_against_a_repaired_replica_may_remain_but_not_grow()
    {
        _checker.OnFaulty(2);
        _checker.OnAllChecked(100);
        _checker.OnAllChecked(101);
        Assert.Null(_checker.Check([s_charge]));
        _checker.OnAllChecked(100 + ChargeChecker.GraceSeconds);
        Assert.Null(_checker.Check([s_charge with { Count = 1 }, s_charge]));
        Assert.NotNull(_checker.Check([s_charge with { Count = 6 }]));
        Assert.NotNull(_checker.Check([s_charge with { Kind = "wrong_checkpoint" }]));
        Assert.NotNull(_checker.Check([s_charge with { MountPoint = "/mnt" }]));
    }
}
