using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Host;
using BfsCore.Messages;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsTests.Replication;

/// <summary>What replicas write into their logs when something happens in the cluster.</summary>
public sealed class EventTests : IDisposable
{
    private const long Second = 1_000_000;

    private readonly StringWriter[] _text = [new(), new(), new(), new()];
    private readonly ReplicaEventLog[] _logs = new ReplicaEventLog[4];
    private readonly InMemoryCluster _cluster;

    public EventTests()
    {
        _cluster = new InMemoryCluster(c => c with { CheckpointPeriod = 4, LogSize = 8 }, events: (i, config) =>
            _logs[i] = new ReplicaEventLog(config, new TextLogger(_text[i], LogLevel.Information)));
        _cluster.Start();
    }

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_healthy_cluster_logs_nothing()
    {
        for (int i = 0; i < 20; i++)
        {
            _cluster.Invoke([1]);
            _cluster.Pass(Second);
        }

        Assert.All(Enumerable.Range(0, 4), i => Assert.Equal("", LogOf(i)));
    }

    [Fact]
    public void A_killed_primary_and_its_return_are_logged()
    {
        _cluster.Ended.Add(0);
        Assert.Null(_cluster.Invoke([1]));
        _cluster.Pass(8 * Second);
        _cluster.Restart(0);
        _cluster.Pass(2 * Second);

        string all = LogOf(1) + LogOf(2) + LogOf(3);
        Assert.Contains("warning: view change: leaving view 0 for view 1: timeout; the primary, replica 0,", all);
        Assert.Matches("(?s)leaving view 0.*entered view 1 .* the primary is replica 1", LogOf(2));
        Assert.Matches("(?s)warning: replica 0 is unreachable: no message for 5 s.*replica 0 is back after", LogOf(2));
        Assert.DoesNotContain("replica 1 is unreachable", all);
    }

    [Fact]
    public void A_state_transfer_is_logged_at_its_start_and_its_end()
    {
        _cluster.Ended.Add(3);
        for (int i = 0; i < 30; i++)
        {
            _cluster.Invoke([1]);
        }
        _cluster.Restart(3);
        _cluster.Pass(3 * Second);

        Assert.Matches(@"(?s)fetching checkpoint #\d+, as this replica is behind.*is here; \d+ pages differ", LogOf(3));
    }

    [Fact]
    public void Conflicting_votes_name_the_voter_and_repeated_ones_do_not()
    {
        Digest first = Digest.Read([.. Enumerable.Repeat((byte)1, Digest.SizeBytes)]);
        Vote(MessageTag.Commit, first);
        Vote(MessageTag.Commit, first);
        Assert.Equal("", LogOf(1));

        Vote(MessageTag.Commit, default);

        Assert.Contains("error: replica 2 sent conflicting COMMIT messages for #1 in view 0", LogOf(1));
    }

    [Fact]
    public void A_flood_takes_a_few_lines_that_give_its_size()
    {
        Vote(MessageTag.Prepare, Digest.Read([.. Enumerable.Repeat((byte)1, Digest.SizeBytes)]));
        for (int i = 0; i < 5000; i++)
        {
            Vote(MessageTag.Prepare, default);
            Vote(MessageTag.Prepare, default, authentic: false);
            _cluster.Replicas[1].Step([1, 2, 3], default);
        }

        string log = LogOf(1);
        Assert.Contains("dropped 5000 messages in the name of replica 2: wrong MAC", log);
        Assert.Contains("dropped 5000 messages in the name of an unknown sender: malformed", log);
        Assert.Contains($"{5000 - ReplicaEventLog.LinesPerPeriod} more lines of kind conflict", log);
        Assert.Equal(ReplicaEventLog.LinesPerPeriod + 3, log.Count(c => c == '\n'));
    }

