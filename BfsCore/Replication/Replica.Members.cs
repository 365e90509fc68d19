using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Machines and clients that come and go (docs/protocol.md, "Members"): the administrator signs each change, the
/// replicas agree on the number at which it is executed, and from there on the last key of a replaced replica is worth
/// nothing.
/// </summary>
public sealed partial class Replica
{
    private const long MemberResendMicros = 200_000;

    /// <summary>Signatures of changes that are checked in so many microseconds: anybody can send some.</summary>
    private const int MemberChecks = 16;
    private const long MemberCheckMicros = 100_000;

    private readonly Members _members;
    private readonly MemberFollower _follower;
    private readonly MemberAnswers _memberAnswers;
    private readonly AnswerBudget _memberChecks = new(1, MemberChecks, MemberChecks, MemberCheckMicros);

    /// <summary>
    /// The members whose keys and addresses are in use: those that the host knew at the start, and every durable change
    /// since. They may be ahead of the state, and never affect execution.
    /// </summary>
    private ClusterConfig _applied;

    /// <summary>The last change of the state that is known to be durable; only that is confirmed to anybody.</summary>
    private MemberChange? _confirmed;
    private Digest _confirmedDigest;

    /// <summary>How many changes of which chain are known to be among the applied ones.</summary>
    private (Digest Chain, long Number) _appliedThrough;

    /// <summary>What the administrator has sent, until it is executed.</summary>
    private MemberChange? _proposed;
    private (ulong Counter, byte[] Request) _memberRequest;
    private long _memberDeadlineMicros = long.MaxValue;

    /// <summary>A change of the members is durable: the host keeps it, for the next start.</summary>
    public Action<MemberChange>? MembersChanged { get; init; }

    /// <summary>Another machine has taken this replica's place: nobody listens to it any more.</summary>
    public bool IsReplaced { get; private set; }

    /// <summary>Keys and addresses of the members as far as this replica knows.</summary>
    public ClusterConfig MembersInForce => _members.InForce;

    /// <summary>
    /// Has the state's last change brought to the disks, and lets what is there take effect outside the state.
    /// </summary>
    private void FollowMembers()
    {
        if (!_members.Missing.IsZero)
        {
            _memberDeadlineMicros = Math.Min(_memberDeadlineMicros, _now.MonotonicMicros + MemberResendMicros);
        }
        if (_members.Last == _confirmedDigest || !_execution.IsReady)
        {
            return;
        }
        ReplyTable.MemberState state = _execution.Replies.Members;
        var seq = new SeqNum(state.Seq);
        if (state.Number == 0 || (seq <= LastCommitted && seq <= _disk.Assured))
        {
            (_confirmed, _confirmedDigest) = (_members.Find(state.Digest), state.Digest);
            ApplyMembers(state.Number);
            return;
        }
        // The administrator signs a change only when the one before is confirmed. And once a checkpoint is stable, the
        // water marks pass the numbers for which a replaced replica's votes may count.
        ApplyMembers(seq <= _stable && !IsAdopting ? state.Number : state.Number - 1);
        AwaitDurability(MembersPlace, seq);
    }

    /// <summary>The state's changes up to a number take effect on keys, addresses and the host's files.</summary>
    private void ApplyMembers(long through)
    {
        if (_appliedThrough == (_members.Last, through))
        {
            return;
        }
        _appliedThrough = (_members.Last, through);
        foreach (MemberChange change in _members.InForce.Changes)
        {
            if (change.Number <= through && !IsApplied(change))
            {
                Apply(change);
            }
        }
    }

    /// <summary>A chain that the others have confirmed takes effect, unless the state has another one.</summary>
    private void ApplyChain(IReadOnlyList<MemberChange> chain)
    {
        if (chain.Count > 0 && chain.Zip(_members.InForce.Changes).Any(pair => pair.First.Digest != pair.Second.Digest))
        {
            _follower.Reset(_applied);
            return;
        }
        for (int i = 0; i < chain.Count; i++)
        {
            if (!IsApplied(chain[i]))
            {
                Apply(chain[i]);
            }
        }
    }

    private bool IsApplied(MemberChange change) =>
        _applied.Changes.Any(c => c.Number == change.Number && c.Digest == change.Digest);

