using BfsCore;
using BfsCore.Crypto;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsDrive.Protocol;
using BfsDrive.Sessions;
using BfsTests.Health;
using BfsTests.Joining;
using BfsTests.Replication;

namespace BfsTests.Watching;

/// <summary>What replicas say of sessions, who may ask them, and what is believed.</summary>
public sealed class SessionTests
{
    private const long Second = 1_000_000;

    private static readonly ClientId s_first = new(1024), s_second = new(1025);
    private static readonly SessionLock s_lock = new(s_first, 5, "/größe", IsExclusive: true, IsFlock: false, 3, 9);

    private static readonly ClientSession s_session = new(s_first)
    {
        IsMounted = true,
        HeardAgoMillis = 900,
        Locks = 1,
        Orphans = 2,
        Address = "::1",
        Host = "attic",
        MountPoint = "B:\\",
    };

    private static readonly SessionReport s_truth = new([s_session], [s_lock]);

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [new ReplicaInfo(new ReplicaId(0), "127.0.0.1", 0, default)],
        Clients = [new(s_first, "", default, false, []), new(s_second, "", default, false, [])],
    };

    [Fact]
    public void One_liar_can_neither_add_nor_hide_nor_change_anything_even_while_a_replica_is_down()
    {
        ClientSession invented = s_session with { Client = s_second, HasDelegation = true };
        SessionLock inventedLock = s_lock with { Client = s_second };
        SessionReport[] lies =
        [
            new([], []),
            new([invented, invented], [inventedLock, inventedLock with { Path = "/other" }]),
            new([new ClientSession(s_first)], [s_lock with { Path = "/a" }]),
            new([s_session with { HeardAgoMillis = 0, Locks = 9, HasDelegation = true, Host = "a" }], []),
        ];
        foreach (SessionReport lie in lies)
        {
            DriveSessions merged = DriveSessions.Merge([lie, s_truth, s_truth], Quorums.Byzantine(1))!;
            Assert.Equal(s_truth.Clients, merged.Clients);
            Assert.Equal(s_truth.Locks, merged.Locks);
        }
        Assert.Null(DriveSessions.Merge([s_truth], Quorums.Byzantine(1)));
    }

    [Fact]
    public void One_report_is_enough_without_liars_and_a_stale_one_is_outnumbered()
    {
        var released = new SessionReport([s_session], []);
        Assert.Equal([s_lock], DriveSessions.Merge([s_truth], Quorums.CrashOnly(1))!.Locks);
        Assert.Empty(DriveSessions.Merge([s_truth, released, released], Quorums.CrashOnly(1))!.Locks);
    }

    [Fact]
    public void A_report_survives_encoding_and_no_truncation_of_it_is_accepted()
    {
        byte[] bytes = SessionQuery.Sessions.Write(s_truth);
        Assert.Equal(s_truth.Clients, Carry(s_truth).Clients);
        Assert.Equal(s_truth.Locks, Carry(s_truth).Locks);
        Assert.All(Enumerable.Range(0, bytes.Length),
            length => Assert.Null(SessionQuery.Sessions.ReadAnswer(bytes.AsSpan(0, length), s_config)));

        Assert.Matches("^[.]{3}漢{250}end$", CarryPath(new string('漢', 5000) + "end"));
        Assert.Equal("half \ufffd a pair", CarryPath("half \ud800 a pair"));

        static string? CarryPath(string path) => Carry(new([], [s_lock with { Path = path }])).Locks[0].Path;
    }

    [Fact]
    public void No_report_of_a_liar_changes_the_sessions()
    {
        foreach (byte[] lie in JsonLiar.Variants(SessionQuery.Sessions.Write(s_truth)))
        {
            if (SessionQuery.Sessions.ReadAnswer(lie, s_config) is { } report)
            {
                DriveSessions merged = DriveSessions.Merge([report, s_truth, s_truth], Quorums.Byzantine(1))!;
                Assert.Equal(s_truth.Clients, merged.Clients);
                Assert.Equal(s_truth.Locks, merged.Locks);
            }
        }
    }

    [Fact]
    public void The_longest_reports_have_a_size_that_an_asker_accepts()
    {
        const int most = int.MaxValue;
        string text = new('漢', SessionReport.MaxTextLength);
        var bare = new ClientSession(s_first)
        {
            IsMounted = true,
            HeardAgoMillis = long.MaxValue,
            Locks = most,
            HasDelegation = true,
            HoldsDrive = true,
            DelegatedChanges = most,
            Recalls = most,
            Orphans = most,
        };
        ClientSession client = bare with { Address = text, Host = text, MountPoint = text };
        var held = new SessionLock(s_first, uint.MaxValue, text, true, true, ulong.MaxValue, ulong.MaxValue);
        ClusterConfig config = s_config with { Clients = new ClientInfo[1024] };
        var snapshot = new SnapshotInfo(1, new string('s', SnapshotWire.MaxNameBytes), 0, 0, 0, 0, 0);

        Fits(SessionQuery.Sessions, new SessionReport([.. Enumerable.Repeat(bare, 1024)], []));
        Fits(SessionQuery.MemberSessions, Sealed(new SessionReport([.. Enumerable.Repeat(client, 1024)],
            [.. Enumerable.Repeat(held, SessionReport.MaxLocks)])));
        Fits(SessionQuery.Snapshots, Sealed(new SnapshotReport(new SnapshotList(1, 0, false, default, default,
                [.. Enumerable.Repeat(snapshot, 2 * SnapshotWire.MaxPerOrigin)]),
            [.. Enumerable.Repeat(new SnapshotMount(text, text, text), SnapshotReport.MaxMounts)])));

        void Fits<TQuery, TAnswer>(Question<TQuery, TAnswer> question, TAnswer answer) =>
            Assert.InRange(question.Write(answer).Length, question.MaxBytes(config) / 2, question.MaxBytes(config));

        static byte[] Sealed<T>(T report) => SessionQuery.Seal(report, new CallCipher([1], []), default, default);
    }

    [Fact]
    public async Task A_liar_cannot_make_the_monitoring_fetch_an_impossibly_long_report()
    {
        var calls = new CallServer(s_config, new ReplicaId(0));
        calls.On(Topic.Sessions, (_, _) => new byte[100_000]);
        HashSet<string> queries = [];
        using var liar = new AnsweringPort(s_config.Replicas[0], query =>
        {
            queries.Add(Convert.ToHexString(query));
            return calls.Answer(query, default);
        });

        Assert.Null(await SessionQuery.AskAsync(s_config with { Replicas = [liar.Replica] }, TimeSpan.FromSeconds(60)));
        Assert.Single(queries);
    }

    [Fact]
    public void Only_a_present_member_gets_a_key_and_only_with_the_true_replica()
    {
        using KeySigner replica = NewSigner(), impostor = NewSigner(), client = NewSigner();
        var member = new ClientInfo(s_first, "desk", client.PublicKey, RootSquash: false, []);
        var config = new ClusterConfig
        {
            Replicas = [new ReplicaInfo(new ReplicaId(0), "127.0.0.1", 1, replica.PublicKey)],
            Clients = [member],
        };
        var ticket = new SessionTicket(s_first.Value, client);
        var accepted = new AcceptedTickets(replica);
        CallCipher asker = ticket.CipherFor(config.Replicas[0])!;

        byte[] report = accepted.Find(ticket.Bytes, config, 0)!.Seal("report"u8, "query 1"u8);
        Assert.Equal("report"u8, asker.Open(report, "query 1"u8)!);
        Assert.Null(asker.Open(report, "query 2"u8));
        Assert.Null(asker.Open(new AcceptedTickets(impostor).Find(ticket.Bytes, config, 0)!.Seal([], []), []));
        Assert.Null(accepted.Find(ticket.Bytes, config with { Clients = [member with { IsRevoked = true }] }, 0));

        Assert.Null(accepted.Find(ticket.Bytes[1..], config, 0));
        Assert.Null(accepted.Find([], config, 0));

        var forged = new SessionTicket(s_first.Value, impostor);
        Assert.All(Enumerable.Range(0, 60), _ => Assert.Null(accepted.Find(forged.Bytes, config, 0)));
        var later = new SessionTicket(0, replica);
        Assert.NotNull(accepted.Find(ticket.Bytes, config, 0));
        Assert.Null(accepted.Find(later.Bytes, config, 0));
        Assert.NotNull(accepted.Find(later.Bytes, config, Second));
    }

    [Fact]
    public void A_mount_is_present_until_it_falls_silent_or_unmounts_and_replays_change_nothing()
    {
        ulong counter = 7;
        var presence = new ClientPresence([s_first], _ => counter);
        var beacon = new Beacon(KeyCounter: 7, Serial: 1, IsMounted: true, "attic", "/drive");
        Assert.Null(At(0));

        presence.NoteBeacon(s_first, beacon, "::1", 0);
        Assert.Equal((true, 20_000, "attic"), (At(20)!.IsMounted, At(20)!.HeardAgoMillis!.Value, At(20)!.Host));
        Assert.Null(presence.AddTo([], withPlaces: false, 20 * Second)[0].Host);
        presence.NoteBeacon(s_first, beacon, "::1", 25 * Second);
        Assert.False(At(30)!.IsMounted);

        presence.NoteBeacon(s_first, beacon with { Serial = 2, IsMounted = false }, "::1", 31 * Second);
        presence.NoteBeacon(s_first, beacon, "::1", 32 * Second);
        Assert.Null(At(32));
        Assert.False(presence.AddTo([new ClientSession(s_first) { Locks = 1 }], true, 32 * Second)[0].IsMounted);

        // A program that uses the library only announces keys.
        counter++;
        Assert.Equal((true, null), (At(40)!.IsMounted, At(40)!.Host));
        presence.NoteBeacon(s_first, beacon, "::1", 41 * Second);
        Assert.Null(At(41)!.Host);
        Assert.Null(At(4000));

        ClientSession? At(long seconds) => presence.AddTo([], withPlaces: true, seconds * Second).SingleOrDefault();
    }

    private static SessionReport Carry(SessionReport report) =>
        SessionQuery.Sessions.ReadAnswer(SessionQuery.Sessions.Write(report), s_config)!;

    private static KeySigner NewSigner() => new(InMemoryCluster.NewKeyPair(), () => 0);
}