    [Theory]
    [InlineData(7, 1)]
    [InlineData(15, 1)]
    [InlineData(15, 20)]
    public void A_replica_that_catches_up_does_not_blame_the_clocks(int secondsAway, int missed)
    {
        _cluster.Ended.Add(3);
        for (int i = 0; i < missed; i++)
        {
            _cluster.Invoke([1]);
        }
        _cluster.Pass(secondsAway * Second, stepMicros: Second / 10);
        _cluster.Restart(3);
        _cluster.Pass(2 * Second);
        _cluster.Invoke([1]);

        Assert.NotEqual(0, _cluster.Replicas[3].Counters.Dropped(DropReason.BadTime));
        Assert.DoesNotContain("warning", LogOf(3));
    }

    [Fact]
    public void A_wrong_clock_is_reported()
    {
        _cluster.AheadNanos[3] = 60_000_000_000;
        _cluster.Invoke([1]);

        Assert.Matches("warning: .* replica 0: .*check the clocks", LogOf(3));
    }

    [Fact]
    public void Messages_in_many_names_do_not_hide_other_reasons()
    {
        foreach (DropReason reason in new[] { DropReason.Malformed, DropReason.UnknownClient })
        {
            foreach (int sender in new[] { 0, 2, 3, 3, Limits.FirstClientId, Limits.FirstClientId + 1, -1 })
            {
                _logs[1].MessageDropped(reason, sender);
            }
        }
        _logs[1].MessageDropped(DropReason.BadCertificate, 2);

        string log = LogOf(1);
        Assert.Contains("dropped 1 message in the name of replica 2: invalid certificate", log);
        Assert.Contains("dropped 2 messages in the name of replica 3, and 5 in other names: malformed", log);
    }

    [Fact]
    public void A_lasting_flood_is_summed_up_at_growing_intervals()
    {
        const int Periods = 24 * 3600 / ReplicaEventLog.PeriodSeconds;
        for (int i = 0; i < Periods; i++)
        {
            // Pauses do not bring the short interval back.
            for (int count = i % 2; count > 0; count--)
            {
                _logs[1].MessageDropped(DropReason.Malformed, null);
            }
            LogOf(1);
        }
        string[] lines = LogOf(1).Split('\n', StringSplitOptions.RemoveEmptyEntries);

        Assert.InRange(lines.Length, 24, 48);
        Assert.Contains("dropped 180 messages in the name of an unknown sender: malformed", lines[^1]);
    }

    [Fact]
    public void A_planned_change_of_primary_is_no_warning()
    {
        _cluster.Replicas[0].HandOver();
        _cluster.Pass(Second);

        string all = string.Concat(Enumerable.Range(0, 4).Select(LogOf));
        Assert.Contains("the primary, replica 0, has stepped down", all);
        Assert.DoesNotContain("warning", all);
    }

    [Theory]
    [InlineData(0b0100, 2, "info: client 1025 must sign its requests")]
    [InlineData(0b1110, 0, "warning: client 1025 is suspected")]
    public void A_client_is_accused_only_if_several_replicas_cannot_authenticate_it(int wrong, int replica, string line)
    {
        RawClient client = new RawClient(_cluster, 1).Start();
        client.Send(client.Request(0, 1, [1], wrong: wrong), to: 0b0001);
        _cluster.Pass(Second / 5);

        Assert.Contains(line, LogOf(replica));
    }

    /// <summary>Replica 2 sends replica 1 a vote for the first batch.</summary>
    private void Vote(MessageTag tag, Digest digest, bool authentic = true)
    {
        byte[] buffer = new byte[1024];
        Span<byte> vote = buffer.AsSpan(0, BfsCore.Messages.Vote.Write(buffer, tag, _cluster.Config.Format, default,
            new SeqNum(1), digest, new ReplicaId(2)));
        if (authentic)
        {
            _cluster.Replicas[2].Keys.Authenticate(vote[..BfsCore.Messages.Vote.HeaderBytes],
                vote[BfsCore.Messages.Vote.HeaderBytes..]);
        }
        _cluster.Replicas[1].Step(vote, default);
    }

    /// <summary>With the summaries of a period.</summary>
    private string LogOf(int replica)
    {
        for (int i = 0; i < ReplicaEventLog.PeriodSeconds; i++)
        {
            _logs[replica].OnSecond();
        }
        return _text[replica].ToString();
    }
}
