using BfsCore.Engine.Administration;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// QUERY-STABLE and REPLY-STABLE (§4.3.2): a recovering or non-voting replica asks how far the others are, to bound
/// what it may have voted for. Also answers the queries of others.
/// </summary>
internal sealed class StableQueries(ReplicaCore core, StateMachine machine, ViewChangeSets sets,
    RetainedBatches retained, Proposer proposer, MemberConfirmation members, IRejoinRule rule)
{
    public const long MaxIntervalMicros = 1_600_000;

    /// <summary>How often a non-voting replica may have the log filled with null batches.</summary>
    public const long HelpIntervalMicros = 10_000_000;

    private const long MinIntervalMicros = 100_000;

    private readonly long[] _helpedMicros = new long[core.N];
    private StableEstimate? _estimate;
    private ulong _nonce;
    private long _intervalMicros;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>The bound is known. Queries go on: for help, and to notice a cold restart.</summary>
    public bool HasBound { get; private set; }

    public bool HasBackedOffFully => _intervalMicros == MaxIntervalMicros;

    /// <summary>The last checkpoint of a committed state, and the last number that prepared here.</summary>
    public (SeqNum Checkpoint, SeqNum Prepared) OwnProgress()
    {
        SeqNum low = core.Marks.Low, prepared = SeqNum.Max(machine.LastExecuted, low);
        SeqNum checkpoint = SeqNum.Max(machine.LastCheckpointThrough(machine.LastCommitted, low), low);
        for (SeqNum seq = prepared.Next; seq <= core.Marks.High; seq = seq.Next)
        {
            bool isReported = rule.ReportedVotesAreHistory && sets.HasPrepared(seq);
            if (core.Log.Find(seq) is { Prepared: true } || isReported)
            {
                prepared = seq;
            }
        }
        return (checkpoint, SeqNum.Max(prepared, retained.Last));
    }

    /// <summary>A voting replica counts its own progress too; a non-voting one may have lost it.</summary>
    public void Start()
    {
        _estimate = new StableEstimate(core.N, core.Config.F, core.Id) { First = core.Config.FirstCheckpoint };
        (_intervalMicros, DeadlineMicros) = (MinIntervalMicros, core.NowMicros);
        if (core.Mode.IsVoting)
        {
            (SeqNum checkpoint, SeqNum prepared) = OwnProgress();
            _estimate.Add(core.Id, checkpoint, prepared, core.View.Current, silent: false);
        }
    }

    public void Pause() => DeadlineMicros = long.MaxValue;

    public void NoteBound() => (HasBound, DeadlineMicros) = (true, After(MaxIntervalMicros));

    public void Stop() => (HasBound, _estimate, DeadlineMicros) = (false, null, long.MaxValue);

    /// <summary>Begins a round of queries if one is due; <see cref="Send"/> is to follow.</summary>
    public bool TryBeginRound()
    {
        if (core.NowMicros < DeadlineMicros)
        {
            return false;
        }
        Span<byte> nonce = stackalloc byte[sizeof(ulong)];
        core.Ports.Entropy.Fill(nonce);
        _nonce = BitConverter.ToUInt64(nonce);
        _estimate?.BeginRound();
        rule.BeginRound();
        DeadlineMicros = After(HasBound ? MaxIntervalMicros : _intervalMicros);
        _intervalMicros = Math.Min(_intervalMicros * 2, MaxIntervalMicros);
        return true;
    }

    public void Send()
    {
        int size = QueryStable.Write(core.Outbox.Buffer, core.Format, _nonce, core.Id, !core.Mode.IsVoting);
        core.Outbox.Multicast(core.Outbox.Buffer.AsSpan(0, size), QueryStable.HeaderBytes);
    }

    public void OnQuery(ReadOnlySpan<byte> message)
    {
        if (!QueryStable.TryParse(message, core.Format, out QueryStable query))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.Inbox.Verify(query.Replica, query.Header, query.Authenticator))
        {
            return;
        }
        if (!rule.ExpectsLies && members.HasHeardOfSuccessor)
        {
            // Others already refuse this replica's keys, so the asker must not wait for a quorum with it.
            return;
        }
        (SeqNum checkpoint, SeqNum prepared) = OwnProgress();
        int size = ReplyStable.Write(core.Outbox.Buffer, query.Nonce, checkpoint, prepared, core.View.Current, core.Id,
            core.Mode.MayHaveLostVotes, core.Mode.IsBlank);
        core.Outbox.Send(query.Replica, core.Outbox.Buffer.AsSpan(0, size), ReplyStable.HeaderBytes);
        if (query.Silent)
        {
            core.Turnout.NoteNonVoting(query.Replica);
        }
        if (query.Silent && !core.Mode.MayHaveLostVotes && machine.LastExecuted.Value > 0)
        {
            HelpToRejoin(query.Replica);
        }
    }

    /// <returns>All answers so far; null if the message was dropped.</returns>
    public StableEstimate? OnReply(ReadOnlySpan<byte> message)
    {
        if (!ReplyStable.TryParse(message, core.N, out ReplyStable reply) || !core.Marks.IsCheckpoint(reply.Checkpoint))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return null;
        }
        if ((core.Mode.IsVoting && !core.Mode.IsEstimating) || _estimate is null || DeadlineMicros == long.MaxValue
            || reply.Nonce != _nonce || reply.Replica == core.Id)
        {
            core.Inbox.Drop(DropReason.Stale, reply.Replica);
            return null;
        }
        if (!core.Inbox.VerifyDirect(reply.Replica, reply.Header, reply.Mac))
        {
            return null;
        }
        _estimate.Add(reply);
        return _estimate;
    }

    /// <summary>
    /// A non-voting replica resumes after enough batches. In an idle cluster that would be never, and the next failure
    /// would leave no quorum. A liar can have the log filled and views ended this way, but only seldom.
    /// </summary>
    private void HelpToRejoin(ReplicaId replica)
    {
        ref long last = ref _helpedMicros[replica.Value];
        if (last > 0 && core.NowMicros - last < HelpIntervalMicros - MinIntervalMicros)
        {
            return;
        }
        last = core.NowMicros;
        proposer.OfferBatchesForRejoin();
        if (core.View.IsActive && replica == core.View.Primary)
        {
            // It proposes nothing, and has said so itself.
            core.Agenda.PostLeave(core.View.Current.Next, ViewChangeReason.PrimaryLeft);
        }
    }

    private long After(long micros) => core.NowMicros + Math.Min(micros, rule.MaxRoundMicros);
}