    private void Apply(MemberChange change)
    {
        ClusterConfig before = _applied;
        // Another change with its number was undone by a power failure, and so were those that followed it.
        bool displaces = before.Changes.Any(c => c.Number == change.Number);
        _applied = before.After([.. before.Changes.Where(c => !displaces || c.Number < change.Number), change]);
        foreach (ReplicaInfo successor in MemberChain.Replaced(before, _applied))
        {
            ReplaceReplica(successor);
        }
        foreach ((ClientInfo was, ClientInfo now) in before.Clients.Zip(_applied.Clients))
        {
            if (!was.PublicKey.Span.SequenceEqual(now.PublicKey.Span))
            {
                _keys.Replace(now.Id.Value, now.PublicKey);
            }
        }
        for (int client = 0; change.IsOfReplica && client < _config.Clients.Count; client++)
        {
            TellOfMember(client, change);
        }
        _follower.Reset(_applied);
        MembersChanged?.Invoke(change);
    }

    private void ReplaceReplica(ReplicaInfo successor)
    {
        ReplicaId replica = successor.Id;
        if (replica == Id)
        {
            IsReplaced = true;
            return;
        }
        _keys.Replace(replica.Value, successor.PublicKey);
        _outbox.Move(replica, successor.Host, successor.Port);
        _statements[replica.Value] = default;
        ForgetRequestOf(replica);
        // What the one before has said counts no more, but where it is part of something complete.
        _refreshWanted = true;
    }

    /// <summary>
    /// Whether a replica's request names the machine whose key is in use for it, or none, as earlier builds do. A
    /// machine that is about to be replaced must not have one ordered in its successor's name.
    /// </summary>
    private bool NamesPresentIncarnation(in Request request) => request.Client.Value >= _n || request.Session == 0
        || request.Session == Members.Incarnation(_applied, new ReplicaId(request.Client.Value));

    /// <summary>A client that begins may know the replicas of long ago.</summary>
    private void TellOfMembers(int client)
    {
        foreach (MemberChange change in _applied.Changes.Where(c => c.IsOfReplica))
        {
            TellOfMember(client, change);
        }
    }

    private void TellOfMember(int client, MemberChange change)
    {
        int size = MemberMessage.Write(_outbox.Buffer, Id, change.Number, change.Digest, change.Bytes.Span);
        _outbox.Tell(client, _outbox.Buffer.AsSpan(0, size), MemberMessage.HeaderBytes);
    }

