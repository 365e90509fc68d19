using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Changes of the registry (docs/internals/membership.md, "The registry"). Every replica that receives an authorized
/// request has it ordered, one at a time; its sender repeats it until it is confirmed.
/// </summary>
internal sealed class RegistrationOperation(ReplicaCore core, StateMachine machine, Members members, LeaseTable leases,
    PendingRequests pending, SystemRequests requests, MemberOperation changes) : ISystemOperation
{
    private const long RetryMicros = 200_000, NanosPerSecond = 1_000_000_000;

    /// <summary>Anybody can send requests, so signature checks are rate-limited.</summary>
    private const int ChecksPerPeriod = 16;
    private const long CheckPeriodMicros = 100_000;

    private readonly AnswerBudget _checks = new(1, ChecksPerPeriod, ChecksPerPeriod, CheckPeriodMicros);
    private readonly Lapses _lapses = new(core, machine, members);
    private RegistrationRequest? _proposed;
    private (ulong Counter, byte[] Message) _request;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>For a rescue without the cluster file, which has no keys: decides which requests execute.</summary>
    public Predicate<RegistrationRequest>? AcceptsInstead { get; set; }

    /// <summary>Handles the request of a machine that joins, or that needs a further place for another mount.</summary>
    public void OnRequest(RegistrationRequest request)
    {
        if (!requests.MayWrite || request.Record.HasLapsed || !IsPossible(request)
            || (_proposed is not null && IsPossible(_proposed)) || !IsTimely(request))
        {
            return;
        }
        if (!_checks.TrySpend(new ReplicaId(0), 1, core.NowMicros))
        {
            core.Inbox.Drop(DropReason.OverBudget);
        }
        else if (!request.IsAuthorizedIn(members.InForce))
        {
            core.Inbox.Drop(DropReason.BadSignature);
        }
        else
        {
            Propose(request);
        }
    }

    /// <returns>A request to submit, or null.</returns>
    public byte[]? Tick()
    {
        if (_proposed is { } due && core.NowMicros >= DeadlineMicros
            && !(requests.MayWrite && IsPossible(due) && IsTimely(due)))
        {
            (_proposed, DeadlineMicros) = (null, long.MaxValue);
        }
        if (_proposed is null && core.View.IsActive && requests.MayWrite && _lapses.FindDue() is { } silent)
        {
            Propose(RegistrationRequest.Sign(Registration.Lapse(silent), members.InForce));
        }
        if (_proposed is not { } request || core.NowMicros < DeadlineMicros)
        {
            return null;
        }
        DeadlineMicros = core.NowMicros + RetryMicros;
        if (changes.HasWork)
        {
            // A replica has one request at a time, and a registration must not displace a change of the administrators.
            return null;
        }
        if (machine.Replies.Compare(core.RequesterOf(core.Id), 0, 0, _request.Counter) <= 0)
        {
            _request = requests.Write(request.Bytes);
        }
        return _request.Message;
    }

    public bool Matches(ReadOnlySpan<byte> operation) => RegistrationRequest.Matches(operation);

    /// <summary>
    /// Ignores the time, because the replicas' clocks differ. An untimely request is ordered, and does nothing.
    /// </summary>
    public void Admit(in Request request, ReplicaId from)
    {
        if (ReadAuthorized(request) is null)
        {
            core.Inbox.Drop(DropReason.Stale, from);
            return;
        }
        requests.Queue(request, from);
    }

    public bool IsStale(ReadOnlySpan<byte> operation) => !IsPossible(RegistrationRequest.TryRead(operation)!);

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        if (ReadAuthorized(request) is not { } wanted || !IsTimely(wanted, timeNanos)
            || (wanted.Record.HasLapsed && _lapses.TryPostpone(wanted.Record.Principal, timeNanos)))
        {
            return;
        }
        Registration record = wanted.Record;
        ClientRegistry before = members.InForce.Registry;
        if (wanted.InvitationIn(members.InForce) is { } invitation)
        {
            int uses = before.UsesOf(invitation) + 1;
            Store(new Registration(invitation.Principal, 0) { Invitation = record.Invitation, Uses = uses }, seq);
        }
        if (record.HasLapsed && before.Find(record.Principal) is { } own && own.Generation == record.Generation)
        {
            record = own with { HasLapsed = true };
        }
        Store(record with { Seconds = (uint)(timeNanos / NanosPerSecond) }, seq);
        if (!record.HasLapsed && machine.Admit(core.Config.ClientIndex(new ClientId(record.Principal))))
        {
            // The predecessor's requests will never execute; waiting for them would blame a correct primary.
            pending.RemoveExecuted(machine.Replies);
        }
        // A client that has left may have cached results.
        leases.EverythingChanges();
        if (_proposed is not null && !IsPossible(_proposed))
        {
            // More clients may be due to lapse.
            DeadlineMicros = core.NowMicros;
            _lapses.SearchAgain();
        }
    }

    private void Propose(RegistrationRequest request) =>
        (_proposed, _request, DeadlineMicros) = (request, (0, []), core.NowMicros);

    private void Store(Registration record, SeqNum seq)
    {
        machine.Replies.Registry.Write(record, seq);
        members.UseRegistry(members.InForce.Registry.With(record));
    }

    private bool IsPossible(RegistrationRequest request) => machine.IsReady
        && machine.Replies.Version >= ProtocolFeatures.ReusedPlaces && request.IsPossibleIn(members.InForce);

    /// <summary>Judges by this replica's estimate of the time at which the request would execute.</summary>
    private bool IsTimely(RegistrationRequest request) =>
        machine.TryRead(_ => IsTimely(request, machine.ClockAt(core.Clock.Now.WallNanos)));

    private bool IsTimely(RegistrationRequest request, long clockNanos) => request.Record.HasLapsed
        ? _lapses.IsDue(request.Record.Principal, clockNanos)
        : request.InvitationIn(members.InForce)?.HasExpired(clockNanos) != true;

    private RegistrationRequest? ReadAuthorized(in Request request) =>
        RegistrationRequest.TryRead(request.Operation) is { } wanted
        && (AcceptsInstead?.Invoke(wanted) ?? (IsPossible(wanted) && wanted.IsAuthorizedIn(members.InForce)))
            ? wanted : null;
}
