using BfsClient.Commands.Events;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Platform.Logging;
using BfsCore.Supervisor;
using BfsTests.Health;
using Microsoft.Extensions.Logging;

namespace BfsTests.Monitoring;

/// <summary>The history that "bfs events" and the status page show.</summary>
public sealed class EventTests : IDisposable
{
    private static readonly DateTimeOffset s_now = DateTimeOffset.UtcNow;

    private readonly TempDirectory _temp = new();
    private readonly ModelCluster _cluster = new();
    private readonly ClusterDirectory _directory;
    private readonly EventHistory _history;

    public EventTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        _history = new EventHistory(_directory, count: 3);
    }

    public void Dispose() => _temp.Dispose();

    [Fact]
    public void A_view_that_several_replicas_log_is_one_event_with_its_cause()
    {
        LogViewChange(replica: 0, view: 1, ViewChangeReason.OthersLeft);
        LogViewChange(replica: 1, view: 1, ViewChangeReason.Timeout);
        Assert.Single(Latest());
        LogViewChange(replica: 1, view: 2, ViewChangeReason.Regular);

        Assert.Equal(
            [
                "warning replica 1 became the primary of view 1: timeout; the primary, replica 0, made no progress",
                "info replica 2 became the primary of view 2: a planned change of primary",
            ], Latest().Select(one => $"{one.LevelName} {one.Text}"));
        Assert.All(Latest(), one => Assert.InRange(one.Time, s_now.AddHours(-1), s_now.AddHours(1)));
    }

    [Theory]
    [InlineData(1, 0)]
    [InlineData(2, 2)]
    public void Events_of_other_machines_need_a_correct_witness(int witnesses, int events)
    {
        // That is how "never" arrives.
        long never = ModelCluster.WallNanos - (uint.MaxValue * 1_000_000L);
        _cluster.Change = (i, claims) => i >= witnesses ? claims : claims with
        {
            Answer = claims.Answer!.Value with { View = 1, ViewChanges = 1, ViewChangeTo = 1 },
            Testimony = new ReplicaTestimony([], [never, never, ModelCluster.WallNanos, 0]),
        };
        Assert.Equal(events, Latest().Count);
    }

    [Fact]
    public void The_latest_recoveries_are_listed_without_the_names_of_files()
    {
        string journal = _directory.Recoveries(new ReplicaId(0));
        Directory.CreateDirectory(Path.GetDirectoryName(journal)!);
        for (int i = 0; i < 4; i++)
        {
            RecoveryJournal.Append(journal, new RecoveryRecord
            {
                Time = DateTime.UnixEpoch.AddDays(i),
                Cause = "watchdog",
                Outcome = "recovered",
                PagesCorrupt = i / 3,
                CorruptPages = i < 3 ? [] : [new CorruptPage(7, "inode 17 (/salaries)")],
            });
        }
        Assert.Equal([(2, "info"), (3, "info"), (4, "warning")], Latest().Select(one => (one.Time.Day, one.LevelName)));
        Assert.Equal("replica 0 was recovered in 0.0 s (watchdog); damaged pages: 1", Latest()[^1].Text);
    }

    [Fact]
    public void Each_of_the_latest_changes_is_described_against_the_members_before_it()
    {
        ClusterStatus status = _cluster.Sample();
        ClusterConfig members = (status.Config with { ServiceStateBytes = 1L << 30 }).After(Enumerable.Range(1, 5)
            .Select(number => ChangeOf.Size((number + 1L) << 30) with { Number = number }));

        Assert.Equal(Enumerable.Range(3, 3).Select(i => $"change {i}: enlarge the drive from {i} GiB to {i + 1} GiB"),
            _history.Latest(status with { Config = members }, s_now).Select(one => one.Text));
    }

    [Fact]
    public void Accusations_are_events() => Assert.Contains(
        _history.Latest(Samples.After(10).Status, s_now, EventKind.Accusation),
        one => one.Text.StartsWith("replica 2 gave 14 wrong answers", StringComparison.Ordinal));

    private IReadOnlyList<ClusterEvent> Latest() => _history.Latest(_cluster.Sample(), s_now);

    /// <summary>With the replica's own code, so that a change of its wording is noticed.</summary>
    private void LogViewChange(int replica, long view, ViewChangeReason reason)
    {
        Directory.CreateDirectory(_directory.Replica(new ReplicaId(replica)));
        using StreamWriter file = File.AppendText(_directory.LogFile(new ReplicaId(replica)));
        var log = new ReplicaEventLog(_cluster.Config, new TextLogger(file, LogLevel.Information));
        log.ViewLeft(new View(view - 1), new View(view), reason);
        log.ViewEntered(new View(view), new View(view).Primary(4), tookMicros: 1000);
    }
}
