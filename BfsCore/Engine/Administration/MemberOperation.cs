using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Changes of the members (docs/internals/membership.md, "Members"). Every replica that receives an authorized change
/// has it ordered, and the first request that executes puts it into the state.
/// </summary>
internal sealed class MemberOperation(ReplicaCore core, StateMachine machine, Members members, LeaseTable leases,
    PendingRequests pending, SystemRequests requests, RecoveryOperation recoveries, Reservations reservations,
    ReservationStatements statements) : ISystemOperation
{
    private const long RetryMicros = 200_000;

    /// <summary>Anybody can send changes, so only so many are checked per period.</summary>
    private const int ChecksPerPeriod = 16;
    private const long CheckPeriodMicros = 100_000;

    /// <summary>
    /// A new size is proposed only for this long after a command has sent it, so that it cannot take effect days later.
    /// </summary>
    private const long SizeProposalMicros = 5_000_000;

    private readonly AnswerBudget _checks = new(1, ChecksPerPeriod, ChecksPerPeriod, CheckPeriodMicros);

    /// <summary>The change that this replica is trying to have ordered, until it is executed.</summary>
    private MemberChange? _proposed;
    private (ulong Counter, byte[] Message) _request;
    private long _proposedMicros;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>Whether a command's change, or one that was undone, is to be ordered.</summary>
    public bool HasWork => _proposed is not null || FindUndone() is not null;

    /// <summary>For a rescue without the cluster file, which has no keys: decides which changes execute.</summary>
    public Predicate<MemberChange>? AcceptsInstead { get; set; }

    /// <summary>Execution waits while the state names a change that is unknown here; others are asked for it.</summary>
    public void ScheduleFetch()
    {
        if (!members.Missing.IsZero)
        {
            DeadlineMicros = Math.Min(DeadlineMicros, core.NowMicros + RetryMicros);
        }
    }

    /// <summary>A change from a command, or in answer to a query.</summary>
    /// <returns>Whether execution was waiting for it.</returns>
    public bool OnChange(ReadOnlySpan<byte> bytes, bool isAnswer)
    {
        bool isMissing = MemberChange.DigestOf(bytes) == members.Missing;
        if (core.Mode.IsEstimating || (isAnswer && !isMissing))
        {
            return false;
        }
        // The first copy of a missing change is exempt from the budget, so a long chain is fetched at full speed.
        if ((!isMissing || members.WasMissingForged) && !_checks.TrySpend(new ReplicaId(0), 1, core.NowMicros))
        {
            core.Inbox.Drop(DropReason.OverBudget);
        }
        else if (!MemberChange.TryParse(bytes, out MemberChange change))
        {
            core.Inbox.Drop(DropReason.Malformed);
        }
        else if (isMissing)
        {
            LearnMissing(change);
            return true;
        }
        else if (core.Config.CanRecover && core.Mode.IsVoting && _proposed?.Digest != change.Digest)
        {
            ProposeIfNext(change);
        }
        return false;
    }

    /// <returns>False if the record is damaged.</returns>
    public bool Replay(in VoteRecord record)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        if (members.Find(record.Digest) is not null)
        {
            return true;
        }
        if (!BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> bytes)
            || !MemberChange.TryParse(bytes, out MemberChange change))
        {
            return false;
        }
        members.Add(change, isVerified: false);
        return true;
    }

    /// <returns>A request to submit, or null.</returns>
    public byte[]? Tick()
    {
        if (_proposed is null && core.View.IsActive && requests.MayWrite && FindUndone() is { } undone)
        {
            ProposeAgain(undone);
        }
        bool isReserved = _proposed is { Kind: ChangeKind.Size } size && _request.Counter == 0
            && statements.HasQuorum(size.SizeBytes);
        if (core.NowMicros < DeadlineMicros && !isReserved)
        {
            return null;
        }
        DeadlineMicros = core.NowMicros + RetryMicros;
        if (!members.Missing.IsZero)
        {
            AskForMissing();
            return null;
        }
        if (_proposed is not { } change || !IsNext(change) || HasExpired(change) || IsAbandoned(change))
        {
            (_proposed, DeadlineMicros) = (null, long.MaxValue);
            return null;
        }
        // Repeat the same request, because backups are timing it. Write a new one only if there is none yet, or if this
        // replica has had that one or a later one executed.
        if (machine.Replies.Compare(core.RequesterOf(core.Id), 0, 0, _request.Counter) <= 0)
        {
            byte[]? operation =
                NeedsReservations(change) ? statements.Announce(change) : MemberRequest.Write(change.Bytes.Span);
            if (operation is null)
            {
                return null;
            }
            _request = requests.Write(operation);
        }
        return _request.Message;
    }

    public bool Matches(ReadOnlySpan<byte> operation) =>
        MemberRequest.TryParse(operation, out _) || ResizeRequest.TryParse(operation, core.Format, out _);

    /// <summary>
    /// Ignores expiry. The replicas' times differ, and a primary that dropped a request which a backup waits for would
    /// be suspected; so an expired acceptance or size is ordered, and does nothing.
    /// </summary>
    public void Admit(in Request request, ReplicaId from)
    {
        if (ReadNext(request) is null || !reservations.MayVoteFor(request, core.Clock.Now.WallNanos))
        {
            core.Inbox.Drop(DropReason.Stale, from);
            return;
        }
        requests.Queue(request, from);
    }

    public bool IsStale(ReadOnlySpan<byte> operation) =>
        MemberChange.TryParse(ChangeIn(operation), out MemberChange change) && !IsNext(change);

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        if (ReadNext(request) is not { } change || change.IsTooLateAt(timeNanos)
            || (NeedsReservations(change) && !HasReservations(request, change, timeNanos)))
        {
            return;
        }
        Learn(change);
        machine.Replies.Members = new ReplyTable.MemberState(change.Number, seq.Value, change.Digest);
        if (change.IsOfReplica)
        {
            var replica = new ReplicaId(change.Principal);
            machine.Replies.ForgetRequestsOf(replica);
            recoveries.NoteReplaced(replica);
        }
        members.Follow(change.Digest);
        if (change.Kind == ChangeKind.Command)
        {
            machine.ExecuteCommand(change.Command.Span);
            leases.Executed(LeaseTable.NoClient);
        }
        if (change.Kind == ChangeKind.Size)
        {
            machine.Grow(change.SizeBytes);
            leases.Executed(LeaseTable.NoClient);
        }
        if (change.AdmitsClient)
        {
            Admit(core.Config.ClientIndex(new ClientId(change.Principal)));
        }
        if (change.Kind is ChangeKind.Member or ChangeKind.Acceptance)
        {
            // A revoked client may have cached results.
            leases.EverythingChanges();
        }
        RemoveWaitingRequests();
    }

    private void Admit(int client)
    {
        if (machine.Admit(client))
        {
            // The predecessor's requests will never execute; waiting for them would blame a correct primary.
            pending.RemoveExecuted(machine.Replies);
        }
    }

    private void ProposeIfNext(MemberChange change)
    {
        if (!IsNext(change) || HasExpired(change))
        {
            return;
        }
        if (!IsAuthorized(change))
        {
            core.Inbox.Drop(DropReason.BadSignature);
        }
        else if (change.Kind != ChangeKind.Size || reservations.TryReserve(change.SizeBytes))
        {
            Propose(change, core.NowMicros);
        }
    }

    private void Propose(MemberChange change, long dueMicros) =>
        (_proposed, _request, _proposedMicros, DeadlineMicros) = (change, (0, []), core.NowMicros, dueMicros);

    /// <summary>
    /// No command is sending an undone change. So for a size, this replica itself asks the others to reserve the space.
    /// </summary>
    private void ProposeAgain(MemberChange undone)
    {
        Propose(undone, core.NowMicros + RetryMicros);
        if (NeedsReservations(undone))
        {
            byte[] buffer = core.Outbox.Buffer;
            core.Outbox.Forward(buffer.AsSpan(0, MemberMessage.Write(buffer, null, 0, default, undone.Bytes.Span)));
        }
    }

    private bool NeedsReservations(MemberChange change) =>
        change.Kind == ChangeKind.Size && machine.Replies.Version >= ProtocolFeatures.Reservations;

    private bool IsAbandoned(MemberChange change) =>
        NeedsReservations(change) && core.NowMicros - _proposedMicros > SizeProposalMicros;

    private bool HasReservations(in Request request, MemberChange change, long timeNanos) =>
        ResizeRequest.TryParse(request.Operation, core.Format, out ResizeRequest resize)
        && (AcceptsInstead is not null || reservations.HasQuorum(resize, change.SizeBytes, timeNanos));

    /// <summary>
    /// Logs a change too, so that a replay has every change that it needs, even if the host's files are lost.
    /// </summary>
    private void Learn(MemberChange change)
    {
        if (members.Find(change.Digest) is null)
        {
            members.Add(change, isVerified: true);
            core.Wal.Member(change);
        }
    }

    private void LearnMissing(MemberChange change)
    {
        Digest digest = members.Missing;
        members.Add(change, isVerified: false);
        if (members.Missing == digest)
        {
            core.Inbox.Drop(DropReason.BadSignature);
            return;
        }
        core.Wal.Member(change);
        if (!members.Missing.IsZero)
        {
            AskForMissing();
        }
    }

    /// <summary>
    /// From version 8 on, the state may name extended changes, and all replicas understand extended queries.
    /// </summary>
    private void AskForMissing() => core.Outbox.Forward(MemberQuery.WriteFor(core.Outbox.Buffer, new WantedChange(
        members.Missing, IsExtended: machine.TryRead(m => m.Replies.Version) >= ProtocolFeatures.ExtendedChanges)));

    /// <summary>
    /// The next change that was applied here but is not in the state, and so must be ordered again. A power failure may
    /// have undone it, and earlier builds confirmed changes before they were durable.
    /// </summary>
    private MemberChange? FindUndone()
    {
        IReadOnlyList<MemberChange> applied = core.Peers.Applied.Changes;
        int inForce = members.InForce.Changes.Count;
        return applied.Count > inForce && IsNext(applied[inForce]) && !HasExpired(applied[inForce])
            ? applied[inForce] : null;
    }

    private bool IsNext(MemberChange change) =>
        machine.IsReady && machine.Replies.Members is var state && change.Number == state.Number + 1
        && change.Previous == state.Digest && ChangeRules.ProblemOfSigned(change, members.InForce) is null
        && machine.Replies.Version >= change.NeededVersion;

    /// <summary>Judges by this replica's estimate of the time at which the change would execute.</summary>
    private bool HasExpired(MemberChange change) => change.IsTooLateAt(machine.ClockAt(core.Clock.Now.WallNanos));

    private bool IsAuthorized(MemberChange change) => Refusal.OfSigned(change, members.InForce) is null;

    private MemberChange? ReadNext(in Request request) =>
        MemberChange.TryParse(ChangeIn(request.Operation), out MemberChange change)
        && (AcceptsInstead?.Invoke(change) ?? (IsNext(change) && IsAuthorized(change))) ? change : null;

    /// <returns>Nothing if the version in force does not know the operation.</returns>
    private ReadOnlySpan<byte> ChangeIn(ReadOnlySpan<byte> operation)
    {
        if (MemberRequest.TryParse(operation, out ReadOnlySpan<byte> change))
        {
            return change;
        }
        return ResizeRequest.TryParse(operation, core.Format, out ResizeRequest resize)
            && machine.IsWhole && machine.Replies.Version >= ProtocolFeatures.Reservations ? resize.Change : default;
    }

    /// <summary>Other replicas requested the same change; a correct primary will not order those requests.</summary>
    private void RemoveWaitingRequests()
    {
        for (int i = 0; i < core.N; i++)
        {
            if (pending.Of(new ReplicaId(i)) is { } waiting && Matches(waiting.Operation))
            {
                pending.Remove(waiting);
            }
        }
    }
}
