using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsTests.Replication;

/// <summary>Agreed settings take effect in running replicas and clients, and hold on every path to a state.</summary>
public sealed class SettingsTests : IDisposable
{
    private const long SecondMicros = 1_000_000, SecondNanos = 1_000_000_000;

    private readonly AdministeredCluster _a = new(period: 8);

    public void Dispose() => _a.Dispose();

    [Fact]
    public void Replicas_and_clients_change_their_keys_at_the_new_interval()
    {
        _a.Work(1);
        Set("keyRefreshMillis", 1_000);
        (long replica, long client) = KeyChangesIn(seconds: 4);
        Assert.InRange(replica, 3, 5);
        Assert.InRange(client, 3, 5);
        Set("keyRefreshMillis", 0);
        KeyChangesIn(seconds: 2);
        Assert.Equal((0, 0), KeyChangesIn(seconds: 20));
    }

    [Fact]
    public void Scrubbing_stops_and_resumes()
    {
        _a.PassCheckpoint();
        Set("scrubPagesPerSecond", 0);
        Assert.Equal(0, ScrubbedInASecond());
        Set("scrubPagesPerSecond", 10);
        Assert.InRange(ScrubbedInASecond(), 1, 10);
    }

    [Fact]
    public void A_silent_primary_is_replaced_after_the_new_timeout()
    {
        Set("viewChangeTimeoutMillis", 20_000);
        _a.Cluster.Ended.Add(0);
        long tag = _a.Begin('a');
        // Measured response times shorten the timeout to a quarter.
        Assert.Null(_a.Await(tag, timeoutMicros: 4 * SecondMicros));
        Assert.Equal(1, _a.Await(tag));
    }

    [Fact]
    public void Views_rotate_at_the_new_interval()
    {
        Set("viewRotationCheckpoints", 1);
        _a.Work(20);
        Assert.All(_a.Replicas, replica => Assert.InRange(replica.View.Value, 2, 4));
    }

    [Fact]
    public void A_recovery_raises_the_alarm_after_the_new_time()
    {
        Set("recoveryAlarmSeconds", 1);
        _a.Cluster.Filter = (_, _, message) => !message.Is(MessageTag.Checkpoint);
        _a.Restart(3, recover: true);
        _a.Pass(4 * SecondMicros);
        Assert.Equal(1UL << 3, _a.Replicas[1].SlowRecoveries);
    }

    [Fact]
    public void Backups_accept_a_clock_within_the_new_skew()
    {
        Set("maxClockSkewMillis", 60_000);
        _a.Cluster.AheadNanos[0] = -30 * SecondNanos;
        _a.Work(2);
        Assert.All(_a.Replicas, replica => Assert.Equal(0, replica.View.Value));
    }

    [Fact]
    public void The_primary_proposes_no_more_than_the_new_window()
    {
        Set("windowSize", 1);
        var proposed = new HashSet<string>();
        _a.Cluster.Filter = (to, _, message) =>
        {
            bool isProposal = message.Is(MessageTag.PrePrepare);
            if (isProposal && to == 1)
            {
                proposed.Add(Convert.ToHexString(message));
            }
            return !isProposal;
        };
        for (int i = 0; i < 3; i++)
        {
            _a.Begin('a');
            _a.Pass(2_000, 1_000);
        }
        Assert.Single(proposed);
    }

    /// <summary>
    /// Whether agreed time follows clocks that were set back depends on the skew. The observer fails the test if any
    /// replica's checkpoint differs, as it would if a replay used the latest value for earlier batches.
    /// </summary>
    [Theory]
    [InlineData("replay")]
    [InlineData("replay without member files")]
    [InlineData("state transfer")]
    public void Execution_uses_the_skew_of_its_batch(string path)
    {
        _a.Work(1);
        Assert.False(FollowsClocksBack());
        Set("maxClockSkewMillis", 1_000);
        Assert.True(FollowsClocksBack());
        if (path != "replay")
        {
            _a.MemberFiles[3].Clear();
        }
        if (path == "state transfer")
        {
            _a.LoseDisk(3);
            _a.Work(20);
            _a.Boot(3);
        }
        else
        {
            _a.Restart(3);
        }
        _a.Pass(3 * SecondMicros);
        Assert.True(FollowsClocksBack());
        _a.PassCheckpoint();
        _a.Pass(SecondMicros);
        Assert.Single(_a.Replicas.DistinctBy(replica => replica.StableDigest));
        Assert.Equal(1_000, _a.Replicas[3].Applied.MaxClockSkewMillis);
    }

    [Theory]
    [InlineData("logSize", "512")]
    [InlineData("maxClockSkewMillis", "1")]
    [InlineData("windowSize", "9")]
    [InlineData("watchdogSeconds", "-1")]
    public void Replicas_refuse_a_signed_change_of_a_fixed_field_or_to_a_value_out_of_range(string name, string value)
    {
        Make(name, value);
        Assert.All(_a.Replicas, replica => Assert.Empty(replica.MembersInForce.Changes));
        _a.Work(1);
    }

    [Theory]
    [InlineData(8, 0)]
    [InlineData(9, 50)]
    public void A_setting_changes_only_in_a_version_whose_builds_all_know_it(int version, int inForce)
    {
        using var a = new AdministeredCluster(speaks: version);
        a.Make(ChangeOf.Settings([new Setting("transferMegabytesPerSecond", "50")]).ProposedTo(a.Founding));
        Assert.All(a.Replicas, replica => Assert.Equal(inForce, replica.MembersInForce.TransferMegabytesPerSecond));
    }

    [Fact]
    public void The_cluster_file_allows_every_value_that_a_change_may_set()
    {
        ClusterConfig config = _a.Founding with { CheckpointPeriod = 1024, LogSize = 2048 };
        Assert.All(TunableSettings.All, setting => Assert.All([setting.Min, setting.Max], value =>
        {
            Assert.Equal(value, setting.Get(setting.With(config, value)));
            Assert.Null(setting.With(config, value).FirstProblem());
        }));
    }

    private void Make(string name, string value) =>
        _a.Make(ChangeOf.Settings([new Setting(name, value)]).ProposedTo(_a.Founding));

    private void Set(string name, int value)
    {
        Make(name, $"{value}");
        Assert.All(_a.Replicas, replica => Assert.Equal(value, TunableSettings.Find(name)!.Get(replica.Applied)));
    }

    private (long Replica, long Client) KeyChangesIn(int seconds)
    {
        (long replica, ulong client) = (_a.Replicas[1].Counters.KeysChosen, _a.Cluster.Clients[0].KeyCounter);
        for (int i = 0; i < 2 * seconds; i++)
        {
            _a.Pass(SecondMicros / 2, 50_000);
            _a.Work(1);
        }
        return (_a.Replicas[1].Counters.KeysChosen - replica, (long)(_a.Cluster.Clients[0].KeyCounter - client));
    }

    private long ScrubbedInASecond()
    {
        long before = _a.Replicas[1].Counters.PagesScrubbed;
        _a.Pass(SecondMicros);
        return _a.Replicas[1].Counters.PagesScrubbed - before;
    }

    /// <summary>Sets all clocks back by 20 s: over three times the new skew, but not the old one.</summary>
    private bool FollowsClocksBack()
    {
        long before = _a.Replicas[0].AgreedClockNanos;
        Array.Fill(_a.Cluster.AheadNanos, _a.Cluster.AheadNanos[0] - (20 * SecondNanos));
        _a.Work(1);
        return _a.Replicas[0].AgreedClockNanos < before;
    }
}
