using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Client;

/// <summary>One operation in flight: its request, for retransmission, and the replies so far.</summary>
internal sealed class ClientSlot(int n)
{
    private readonly Digest[] _digests = new Digest[n];
    private readonly View[] _views = new View[n];
    private readonly SeqNum[] _states = new SeqNum[n];
    private ulong _final;
    private ulong _onOwnDisk;
    private byte[] _request = [];
    private int _requestBytes;
    private byte[] _result = [];
    private int _resultBytes;
    private Digest _resultDigest;

    public int Index { get; init; }
    public bool Busy { get; private set; }

    /// <summary>The request has not been sent yet: see <see cref="RequestGate"/>.</summary>
    public bool Held { get; private set; }

    /// <summary>A key refresh or a late result has turned this read into a new request, with new timers.</summary>
    public bool WasReissued { get; private set; }
    public RequestKind Kind { get; private set; }
    public bool ReadOnly => Kind == RequestKind.ReadOnly;
    public long Tag { get; private set; }
    public ulong Timestamp { get; private set; }

    /// <summary>Of an ordered request: see <see cref="LossDetector.Issue"/>.</summary>
    public long Serial { get; private set; }
    public int OperationBytes { get; private set; }

    /// <summary>The request goes to all replicas, and the pre-prepare only names it (§5.1.5).</summary>
    public bool IsLarge { get; private set; }

    public bool IsBulk => BulkLimits.IsBulk(OperationBytes);

    /// <summary>The request as it stands is signed.</summary>
    public bool Signed { get; private set; }

    /// <summary>It is marked as a retransmission, and goes to all replicas.</summary>
    public bool ForAll { get; private set; }

    /// <summary>Its first transmission was for all: see <see cref="ComplaintSchedule"/>.</summary>
    public bool IsComplaint { get; private set; }

    public int Attempts { get; private set; }

    /// <summary>The designated replier, which sends the result in full.</summary>
    public int Replier { get; private set; }

    /// <summary>Which replicas were asked to execute a read-only request, one bit for each.</summary>
    public ulong Asked { get; private set; }

    /// <summary>They were asked for committed state, since they did not agree otherwise.</summary>
    public bool CommittedOnly { get; private set; }

    /// <summary>Which replicas have answered, one bit for each.</summary>
    public ulong Answered { get; private set; }

    /// <summary>Which of those that were asked have not.</summary>
    public ulong Unanswered => Asked & ~Answered;
    public long SentMicros { get; private set; }

    /// <summary>When it was last seen to advance in a queue: see <see cref="TransitTimers"/>.</summary>
    public long ProgressMicros { get; private set; }

    /// <summary>
    /// Which replicas had promised to tell of changes when it was sent, and the lease's stamp of then.
    /// </summary>
    public ulong Promised { get; private set; }
    public long Stamp { get; private set; }
    public long DeadlineMicros { get; private set; }

    public Span<byte> Message => _request.AsSpan(0, _requestBytes);

    public ReadOnlySpan<byte> Result => _result.AsSpan(0, _resultBytes);

    public void Begin(long tag, RequestKind kind) =>
        (Busy, Tag, Kind, Attempts, WasReissued) = (true, tag, kind, 0, false);

    /// <summary>Starts a new request for the operation; <see cref="Write"/> follows.</summary>
    public void Issue(long serial, ulong asked, int replier)
    {
        Timestamp++;
        (Serial, Asked, Replier) = (serial, asked, replier);
        Signed = CommittedOnly = ForAll = IsComplaint = false;
        ResetReplies();
    }

    /// <summary>Writes the request, without MACs.</summary>
    /// <param name="blocks">The digests of the operation's blocks; empty if they are yet to be computed.</param>
    public void Write(ClusterConfig config, MessageFormat format, ClientId client, ulong session,
        ReadOnlySpan<byte> operation, ReadOnlySpan<Digest> blocks)
    {
        (OperationBytes, IsLarge) = (operation.Length, config.IsSeparate(operation.Length));
        Span<byte> buffer = Grow(ref _request, Request.SizeFor(operation.Length, format) + Request.SignatureBytes);
        _requestBytes = Request.Write(buffer, format, client, Index, Kind, session, Timestamp, (ushort)Replier,
            RequestFlags.None, operation, withDigest: config.Mode != ClusterMode.NoRep && blocks.IsEmpty);
        if (!blocks.IsEmpty)
        {
            Request.WriteDigest(buffer, operation.Length, blocks);
        }
    }

