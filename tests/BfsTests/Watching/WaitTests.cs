using BfsClient.Mount;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Net.Calls;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsTests.Watching;

/// <summary>Why calls wait, and what the relay's log says about it.</summary>
public sealed class WaitTests
{
    private const long Second = 1_000_000;

    private static readonly ClientId s_self = new(1024), s_other = new(1025);
    private static readonly MonitorAnswer s_active = new() { Activity = ReplicaActivity.Active };
    private static readonly FileLock s_wanted = new(LockKind.Shared, OfWhole: false, Owner: 1, First: 10, Last: 19);

    private static readonly WaitExplainer s_busy = new(new ClusterConfig
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i => new ReplicaInfo(new ReplicaId(i), "127.0.0.1", 1, default))],
        Clients = [new(s_self, "desk", default, false, []), new(s_other, "laptop", default, false, [])],
    }, s_self)
    { Requests = 2 };

    private static readonly WaitExplainer s_stalled = s_busy with { IsStalled = true };

    private readonly List<string> _lines = [];

    private static PendingCall Call(CallKind kind) =>
        new(kind, 0, Pid: 7, new FileHandle(5, 1), kind == CallKind.Lock ? s_wanted : null);

    [Fact]
    public void An_outage_names_the_replicas_and_outranks_a_remote_lock()
    {
        WaitExplainer explainer = s_stalled with
        {
            Replicas = [null, s_active, s_active with { Activity = ReplicaActivity.Silent }, null],
        };
        Assert.Equal((WaitCause.NoQuorum, "no quorum: 1 of 4 replicas can take part, and 3 must; replicas 0 and 3 do "
            + "not answer, replica 2 is not voting"), explainer.Explain(Call(CallKind.Lock)));
    }

    [Fact]
    public void A_view_change_takes_the_word_of_two_replicas()
    {
        MonitorAnswer changing = s_active with { ViewChanging = true };
        Assert.Equal(WaitCause.ViewChange,
            (s_stalled with { Replicas = [null, changing, changing, s_active] }).Explain(Call(CallKind.Read)).Cause);
        Assert.Equal(WaitCause.Replicas,
            (s_stalled with { Replicas = [null, changing, s_active, s_active] }).Explain(Call(CallKind.Read)).Cause);
    }

    [Fact]
    public void Holders_are_named()
    {
        WaitExplainer explainer = s_busy with
        {
            Sessions = new DriveSessions(4, [new ClientSession(s_other) { Host = "attic", HasDelegation = true }],
            [
                new SessionLock(new ClientId(1026), 5, "/db", IsExclusive: true, IsFlock: false, 0, 9),
                new SessionLock(s_other, 5, "/db", IsExclusive: true, IsFlock: false, 19, 30),
            ]),
        };
        Assert.Equal((WaitCause.Lock, "client 1025 (laptop on attic) holds a lock on /db"),
            explainer.Explain(Call(CallKind.Lock)));
        Assert.Equal("another mount holds a lock on inode 5", s_busy.Explain(Call(CallKind.Lock)).Reason);
        Assert.Equal("process 9 on this mount holds a lock on /db",
            (explainer with { LocalConflict = (_, _) => s_wanted with { Pid = 9 } })
                .Explain(Call(CallKind.Lock)).Reason);
        Assert.Equal((WaitCause.Delegation, "the delegation is being recalled from client 1025 (laptop on attic)"),
            (explainer with { IsRecalling = true }).Explain(Call(CallKind.Lookup)));
    }

    [Fact]
    public void Backpressure_and_disks_explain_only_the_calls_that_they_delay()
    {
        WaitExplainer explainer = s_busy with { IsThrottled = true, DurableRequests = 1 };
        Assert.Equal([WaitCause.Backpressure, WaitCause.Disks, WaitCause.Replicas],
            new[] { CallKind.Write, CallKind.Sync, CallKind.Read }.Select(kind => explainer.Explain(Call(kind)).Cause));
        Assert.Equal(WaitCause.Local, (s_busy with { Requests = 0 }).Explain(Call(CallKind.Open)).Cause);
    }

    [Fact]
    public void A_long_wait_is_logged_after_ten_seconds_then_ever_more_seldom_and_at_its_end()
    {
        Run(seconds: 300, now => now >= 250 ? []
            : [Waiting(WaitCause.NoQuorum, now), Waiting(WaitCause.NoQuorum, now - 20)]);

        Assert.Equal(
        [
            "/d: read of process 7 has waited 10 s: why",
            "/d: read of process 7 has waited 70 s, with 1 other call: why",
            "/d: read of process 7 has waited 190 s, with 1 other call: why",
            "/d: the wait for a quorum is over after 250 s",
        ], _lines);
    }

    [Fact]
    public void A_change_of_cause_is_logged_and_each_has_its_own_duration()
    {
        Run(seconds: 40, now => now >= 33 ? [] : [Waiting(now < 30 ? WaitCause.NoQuorum : WaitCause.ViewChange, now)]);

        Assert.Equal(
        [
            "/d: the wait for a quorum is over after 30 s",
            "/d: read of process 7 has waited 30 s: why",
            "/d: the wait for the view change is over after 3 s",
        ], _lines.Skip(1));
    }

    [Fact]
    public void A_flapping_cause_is_rate_limited_and_a_long_wait_for_a_lock_hides_no_other()
    {
        Run(seconds: 60, now => [Waiting(WaitCause.Lock, now), Waiting(WaitCause.Disks, now % 2 == 0 ? now : 0)]);

        Assert.Equal(5, _lines.Count(line => line.Contains("disks is over", StringComparison.Ordinal)));
        Assert.Equal(11, _lines.Count);
    }

    [Fact]
    public void Old_waits_for_locks_are_listed_after_the_calls_that_hang()
    {
        WaitingCall[] expected =
        [
            Waiting(WaitCause.NoQuorum, 40), Waiting(WaitCause.Disks, 2), Waiting(WaitCause.Lock, 90_000),
            Waiting(WaitCause.Lock, 5),
        ];
        Assert.Equal(expected, WaitingCall.MostUrgentFirst(Enumerable.Reverse(expected)));
    }

    private static WaitingCall Waiting(WaitCause cause, long seconds) =>
        new("read", 7, 5, seconds * Second, cause, "why");

    private void Run(int seconds, Func<long, WaitingCall[]> waitingAt)
    {
        var log = new WaitLog("/d", _lines.Add, _lines.Add);
        for (long now = 0; now < seconds; now++)
        {
            log.Update(waitingAt(now), now * Second);
        }
    }
}
