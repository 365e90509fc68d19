using BfsClient.Commands.Status;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsCore.Supervisor;

namespace BfsTests.Health;

public sealed class StatusJsonTests
{
    [Fact]
    public void The_fields_of_a_replica_keep_their_order_and_formats()
    {
        MonitorAnswer?[] answers = [new MonitorAnswer
        {
            Pid = 42,
            View = 3,
            LastExecuted = 5,
            LastCommitted = 4,
            ViewChanges = 2,
            ViewChangeFrom = 1,
            ViewChangeTo = 3,
            ViewChangeAgoMicros = 1_234_567,
            ViewChangeTookMicros = 2_000,
            TransferTarget = 128,
            TransferPages = 30,
            TransferMissing = 10,
            PagesChecked = 6,
            PagesScrubbed = 7,
            PagesDamaged = 8,
            PagesFetched = 9,
            Recovery = new RecoveryReport { Phase = RecoveryPhase.Recovered, Bound = new(11), Point = new(12) },
        }, null, null, null];
        var status = new ClusterStatus(new ModelCluster().Config, answers, answers)
        {
            Links = [[default, new LinkReport(100, 1, 250)], null, null, null],
            Figures = [Figures.Fetching(pagesLeft: 10).With(Figure.SavesFailingMicros, 1_500_000), null, null, null],
            Monitors = new Dictionary<int, MonitorLine>
            {
                [1] = new() { Problem = "a <problem>", Refusal = "no", NextRecovery = DateTime.UnixEpoch },
            },
        };
        Assert.Contains("""
            "usage":null,"misbehavior":[],"clocks":{"skewSeconds":null,"localAheadSeconds":null,
            "agreedAheadSeconds":null},"alarms":[],"replicas":[{"id":0,"pid":42,"reachable":true,"is":"active",
            "isPrimary":false,"build":null,"speaksVersion":null,"view":3,"lastExecuted":5,"lastCommitted":4,
            "stableCheckpoint":0,"stableDigest":"0000000000000000000000000000000000000000000000000000000000000000",
            "requestsPerSecond":0,"viewChanges":2,"viewChanging":false,"lastViewChange":{"from":1,"to":3,
            "reason":"of an unknown reason","secondsAgo":1.235,"tookMillis":2},"transfer":{"checkpoint":128,
            "pagesFetched":30,"pagesKnownMissing":10,"percent":75,"pagesLeft":10,"bytesPerSecond":100000000,
            "secondsLeft":0,"secondsWithoutProgress":0},"state":{"filesWereDamaged":false,"pagesChecked":6,
            "pagesScrubbed":7,"pagesDamaged":8,"pagesFetched":9},"recovery":{"phase":"recovered","bound":11,
            "requestSeq":0,"point":12},"nextRecovery":null,"diskSpaceLeft":null,"problem":null,"recoveryRefused":null,
            "blank":false,"clockOffsetSeconds":null,"links":[{"to":1,"sent":100,"sentAgain":1,
            "roundTripMicros":250}],"scrubbing":{"periodSeconds":604800,"pagesChecked":4000000000,
            "pagesInPass":10000000000,"percent":40,"lastPassBeganSecondsAgo":864000,"lastPassEndedSecondsAgo":259200,
            "overdue":false},"saving":{"failingSeconds":1.5,"fetchedUnsavedSeconds":null,
            "overdue":false},"fragments":null},{"id":1,"pid":null,"reachable":false,"is":"unreachable",
            "isPrimary":false,
            "build":null,"speaksVersion":null,"view":null,"lastExecuted":null,"lastCommitted":null,
            "stableCheckpoint":null,"stableDigest":null,"requestsPerSecond":0,"viewChanges":null,"viewChanging":null,
            "lastViewChange":null,"transfer":null,"state":null,"recovery":null,
            "nextRecovery":"1970-01-01T00:00:00.0000000Z","diskSpaceLeft":null,"problem":"a \u003Cproblem\u003E",
            "recoveryRefused":"no","blank":false,"clockOffsetSeconds":null,"links":null,"scrubbing":null,
            "saving":null,"fragments":null},
            """.ReplaceLineEndings(""), StatusJson.Write(status), StringComparison.Ordinal);
    }
}