    public void Hold(long nowMicros) => (Held, SentMicros, DeadlineMicros) = (true, nowMicros, long.MaxValue);

    /// <summary>A read that was sent in vain waits at the gate again.</summary>
    public void HoldAgain() => (Held, WasReissued, DeadlineMicros) = (true, true, long.MaxValue);

    public void Release() => Held = false;

    public void NoteSent(long nowMicros, ClientLease lease) =>
        (SentMicros, Promised, Stamp, Attempts) = (nowMicros, lease.Promised, lease.Stamp, 0);

    public void NoteRetransmitted() => Attempts++;

    public void NoteProgress(long nowMicros) => ProgressMicros = nowMicros;

    public void WaitUntil(long deadlineMicros) => DeadlineMicros = deadlineMicros;

    /// <summary>Leaves a wait that no replica has caused out of the response time.</summary>
    public void ExcludeWait(long micros) => SentMicros += micros;

    public void Ask(ulong replicas) => Asked = replicas;

    /// <summary>This and the next two change the request's header, so it must be authenticated again.</summary>
    public void MarkSigned() => (_requestBytes, Signed) = (Request.MarkSigned(_request, _requestBytes), true);

    public void MarkForAll()
    {
        Request.MarkRetransmission(Message);
        ForAll = true;
    }

    public void MarkCommittedOnly()
    {
        Request.MarkCommitted(Message);
        CommittedOnly = true;
        ResetReplies();
    }

    public void MarkComplaint() => IsComplaint = true;

    /// <summary>The read is to be ordered; <see cref="Issue"/> follows.</summary>
    public void BecomeOrdered() => Kind = RequestKind.Ordered;

    /// <summary>The result stays readable until the next request.</summary>
    public void Complete() => Busy = false;

    public void ResetReplies()
    {
        Answered = _final = 0;
        HasAnyResult = false;
    }

    /// <summary>
    /// Whether a reply's result replaces the stored one: a liar's must not evict the designated replier's.
    /// </summary>
    /// <param name="weakQuorum">So many are not all liars.</param>
    public bool Prefers(in Reply reply, int weakQuorum) => !HasAnyResult || reply.Replica.Value == Replier
        || BitOperations.PopCount(WhoSaid(reply.Digest) | (1UL << reply.Replica.Value)) >= weakQuorum;

    public bool HasResult(in Digest digest) => HasAnyResult && _resultDigest == digest;

    /// <summary>
    /// Takes a reply; a later one of the same replica replaces its first, as the result of a tentative execution may
    /// change after a rollback (§5.1.2).
    /// </summary>
    /// <param name="withResult">It has the result of its digest, which is not here yet.</param>
    public void Add(in Reply reply, bool withResult)
    {
        ulong bit = 1UL << reply.Replica.Value;
        Answered |= bit;
        _digests[reply.Replica.Value] = reply.Digest;
        _views[reply.Replica.Value] = reply.View;
        _states[reply.Replica.Value] = reply.State;
        _final = (reply.Flags & ReplyFlags.Tentative) == 0 ? _final | bit : _final & ~bit;
        _onOwnDisk = (reply.Flags & ReplyFlags.OwnDisk) != 0 ? _onOwnDisk | bit : _onOwnDisk & ~bit;
        if (withResult)
        {
            reply.Result.CopyTo(Grow(ref _result, reply.Result.Length));
            _resultBytes = reply.Result.Length;
            _resultDigest = reply.Digest;
            HasAnyResult = true;
        }
    }

    /// <summary>The last reply of a replica that has answered.</summary>
    public ReplySummary SummaryOf(int replica) =>
        new(_digests[replica], _views[replica], _states[replica], IsTentative: (_final >> replica & 1) == 0);

    public bool AnyReply => Answered != 0;

    public int ReplyCount => BitOperations.PopCount(Answered);

    public bool AnyTentative => (Answered & ~_final) != 0;

    public bool HasAnyResult { get; private set; }

