using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsDrive.Sessions;

/// <summary>A replica's side of <see cref="SessionQuery"/>.</summary>
internal sealed class SessionAnswers : IServicePart
{
    /// <summary>Reports for members that are cached, for retransmitted queries.</summary>
    private const int MaxCached = 8;

    /// <summary>Reports are made at this interval on average: those for members, and the public one.</summary>
    private const long ReportMicros = 200_000;

    /// <summary>Every status asks for the facts, and reading many quotas takes milliseconds.</summary>
    private const long FactsMicros = 1_000_000;

    private readonly ClusterConfig _config;
    private readonly Replica _replica;
    private readonly ISessionState _service;
    private readonly UdpTransport _transport;
    private readonly EventLoop _loop;
    private readonly AcceptedTickets _tickets;
    private readonly ClientPresence _presence;
    private readonly AnswerBudget _budget = new(1, MaxCached, perPeriod: 1, ReportMicros);
    private readonly Queue<(CallCipher Cipher, ulong Id, byte[] Report)> _cached = new();
    private SessionReport? _public;
    private long _publicMicros = -ReportMicros;
    private DriveFacts? _facts;
    private long _factsMicros = -FactsMicros;
    private int _clientsMounted;

    public SessionAnswers(PartContext context, ISessionState service)
    {
        _config = context.Host.Config;
        _replica = context.Replica;
        _service = service;
        _transport = context.Host.Transport;
        _loop = context.Host.Loop;
        _tickets = new AcceptedTickets(context.Signer);
        _presence = new ClientPresence([.. _config.Clients.Select(client => client.Id)],
            client => context.Store.LoadCounter(client.Value));
        AddTo(context.Host.Calls);
    }

    private long NowMicros => _loop.Now.MonotonicMicros;

    public void OnSecond()
    {
        _presence.NoteKeyRefreshes(NowMicros);
        _clientsMounted = _presence.CountMounted(NowMicros);
    }

    public void AddFigures(ReplicaFigures figures, Instant now)
    {
        figures[Figure.ClientsMounted] = _clientsMounted;
        if (RecentFacts() is { } facts)
        {
            AddDrive(figures, facts, now.WallNanos);
        }
    }

    private static void AddDrive(ReplicaFigures figures, DriveFacts facts, long nowNanos)
    {
        figures[Figure.Sealed] = facts.IsSealed ? 1 : 0;
        figures[Figure.Snapshots] = facts.Snapshots;
        figures[Figure.NewestSnapshotAgeMicros] =
            facts.NewestSnapshotNanos == 0 ? null : (nowNanos - facts.NewestSnapshotNanos) / 1000;
        figures[Figure.SnapshotPeriodMicros] =
            facts.SnapshotPeriodSeconds == 0 ? null : facts.SnapshotPeriodSeconds * TimeSpan.MicrosecondsPerSecond;
        figures[Figure.SnapshotBytes] = facts.SnapshotBytes;
        figures[Figure.Quotas] = facts.Quotas;
        figures[Figure.FullestQuotaPercent] = facts.FullestQuotaPercent;
        figures[Figure.EncryptedDirectories] = facts.Encryption?.Directories;
        figures[Figure.EncryptedWithFormerClients] = facts.Encryption?.WithFormerClients;
        figures[Figure.EncryptedWithoutClients] = facts.Encryption?.WithoutClients;
    }

    private void AddTo(CallServer calls)
    {
        calls.On(SessionQuery.Sessions, (_, _) => PublicReport());
        // An administrator's key gives no right to see the names of files.
        calls.On(SessionQuery.MemberSessions, (call, _) => MemberReport(call, Topic.MemberSessions,
            principal => Sessions(forMember: principal >= 0, ClientOf(principal))));
        calls.On(SessionQuery.Snapshots, (call, _) => MemberReport(call, Topic.Snapshots,
            principal => Snapshots(ClientOf(principal))));
        calls.On(SessionQuery.Beacon, (call, source) =>
        {
            OnBeacon(call, source);
            return null;
        });
    }

    /// <returns>Null while the state cannot be read.</returns>
    private DriveFacts? RecentFacts()
    {
        if (NowMicros - _factsMicros >= FactsMicros)
        {
            _factsMicros = NowMicros;
            _facts = Read(() => _service.ReadFacts(_replica.MembersInForce.Clients));
        }
        return _facts;
    }

    private ClientInfo? ClientOf(int principal) => _replica.MembersInForce.FindClient(new ClientId(principal));

    private void OnBeacon(MemberCall call, SourceAddress source)
    {
        if (_tickets.Find(call.Ticket, _replica.MembersInForce, NowMicros) is { } cipher
            && SessionQuery.Open<Beacon>(call.Contents, cipher, call, Topic.Beacon) is { } beacon
            && ClientOf(SessionTicket.PrincipalOf(call.Ticket)) is { } client
            && ClientCounters.IsOf(beacon.KeyCounter, client.Generation))
        {
            _presence.NoteBeacon(client.Id, beacon.Bounded(), _transport.HostOf(source), NowMicros);
        }
    }

    private SessionReport? PublicReport()
    {
        if (NowMicros - _publicMicros >= ReportMicros)
        {
            _publicMicros = NowMicros;
            _public = Read(() => Sessions(forMember: false, asker: null));
        }
        return _public;
    }

    /// <param name="report">Gets the principal that asks.</param>
    private byte[]? MemberReport<T>(MemberCall call, Topic topic, Func<int, T?> report) where T : class
    {
        if (_tickets.Find(call.Ticket, _replica.MembersInForce, NowMicros) is not { } cipher)
        {
            return null;
        }
        byte[]? answer = _cached.FirstOrDefault(cached => cached.Cipher == cipher && cached.Id == call.Id).Report;
        if (answer is null && _budget.TrySpend(new ReplicaId(0), 1, NowMicros)
            && Read(() => report(SessionTicket.PrincipalOf(call.Ticket))) is { } plain)
        {
            answer = SessionQuery.Seal(plain, cipher, call, topic);
            _cached.Enqueue((cipher, call.Id, answer));
            if (_cached.Count > MaxCached)
            {
                _cached.Dequeue();
            }
        }
        return answer;
    }

    private SessionReport? Sessions(bool forMember, ClientInfo? asker)
    {
        SessionReport held = _service.ReadSessions(forMember, asker);
        IEnumerable<ClientSession> sessions = _presence.AddTo(held.Clients, forMember, NowMicros)
            .Where(session => asker is not { IsConfined: true }
                || _replica.MembersInForce.FindClient(session.Client)?.KeyOwner == asker.KeyOwner);
        return (held with { Clients = [.. sessions] }).Bounded(_config);
    }

    private SnapshotReport? Snapshots(ClientInfo? asker)
    {
        if (_service.ReadSnapshots(_replica.VersionInForce ?? 0, _loop.Now.WallNanos) is not { } list)
        {
            return null;
        }
        return asker is { IsConfined: true } ? new SnapshotReport(list.ForConfinedClient(), [])
            : new SnapshotReport(list, [.. _presence.SnapshotMounts(NowMicros).Take(SnapshotReport.MaxMounts)]);
    }

    /// <returns>Null while the state cannot be read.</returns>
    private T? Read<T>(Func<T?> report) where T : class
    {
        if (!_replica.StateIsWhole)
        {
            return null;
        }
        try
        {
            return report();
        }
        catch (DamagedStateException)
        {
            return null;
        }
    }
}
