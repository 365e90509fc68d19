using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// What the hosts' disks can take is an agreed value, like time (docs/protocol.md, "Space"): each replica has a request
/// ordered when its host can take much more or less than it said last, and the service goes by what f+1 of them fall
/// short of at most. Since the replicas ask for that, and no client, it is also when the service does what nobody waits
/// for (<see cref="IService.HasChores"/>).
/// </summary>
public sealed partial class Replica
{
    /// <summary>
    /// Differences that are not worth a request: so much, and one part in so many of what is left.
    /// </summary>
    private const long LeastNewsBytes = 4 << 20;
    private const int LeastNewsPart = 8;

    /// <summary>
    /// With less room than this the log must not grow fast: batches then have one large request each.
    /// </summary>
    private const long ShortOfSpaceBytes = 256 << 20;

    private const long SpaceResendMicros = 200_000;

    /// <summary>
    /// While the service has chores, each replica asks so often: together they take a few hundredths of the time.
    /// </summary>
    private const long ChoresMicros = 50_000;

    /// <summary>All clients are told what chores change.</summary>
    private const int NoClient = -1;

    private byte[] _spaceRequest = [];
    private (ulong Counter, long LimitBytes) _spaceSaid;
    private long _spaceDeadlineMicros = long.MaxValue;

    /// <summary>Most bytes of separately transmitted requests in one batch.</summary>
    private int _separateBytes = MaxBatchSeparateBytes;

    public long? SpaceUsed => FromState(execution => execution.SpaceUsed);

    private bool HasChores => FromState(execution => execution.HasChores);

    /// <summary>What the present state says; nothing while there is none, or what it is in is damaged.</summary>
    private T? FromState<T>(Func<Execution, T> read)
    {
        try
        {
            return StateIsWhole ? read(_execution) : default;
        }
        catch (DamagedStateException)
        {
            // It is fetched from the others.
            return default;
        }
    }

    /// <summary>
    /// How many bytes the service may have in use, as the replicas agree; null while nobody has said anything.
    /// </summary>
    public long? SpaceLimit => StateIsWhole ? _execution.Replies.SpaceLimit : null;

    /// <summary>Its requests follow one another, and none may push out the one that it needs to recover.</summary>
    private bool MayMakeRequests => _config.CanRecover && !IsSilent
        && _recovery.Phase is not (RecoveryPhase.Estimation or RecoveryPhase.Request);

    /// <summary>The others are told when it matters.</summary>
    public void TellSpace(long limitBytes)
    {
        if (SpaceUsed is not { } used)
        {
            return;
        }
        _separateBytes = SpaceLimit - used < ShortOfSpaceBytes ? FewSeparateBytes : MaxBatchSeparateBytes;
        long? said = _spaceDeadlineMicros < long.MaxValue && _spaceSaid.Counter > 0 ? _spaceSaid.LimitBytes
            : _execution.Replies.SpaceOf(Id) is { Counter: > 0 } last ? last.LimitBytes : null;
        bool isNews = IsSpaceNews(said, ref limitBytes, used, _config.ServiceStateBytes);
        if (MayMakeRequests && (isNews || (_spaceDeadlineMicros == long.MaxValue && HasChores)))
        {
            SaySpace(limitBytes);
        }
    }

    private void SaySpace(long limitBytes)
    {
        Span<byte> operation = stackalloc byte[SpaceRequest.SizeBytes];
        SpaceRequest.Write(operation, limitBytes);
        _spaceSaid = (_keys.NextCounter(), limitBytes);
        _spaceRequest = WriteOwnRequest(operation, _spaceSaid.Counter);
        _spaceDeadlineMicros = _now.MonotonicMicros;
    }

    /// <summary>Whether what a disk can take differs enough from what was said of it last.</summary>
    /// <param name="said">Null if that was nothing: then there is room for the whole state.</param>
    /// <param name="limitBytes">Made to be no more than that.</param>
    internal static bool IsSpaceNews(long? said, ref long limitBytes, long used, long stateBytes)
    {
        limitBytes = Math.Clamp(limitBytes, 0, stateBytes);
        long before = said ?? stateBytes;
        long left = Math.Max(0, Math.Min(limitBytes, before) - used);
        return Math.Abs(limitBytes - before) > Math.Max(Math.Min(LeastNewsBytes, stateBytes / 64),
            left / LeastNewsPart);
    }

    /// <summary>
    /// The others have room for more than this replica's host. That can be so at no more than f replicas at a time.
    /// </summary>
    public bool HasLeastSpace => StateIsWhole && _execution.Replies.SpaceOf(Id) is { Counter: > 0 } own
        && !(_execution.Replies.SpaceLimit <= own.LimitBytes);

    /// <summary>
    /// The host's disk is full, though the others' are not: the log begins with the stable checkpoint, as if its image
    /// was saved, so that this replica can go on. If its process ends before there is one, it fetches the state from
    /// the others: until then it is one of the f that may have lost what they had.
    /// </summary>
    /// <exception cref="IOException">There is not even room for that.</exception>
    public void GoOnWithoutImage()
    {
        BfsAssert.That(HasLeastSpace);
        RestartLog();
    }

    private void RunSpace()
    {
        if (_now.MonotonicMicros < _spaceDeadlineMicros)
        {
            return;
        }
        if (StateIsWhole && _execution.Replies.SpaceOf(Id).Counter >= _spaceSaid.Counter)
        {
            _spaceDeadlineMicros = long.MaxValue;
            // This process may not have said anything yet, but the state has what it said before.
            if (!MayMakeRequests || !HasChores || _execution.Replies.SpaceOf(Id) is not { Counter: > 0 } last)
            {
                return;
            }
            SaySpace(last.LimitBytes);
        }
        _spaceDeadlineMicros = _now.MonotonicMicros + SpaceResendMicros;
        // The timer also runs for a request of an earlier process, when the log is replayed.
        if (_spaceSaid.Counter > 0)
        {
            SendOwnRequest(_spaceRequest);
        }
    }

    private void OnSpaceRequest(in Request request, int requester)
    {
        if (StateIsWhole && request.Timestamp <= _execution.Replies.SpaceOf(ReplicaAt(requester)).Counter)
        {
            Drop(DropReason.Stale);
            return;
        }
        QueueOfReplica(request, requester);
    }

    /// <summary>Decided from the state and the request alone, so that every replica decides the same.</summary>
    private void ExecuteSpace(ReplicaId replica, in Request request, long limitBytes)
    {
        if (request.Timestamp > _execution.Replies.SpaceOf(replica).Counter)
        {
            _execution.Replies.StoreSpace(replica, new ReplyTable.Space(request.Timestamp, limitBytes));
            if (_execution.DoChores())
            {
                _leases.Executed(NoClient);
            }
            _spaceDeadlineMicros = replica == Id ? Math.Min(_spaceDeadlineMicros, _now.MonotonicMicros + ChoresMicros)
                : _spaceDeadlineMicros;
        }
    }
}