    private void OnMemberQuery(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!MemberQuery.TryParse(message, out Digest wanted))
        {
            Drop(DropReason.Malformed);
            return;
        }
        _memberAnswers.Answer(message, source, _confirmed, wanted.IsZero ? _confirmed : _members.Find(wanted));
    }

    private void OnMember(ReadOnlySpan<byte> message)
    {
        if (!MemberMessage.TryParse(message, out MemberMessage member))
        {
            Drop(DropReason.Malformed);
            return;
        }
        bool isAnswer = member.Replica.Value < _n;
        if (isAnswer)
        {
            ApplyChain(_follower.Hear(member, _now.MonotonicMicros));
        }
        if (Estimating || (isAnswer && MemberChange.DigestOf(member.Change) != _members.Missing))
        {
            return;
        }
        if (member.Change.IsEmpty)
        {
            Drop(DropReason.Malformed);
        }
        else if (!_memberChecks.TrySpend(new ReplicaId(0), 1, _now.MonotonicMicros))
        {
            Drop(DropReason.OverBudget);
        }
        else if (!MemberChange.TryRead(member.Change, _config.Administrator.Span, out MemberChange change))
        {
            Drop(DropReason.BadSignature);
        }
        else if (change.Digest == _members.Missing)
        {
            LearnChange(change);
            ExecuteClaimed();
        }
        else if (_config.CanRecover && !IsSilent && IsNextChange(change) && _proposed?.Digest != change.Digest)
        {
            // The administrator's: every replica that gets it has it ordered, and the first one counts.
            (_proposed, _memberRequest) = (change, (0, []));
            _memberDeadlineMicros = _now.MonotonicMicros;
        }
    }

    /// <summary>The log holds every change that its replay needs, whatever becomes of the host's files.</summary>
    private void LearnChange(MemberChange change)
    {
        if (_members.Find(change.Digest) is null)
        {
            _members.Add(change);
            LogChange(change);
        }
    }

    private void LogChange(MemberChange change) =>
        _outbox.Log.Mark(VoteRecordKind.Member, default, _view, change.Digest, change.Bytes.Span);

    private bool TakeChange(in VoteRecord record)
    {
        ReadOnlySpan<byte> parts = record.Parts;
        if (_members.Find(record.Digest) is not null)
        {
            return true;
        }
        if (!BatchMessage.TryTake(ref parts, out ReadOnlySpan<byte> bytes)
            || !MemberChange.TryRead(bytes, _config.Administrator.Span, out MemberChange change))
        {
            return false;
        }
        _members.Add(change);
        return true;
    }

    /// <summary>
    /// A change that took effect here and is not in the state is ordered again: a power failure may have undone it, and
    /// earlier builds confirmed changes before they were durable.
    /// </summary>
    private MemberChange? UndoneChange()
    {
        int inForce = _members.InForce.Changes.Count;
        return _applied.Changes.Count > inForce && _applied.Changes[inForce] is var change && IsNextChange(change)
            ? change : null;
    }

    private bool IsNextChange(MemberChange change) =>
        _execution.IsReady && _execution.Replies.Members is var state && change.Number == state.Number + 1
        && change.Previous == state.Digest && change.FirstProblem(_members.InForce) is null
        && (change.AllowedGids.Count == 0 || _execution.Replies.Version >= 8);

    private void RunMembers()
    {
        _follower.Tick(_now.MonotonicMicros);
        if (_proposed is null && _viewActive && MayMakeRequests && UndoneChange() is { } undone)
        {
            (_proposed, _memberRequest) = (undone, (0, []));
            _memberDeadlineMicros = _now.MonotonicMicros + MemberResendMicros;
        }
        if (_now.MonotonicMicros < _memberDeadlineMicros)
        {
            return;
        }
        _memberDeadlineMicros = long.MaxValue;
        if (!_members.Missing.IsZero)
        {
            MemberQuery.Write(_outbox.Buffer, _members.Missing);
            _outbox.PassOn(_outbox.Buffer.AsSpan(0, MemberQuery.SizeBytes));
            _memberDeadlineMicros = _now.MonotonicMicros + MemberResendMicros;
        }
        else if (_proposed is { } change && IsNextChange(change))
        {
            _memberDeadlineMicros = _now.MonotonicMicros + MemberResendMicros;
            if (_execution.Replies.Compare(_config.Clients.Count + Id.Value, 0, 0, _memberRequest.Counter) <= 0)
            {
                // There is none yet, or a later one of this replica was executed first. Otherwise the same once more:
                // others count how long it waits.
                ulong counter = _keys.NextCounter();
                _memberRequest = (counter, WriteOwnRequest(MemberRequest.Write(change.Bytes.Span), counter));
            }
            SendOwnRequest(_memberRequest.Request);
        }
        else
        {
            _proposed = null;
        }
    }

    private bool TryReadChange(in Request request, out MemberChange change)
    {
        change = null!;
        return MemberRequest.TryParse(request.Operation, out ReadOnlySpan<byte> bytes)
            && MemberChange.TryRead(bytes, _config.Administrator.Span, out change);
    }

    private void OnMemberRequest(in Request request, int requester)
    {
        if (TryReadChange(request, out MemberChange change) && IsNextChange(change))
        {
            QueueOfReplica(request, requester);
            return;
        }
        Drop(DropReason.Stale);
    }

    /// <summary>Decided from the state and the request alone, so that every replica decides the same.</summary>
    private void ExecuteMember(LogEntry entry, in Request request)
    {
        if (!TryReadChange(request, out MemberChange change) || !IsNextChange(change))
        {
            return;
        }
        LearnChange(change);
        _execution.Replies.Members = new ReplyTable.MemberState(change.Number, entry.Seq.Value, change.Digest);
        if (change.IsOfReplica)
        {
            var replica = new ReplicaId(change.Principal);
            _execution.Replies.ForgetRequestsOf(replica);
            _recoveriesSeen[replica.Value] = 0;
        }
        _members.Follow(change.Digest);
        // Whoever was revoked may have kept some of it.
        _leases.EverythingChanges();
        ForgetMemberRequests();
    }

    /// <summary>Others had the same change ordered. A primary that knows it does not do that again.</summary>
    private void ForgetMemberRequests()
    {
        for (int i = 0; i < _n; i++)
        {
            ref StoredRequest? place = ref _pending[(_config.Clients.Count + i) * _config.SlotsPerClient];
            if (place is not null && Request.TryParse(place.Message, _format, out Request request)
                && MemberRequest.TryParse(request.Operation, out _))
            {
                Forget(ref place);
            }
        }
    }

    private void ForgetRequestOf(ReplicaId replica)
    {
        ref StoredRequest? place = ref _pending[(_config.Clients.Count + replica.Value) * _config.SlotsPerClient];
        if (place is not null)
        {
            Forget(ref place);
        }
    }

    /// <summary>
    /// As long as a replica has not executed a change, it may count the votes of the one that was replaced. None of
    /// these is for a number above this one, and the new one votes for none below.
    /// </summary>
    private SeqNum ReplacedThrough => _execution.Replies.Members is { Number: > 0 } state
        ? RecoveryPoint(new SeqNum(state.Seq)) : default;
}
