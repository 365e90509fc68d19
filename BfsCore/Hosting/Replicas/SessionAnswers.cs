using BfsCore.Hosting.Net;
using BfsCore.Hosting.Sessions;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Hosting.Replicas;

/// <summary>A replica's side of <see cref="SessionProtocol"/>.</summary>
internal sealed class SessionAnswers : IStatusQuery
{
    /// <summary>Reports for members that are cached, for their later chunks.</summary>
    private const int MaxCached = 8;

    /// <summary>Reports are made at this interval on average: those for members, and the public one.</summary>
    private const long ReportMicros = 200_000;

    /// <summary>Anybody may ask for the facts, and reading many quotas takes milliseconds.</summary>
    private const long FactsMicros = 1_000_000;

    private readonly Replica _replica;
    private readonly ISessionState? _service;
    private readonly UdpTransport _transport;
    private readonly EventLoop _loop;
    private readonly AcceptedTickets _tickets;
    private readonly ClientPresence _presence;
    private readonly AnswerBudget _budget = new(1, MaxCached, perPeriod: 1, ReportMicros);
    private readonly Queue<(SessionCipher Cipher, ulong Id, byte[] Report)> _cached = new();
    private byte[]? _public;
    private long _publicMicros = -ReportMicros;
    private DriveFacts? _facts;
    private long _factsMicros = -FactsMicros;

    public SessionAnswers(ClusterConfig config, Replica replica, IService service, IStableStore store, ISigner signer,
        UdpTransport transport, EventLoop loop)
    {
        (_replica, _service, _transport, _loop) = (replica, service as ISessionState, transport, loop);
        _tickets = new AcceptedTickets(signer);
        _presence = new ClientPresence([.. config.Clients.Select(client => client.Id)],
            client => store.LoadCounter(client.Value));
        OnSecond();
    }

    public int ClientsMounted { get; private set; }

    private long NowMicros => _loop.Now.MonotonicMicros;

    public bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (SessionProtocol.IsBeacon(message, out ReadOnlySpan<byte> ticket))
        {
            if (_tickets.Find(ticket, _replica.MembersInForce, NowMicros) is { } cipher
                && SessionProtocol.OpenBeacon(message, cipher) is { } beacon
                && _replica.MembersInForce.FindClient(new ClientId(SessionTicket.PrincipalOf(ticket))) is { } client
                && ClientCounters.IsOf(beacon.KeyCounter, client.Generation))
            {
                _presence.NoteBeacon(client.Id, beacon, _transport.HostOf(source), NowMicros);
            }
            return true;
        }
        return TryAnswer(ReportKind.Sessions, message, source) || TryAnswer(ReportKind.Snapshots, message, source);
    }

    /// <returns>Null if the service is no drive, and while its state cannot be read.</returns>
    public DriveFacts? RecentFacts()
    {
        if (NowMicros - _factsMicros >= FactsMicros)
        {
            _factsMicros = NowMicros;
            _facts = Read(() => _service?.ReadFacts(_replica.MembersInForce.Clients));
        }
        return _facts;
    }

    private bool TryAnswer(ReportKind kind, ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!SessionProtocol.TryReadQuery(message, out ulong nonce, out int offset, out ulong id,
            out ReadOnlySpan<byte> ticket, kind))
        {
            return false;
        }
        bool isNew = offset == 0;
        byte[]? report = ticket.IsEmpty && kind == ReportKind.Sessions ? PublicReport(isNew)
            : MemberReport(kind, ticket, id, isNew);
        if (report is not null && offset >= 0 && offset < report.Length)
        {
            Span<byte> answer = stackalloc byte[SessionProtocol.SizeBytes];
            SessionProtocol.WriteAnswer(answer, nonce, report, offset);
            _transport.Answer(source, answer);
        }
        return true;
    }

    private void OnSecond()
    {
        _presence.NoteKeyRefreshes(NowMicros);
        ClientsMounted = _presence.CountMounted(NowMicros);
        _loop.AddTimer(TimeSpan.FromSeconds(1), OnSecond);
    }

    private byte[]? PublicReport(bool isNew)
    {
        if (isNew && NowMicros - _publicMicros >= ReportMicros)
        {
            _publicMicros = NowMicros;
            _public = Read(() => Sessions(forMember: false, asker: null)) is { } plain
                ? SessionCipher.Public.Seal(plain, SessionProtocol.ContextOf(0)) : null;
        }
        return _public;
    }

    private byte[]? MemberReport(ReportKind kind, ReadOnlySpan<byte> ticket, ulong id, bool isNew)
    {
        ClusterConfig members = _replica.MembersInForce;
        if (ticket.IsEmpty || _tickets.Find(ticket, members, NowMicros) is not { } cipher)
        {
            return null;
        }
        int principal = SessionTicket.PrincipalOf(ticket);
        ClientInfo? asker = members.FindClient(new ClientId(principal));
        byte[]? report = _cached.FirstOrDefault(cached => cached.Cipher == cipher && cached.Id == id).Report;
        if (report is null && isNew && _budget.TrySpend(new ReplicaId(0), 1, NowMicros)
            && Read(() => kind == ReportKind.Snapshots ? Snapshots(asker)
                // An administrator's key gives no right to see the names of files.
                : Sessions(forMember: principal >= 0, asker, hasTicket: true)) is { } plain)
        {
            report = cipher.Seal(plain, SessionProtocol.ContextOf(id));
            _cached.Enqueue((cipher, id, report));
            if (_cached.Count > MaxCached)
            {
                _cached.Dequeue();
            }
        }
        return report;
    }

    private byte[] Sessions(bool forMember, ClientInfo? asker, bool hasTicket = false)
    {
        SessionReport held = _service?.ReadSessions(forMember, asker) ?? new SessionReport([], []);
        IEnumerable<ClientSession> sessions = _presence.AddTo(held.Clients, forMember, NowMicros, hasTicket)
            .Where(session => asker is not { IsConfined: true }
                || _replica.MembersInForce.FindClient(session.Client)?.KeyOwner == asker.KeyOwner);
        return (held with { Clients = [.. sessions] }).Encode();
    }

    private byte[]? Snapshots(ClientInfo? asker)
    {
        if (_service?.ReadSnapshots(_replica.VersionInForce ?? 0, _loop.Now.WallNanos) is not { } list)
        {
            return null;
        }
        return asker is { IsConfined: true } ? new SnapshotReport(list.ForConfinedClient(), []).Encode()
            : new SnapshotReport(list, _presence.SnapshotMounts(NowMicros)).Encode();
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
