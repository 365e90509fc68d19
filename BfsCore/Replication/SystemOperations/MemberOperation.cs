using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Changes of the members (docs/protocol.md, "Members"). The administrator signs each, every replica that receives it
/// has it ordered, and the first request that executes puts it into the state.
/// </summary>
internal sealed class MemberOperation(ReplicaCore core, StateMachine machine, Members members, LeaseTable leases,
    PendingRequests pending, SystemRequests requests, RecoveryOperation recoveries) : ISystemOperation
{
    private const long RetryMicros = 200_000;

    /// <summary>Anybody can send changes, so only so many signatures are checked per period.</summary>
    private const int ChecksPerPeriod = 16;
    private const long CheckPeriodMicros = 100_000;

    private readonly AnswerBudget _checks = new(1, ChecksPerPeriod, ChecksPerPeriod, CheckPeriodMicros);

    /// <summary>What the administrator has sent, until it is executed.</summary>
    private MemberChange? _proposed;
    private (ulong Counter, byte[] Message) _request;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>Execution waits while the state names a change that is unknown here; others are asked for it.</summary>
    public void ScheduleFetch()
    {
        if (!members.Missing.IsZero)
        {
            DeadlineMicros = Math.Min(DeadlineMicros, core.NowMicros + RetryMicros);
        }
    }

    /// <summary>A change from the administrator, or in answer to a query.</summary>
    /// <returns>Whether execution was waiting for it.</returns>
    public bool OnChange(ReadOnlySpan<byte> bytes, bool isAnswer)
    {
        if (core.Mode.IsEstimating || (isAnswer && MemberChange.DigestOf(bytes) != members.Missing))
        {
            return false;
        }
        if (bytes.IsEmpty)
        {
            core.Inbox.Drop(DropReason.Malformed);
        }
        else if (!_checks.TrySpend(new ReplicaId(0), 1, core.NowMicros))
        {
            core.Inbox.Drop(DropReason.OverBudget);
        }
        else if (!MemberChange.TryRead(bytes, core.Config.Administrator.Span, out MemberChange change))
        {
            core.Inbox.Drop(DropReason.BadSignature);
        }
        else if (change.Digest == members.Missing)
        {
            Learn(change);
            return true;
        }
        else if (core.Config.CanRecover && core.Mode.IsVoting && IsNext(change) && _proposed?.Digest != change.Digest)
        {
            Propose(change, core.NowMicros);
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
            || !MemberChange.TryRead(bytes, core.Config.Administrator.Span, out MemberChange change))
        {
            return false;
        }
        members.Add(change);
        return true;
    }

    /// <returns>A request to submit, or null.</returns>
    public byte[]? Tick()
    {
        if (_proposed is null && core.View.IsActive && requests.MayWrite && FindUndone() is { } undone)
        {
            Propose(undone, core.NowMicros + RetryMicros);
        }
        if (core.NowMicros < DeadlineMicros)
        {
            return null;
        }
        DeadlineMicros = core.NowMicros + RetryMicros;
        if (!members.Missing.IsZero)
        {
            MemberQuery.Write(core.Outbox.Buffer, members.Missing);
            core.Outbox.Forward(core.Outbox.Buffer.AsSpan(0, MemberQuery.SizeBytes));
            return null;
        }
        if (_proposed is not { } change || !IsNext(change))
        {
            (_proposed, DeadlineMicros) = (null, long.MaxValue);
            return null;
        }
        // The same request is repeated, as backups time it; unless a later one of this replica was executed first.
        if (machine.Replies.Compare(core.RequesterOf(core.Id), 0, 0, _request.Counter) <= 0)
        {
            _request = requests.Write(MemberRequest.Write(change.Bytes.Span));
        }
        return _request.Message;
    }

    public bool Matches(ReadOnlySpan<byte> operation) => MemberRequest.TryParse(operation, out _);

    public void Admit(in Request request, ReplicaId from)
    {
        if (ReadNext(request) is null)
        {
            core.Inbox.Drop(DropReason.Stale, from);
            return;
        }
        requests.Queue(request, from);
    }

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        if (ReadNext(request) is not { } change)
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
        // A revoked client may have cached results.
        leases.EverythingChanges();
        RemoveWaitingRequests();
    }

    private void Propose(MemberChange change, long dueMicros) =>
        (_proposed, _request, DeadlineMicros) = (change, (0, []), dueMicros);

    /// <summary>The log holds every change that its replay needs, whatever becomes of the host's files.</summary>
    private void Learn(MemberChange change)
    {
        if (members.Find(change.Digest) is null)
        {
            members.Add(change);
            core.Wal.Member(change);
        }
    }

    /// <summary>
    /// A change that was applied here and is not in the state is ordered again: a power failure may have undone it, and
    /// earlier builds confirmed changes before they were durable.
    /// </summary>
    private MemberChange? FindUndone()
    {
        IReadOnlyList<MemberChange> applied = core.Peers.Applied.Changes;
        int inForce = members.InForce.Changes.Count;
        return applied.Count > inForce && IsNext(applied[inForce]) ? applied[inForce] : null;
    }

    private bool IsNext(MemberChange change) =>
        machine.IsReady && machine.Replies.Members is var state && change.Number == state.Number + 1
        && change.Previous == state.Digest && change.FirstProblem(members.InForce) is null
        && (change.AllowedGids.Count == 0 || machine.Replies.Version >= ProtocolFeatures.GroupLimits);

    private MemberChange? ReadNext(in Request request) =>
        MemberRequest.TryParse(request.Operation, out ReadOnlySpan<byte> bytes)
        && MemberChange.TryRead(bytes, core.Config.Administrator.Span, out MemberChange change) && IsNext(change)
            ? change : null;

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