    /// <summary>
    /// The most equal replies that speak of the same execution: those that are not tentative, or those of one view, and
    /// to a read-only request of one state. Tentative ones of different views may be of different batches, none of
    /// which prepared at a quorum, and then all of them may be undone (§5.1.2 asks for the same result only). So may be
    /// the newer of two states of one view, in which the same was read though it was something else between them.
    /// </summary>
    public int CountAgreeing(in Digest digest) => BitOperations.PopCount(WhoAgrees(digest));

    /// <summary>The senders of these replies, one bit for each replica.</summary>
    public ulong WhoAgrees(in Digest digest)
    {
        ulong said = WhoSaid(digest), most = WhoSaidFinally(digest);
        for (ulong rest = Answered & ~_final; rest != 0; rest &= rest - 1)
        {
            ulong alike = said & LikeThatOf(BitOperations.TrailingZeroCount(rest));
            most = Larger(most, alike);
        }
        return most;
    }

    /// <summary>
    /// Whose replies to a durable request show that no power failure can undo it: in one view, a quorum knows that, or
    /// enough have it on their own disks (docs/internals/durability.md, "What is on the disks"). Zero while they do
    /// not.
    /// </summary>
    public ulong WhoProvesDurable(in Digest digest, Quorums quorums)
    {
        ulong said = WhoSaid(digest) & _final;
        for (ulong rest = said; rest != 0; rest &= rest - 1)
        {
            ulong alike = said & LikeThatOf(BitOperations.TrailingZeroCount(rest));
            if (BitOperations.PopCount(alike & ~_onOwnDisk) >= quorums.Quorum
                || BitOperations.PopCount(alike) >= quorums.SufficientDisks)
            {
                return alike;
            }
        }
        return 0;
    }

    /// <summary>The verifier in a certificate for an ordered request, given as one bit for each replica.</summary>
    public long VerifierOf(ulong certificate) => _states[BitOperations.TrailingZeroCount(certificate)].Value;

    /// <summary>The replicas that answered with this digest, one bit for each.</summary>
    public ulong WhoSaid(in Digest digest) => WhoHas(digest, _digests, Answered);

    /// <summary>The most equal replies that are not tentative; those to an ordered request have one verifier.</summary>
    public ulong WhoSaidFinally(in Digest digest)
    {
        ulong said = WhoSaid(digest) & _final;
        if (ReadOnly)
        {
            return said;
        }
        ulong most = 0;
        for (ulong rest = said; rest != 0;)
        {
            ulong alike = rest & InStateOf(BitOperations.TrailingZeroCount(rest));
            most = Larger(most, alike);
            rest &= ~alike;
        }
        return most;
    }

    private static ulong Larger(ulong a, ulong b) => BitOperations.PopCount(b) > BitOperations.PopCount(a) ? b : a;

    private ulong InStateOf(int replica) => WhoHas(_states[replica], _states, Answered);

    /// <summary>Whose replies are of the same view and state as that of this replica.</summary>
    public ulong LikeThatOf(int replica) => WhoHas(_views[replica], _views, InStateOf(replica));

    private static ulong WhoHas<T>(in T value, T[] byReplica, ulong among) where T : IEquatable<T>
    {
        ulong replicas = 0;
        for (ulong rest = among; rest != 0; rest &= rest - 1)
        {
            replicas |= byReplica[BitOperations.TrailingZeroCount(rest)].Equals(value) ? rest & (0 - rest) : 0;
        }
        return replicas;
    }

    /// <summary>
    /// Whether the replies to a read-only request are of so many results, or tentative ones of so many states, that
    /// those still to come cannot make a quorum.
    /// </summary>
    public bool CannotReach(int quorum)
    {
        int outstanding = BitOperations.PopCount(Unanswered);
        for (ulong rest = Answered; rest != 0; rest &= rest - 1)
        {
            if (CountAgreeing(_digests[BitOperations.TrailingZeroCount(rest)]) + outstanding >= quorum)
            {
                return false;
            }
        }
        return outstanding < quorum;
    }

    private static byte[] Grow(ref byte[] buffer, int bytes)
    {
        if (buffer.Length < bytes)
        {
            buffer = new byte[Math.Min(BitOperations.RoundUpToPowerOf2((uint)Math.Max(bytes, 1024)),
                BulkLimits.MaxMessageBytes)];
        }
        return buffer;
    }
}
