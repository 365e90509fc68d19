using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;

namespace BfsCore.Engine.Administration;

/// <summary>
/// What the hosts' disks can hold is an agreed value (docs/internals/durability.md, "Space"): a replica has a request
/// ordered when its own limit has changed much. These requests also drive the service's background work, which no
/// client asks for, and serve health checks as probes.
/// </summary>
internal sealed class SpaceOperation(ReplicaId id, Quorums quorums, ReplicaClock clock, Inbox inbox,
    HostCallbacks host, StateMachine machine, LeaseTable leases, SystemRequests requests, Proposer proposer)
    : ISystemOperation
{
    /// <summary>A change is reported if it exceeds both so many bytes and an eighth of the free space.</summary>
    private const long MinChangeBytes = 4 << 20;
    private const int MinChangePart = 8;

    /// <summary>With less free space than this the log must grow slowly.</summary>
    private const long ShortOfSpaceBytes = 256 << 20;

    private const long RetryMicros = 200_000;

    /// <summary>Between one replica's requests for background work, which so leaves most time to clients.</summary>
    private const long BackgroundWorkMicros = 50_000;

    /// <summary>Added after a request has found its batch's large step taken, so that the replicas alternate.</summary>
    private const long StaggerMicros = BackgroundWorkMicros / 4;

    /// <summary>Between one replica's probes: anybody can ask for them.</summary>
    private const long ProbeMicros = 250_000;

    /// <summary>The limit of a replica that has room for the whole state; it counts as no report.</summary>
    private const long NoLimit = long.MaxValue;

    private (ulong Counter, byte[] Message) _request = (0, []);
    private long _requestedLimitBytes;
    private (long Micros, SeqNum Committed) _requestedAt;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    public long? Used => machine.TryRead(static m => m.SpaceUsed);

    public long? Limit => machine.IsWhole ? machine.Replies.SpaceLimit : null;

    /// <summary>See <see cref="Replica.HasLeastSpace"/>.</summary>
    public bool HasLeast => machine.IsWhole && machine.Replies.SpaceOf(id) is { Counter: > 0 } own
        && own.LimitBytes != NoLimit && !(machine.Replies.SpaceLimit <= own.LimitBytes);

    public bool CanProbe => requests.MayWrite && machine.IsWhole;

    /// <summary>For how long this replica's request has waited without any commit; zero if none waits.</summary>
    public long WaitedMicros => machine.IsWhole && machine.LastCommitted == _requestedAt.Committed
        && machine.Replies.SpaceOf(id).Counter < _request.Counter ? clock.Micros - _requestedAt.Micros : 0;

    private long? ExecutedLimitBytes => machine.Replies.SpaceOf(id) is { Counter: > 0 } last ? last.LimitBytes : null;

    private bool HasBackgroundWork => machine.TryRead(m => m.HasBackgroundWorkAt(clock.Now.WallNanos));

    private bool HasLargeSteps => machine.TryRead(static m => m.Replies.Version) >= ProtocolFeatures.LargeSteps;

    private bool WantsLargeStep => HasLargeSteps && HasBackgroundWork && host.HasRoomForLargeStep();

    /// <summary>Whether a limit differs enough from the last reported one.</summary>
    /// <param name="reported">Null if there is none: then there is room for the whole state.</param>
    /// <param name="limitBytes">
    /// Becomes <see cref="NoLimit"/> if the whole state fits. The state's size would be too low a limit, because a
    /// service's usage may include reservations on the disks.
    /// </param>
    public static bool IsWorthReporting(long? reported, ref long limitBytes, long used, long stateBytes)
    {
        if (limitBytes >= stateBytes)
        {
            limitBytes = NoLimit;
            return reported < NoLimit;
        }
        limitBytes = Math.Max(limitBytes, 0);
        long before = Math.Min(reported ?? stateBytes, stateBytes);
        long free = Math.Max(0, Math.Min(limitBytes, before) - used);
        return Math.Abs(limitBytes - before)
            > Math.Max(Math.Min(MinChangeBytes, stateBytes / 64), free / MinChangePart);
    }

    /// <summary>The host's present limit.</summary>
    public void SetOwnLimit(long limitBytes)
    {
        if (Used is not { } used)
        {
            return;
        }
        proposer.SetShortOfSpace(Limit - used < ShortOfSpaceBytes);
        bool isPending = DeadlineMicros < long.MaxValue && _request.Counter > 0;
        long? reported = isPending ? _requestedLimitBytes : ExecutedLimitBytes;
        bool changed = IsWorthReporting(reported, ref limitBytes, used,
            machine.Region?.SizeBytes ?? machine.Settings.SizeBytes);
        if (requests.MayWrite && (changed || (DeadlineMicros == long.MaxValue && HasBackgroundWork)))
        {
            WriteRequest(limitBytes, WantsLargeStep);
        }
    }

    /// <summary>Has the last report ordered again, unless a request is in flight or was made just now.</summary>
    public void Probe()
    {
        if (CanProbe && DeadlineMicros == long.MaxValue
            && (_request.Counter == 0 || clock.Micros - _requestedAt.Micros >= ProbeMicros))
        {
            WriteRequest(ExecutedLimitBytes ?? NoLimit, asksForLargeStep: false);
        }
    }

    /// <returns>A request to submit, or null.</returns>
    public byte[]? Tick()
    {
        if (clock.Micros < DeadlineMicros)
        {
            return null;
        }
        if (machine.IsWhole && machine.Replies.SpaceOf(id).Counter >= _request.Counter)
        {
            DeadlineMicros = long.MaxValue;
            // This process may not have reported yet, but the state has what its predecessor reported.
            if (!requests.MayWrite || !HasBackgroundWork || ExecutedLimitBytes is not { } limitBytes)
            {
                return null;
            }
            WriteRequest(limitBytes, WantsLargeStep);
        }
        DeadlineMicros = clock.Micros + RetryMicros;
        // Replaying a request of an earlier process starts the timer too.
        return _request.Counter > 0 ? _request.Message : null;
    }

    public bool Matches(ReadOnlySpan<byte> operation) => SpaceRequest.TryParse(operation, out _);

    public void Admit(in Request request, ReplicaId from)
    {
        // A primary of an earlier build would not order it, and be blamed for that.
        bool isOfLaterVersion = SpaceRequest.AsksForLargeStep(request.Operation) && !HasLargeSteps;
        if (isOfLaterVersion || (machine.IsWhole && request.Timestamp <= machine.Replies.SpaceOf(from).Counter))
        {
            inbox.Drop(DropReason.Stale, from);
            return;
        }
        requests.Queue(request, from);
    }

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        bool asksForLargeStep = SpaceRequest.AsksForLargeStep(request.Operation);
        if (request.Timestamp <= machine.Replies.SpaceOf(from).Counter
            || (asksForLargeStep && !machine.BatchHas(ProtocolFeatures.LargeSteps)))
        {
            return;
        }
        bool isValid = SpaceRequest.TryParse(request.Operation, out long limitBytes);
        BfsAssert.That(isValid);
        machine.Replies.StoreSpace(from, new ReplyTable.Space(request.Timestamp, limitBytes));
        (bool isLarge, long pauseMicros) = (false, BackgroundWorkMicros);
        if (asksForLargeStep)
        {
            ref LargeStepTurns turns = ref machine.Replies.ChangeLargeSteps();
            pauseMicros += turns.IsTakenIn(seq) ? StaggerMicros : 0;
            isLarge = turns.TryTake(from, seq, quorums.Quorum);
        }
        if (machine.DoBackgroundWork(isLarge))
        {
            leases.Executed(LeaseTable.NoClient);
        }
        if (from == id)
        {
            DeadlineMicros = Math.Min(DeadlineMicros, clock.Micros + pauseMicros);
        }
    }

    private void WriteRequest(long limitBytes, bool asksForLargeStep)
    {
        Span<byte> operation = stackalloc byte[SpaceRequest.SizeBytes];
        SpaceRequest.Write(operation, limitBytes, asksForLargeStep);
        (_request, _requestedLimitBytes, DeadlineMicros) = (requests.Write(operation), limitBytes, clock.Micros);
        _requestedAt = (clock.Micros, machine.LastCommitted);
    }
}
