using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Ordering;

/// <summary>The primary's side of ordering: puts waiting requests into batches and proposes them (§5.1.4).</summary>
internal sealed class Proposer(ReplicaCore core, StateMachine machine, PendingRequests pending,
    RequestAuthenticator authenticator, AgreedTime time, Agreement agreement, Pacer pacer)
{
    /// <summary>A batch with a bulk request stays below what backups vote for.</summary>
    private const int MaxBatchBytes = BulkLimits.MaxMessageBytes - (128 * 1024);

    /// <summary>
    /// Suspected clients together get a quarter of a batch; so does any one client while others wait.
    /// </summary>
    private const int ShareOfBatch = 4;

    private readonly int[] _itemsOfClient = new int[core.Config.RequesterCount];
    private readonly BatchDigest _digest = new(core.Config);
    private readonly BatchSpacing _spacing = new();

    /// <summary>Through this number the primary proposes null batches, though no backup insists.</summary>
    private SeqNum _nullOffered;

    /// <summary>A bulk request has found no room in the present batch, which is proposed even if it is null.</summary>
    private bool _bulkWaits;

    /// <summary>The last number that has a proposal.</summary>
    public SeqNum LastProposed { get; private set; } = core.Marks.Stable;

    /// <summary>Through this number a recovery needs batches, null ones if there is no work (§4.3.2).</summary>
    public SeqNum NullRequired { get; private set; }

    /// <summary>When the next delayed request may be ordered.</summary>
    public long DeadlineMicros { get; private set; } = long.MaxValue;

    private bool IsWindowOpen =>
        LastProposed < machine.LastExecuted + core.Settings.WindowSize && LastProposed < core.Marks.High;

    public void ContinueAfter(SeqNum seq)
    {
        LastProposed = seq;
        _spacing.Reset();
    }

    public void SkipThrough(SeqNum seq) => LastProposed = SeqNum.Max(LastProposed, seq);

    public void RequireBatchesThrough(SeqNum seq) => NullRequired = SeqNum.Max(NullRequired, seq);

    public void RequireNoBatches() => NullRequired = default;

    /// <summary>Fills the log far enough for a non-voting replica to resume.</summary>
    public void OfferBatchesForRejoin() => _nullOffered =
        core.Marks.RecoveryPoint(SeqNum.Max(LastProposed, machine.LastExecuted)) + core.Config.CheckpointPeriod;

    /// <summary>Fills the log up to the next checkpoint, whose image leaves nothing to replay.</summary>
    public void OfferBatchesToCheckpoint()
    {
        if (!core.Marks.IsCheckpoint(machine.LastExecuted))
        {
            _nullOffered = SeqNum.Max(_nullOffered, core.Marks.CheckpointAfter(machine.LastExecuted));
        }
    }

    public void SetShortOfSpace(bool isShort) => _spacing.SetShortOfSpace(isShort);

    /// <summary>Whether a correct primary may have left a request out of this batch for lack of room.</summary>
    public bool IsFull(LogEntry entry)
    {
        int inline = 0, separate = 0;
        foreach (ref BatchItem item in entry.Items)
        {
            if (item.InlineBytes > 0)
            {
                inline += item.InlineBytes + sizeof(int);
            }
            else if (item.Body is { } body)
            {
                separate += BatchBuilder.SizeOf(body);
            }
        }
        int largestInline =
            Request.SizeFor(core.Config.InlineThresholdBytes, core.Format) + Request.SignatureBytes + sizeof(int);
        return entry.ItemCount >= core.Config.MaxBatchRequests
            || (inline > 0 && inline + largestInline > core.Config.MaxBatchInlineBytes)
            || (separate > 0 && separate + BatchSpacing.FewBytes > _spacing.SeparateBytes);
    }

    /// <summary>Proposes batches while the window allows: p &lt; e + w.</summary>
    public void Tick()
    {
        DeadlineMicros = long.MaxValue;
        if (!core.View.IsPrimary || !core.View.IsActive || !core.Mode.IsVoting)
        {
            return;
        }
        while (IsWindowOpen && (HasOrderable(pending.Queue) || HasOrderable(pending.Suspects)))
        {
            ProposeBatch();
        }
        while (LastProposed < SeqNum.Max(NullRequired, _nullOffered) && IsWindowOpen)
        {
            BatchBuilder batch = BeginNext();
            Send(ref batch, PrePrepareFlags.None);
        }
    }

    /// <summary>Replaces the batch of an entry that cannot prepare.</summary>
    public void Repropose(LogEntry entry, List<StoredRequest> requests)
    {
        BfsAssert.That(!entry.Prepared);
        PrePrepareFlags flags = entry.Flags | PrePrepareFlags.Anew;
        entry.Withdraw(core.Pool);
        var batch = new BatchBuilder(core.Config, core.Format, entry);
        foreach (StoredRequest request in requests)
        {
            Add(ref batch, request);
        }
        core.Counters.ProposedAnew++;
        Send(ref batch, flags);
    }

    /// <summary>A backup lacks a large request. If f+1 do, its client is late, or sends to the primary alone.</summary>
    public void NoteMissing(SeqNum after, in Digest request, ReplicaId by)
    {
        for (SeqNum seq = after.Next; seq <= LastProposed; seq = seq.Next)
        {
            if (core.EntryInView(seq) is not { PrePrepared: true } entry)
            {
                continue;
            }
            foreach (ref BatchItem item in entry.Items)
            {
                if (item.Digest != request || item.Body is not { } body || core.IsReplica(item.ClientIndex))
                {
                    continue;
                }
                item.MissedBy |= 1UL << by.Value;
                if (BitOperations.PopCount(item.MissedBy) >= core.Quorums.Blocking)
                {
                    authenticator.PenaltyOf(item.ClientIndex).NoteLate(body.ArrivedMicros, core.NowMicros);
                }
            }
        }
    }

    /// <summary>A delayed request waits a little longer for others to join its batch, a paced one for credit.</summary>
    private bool HasOrderable(RequestQueue queue)
    {
        for (StoredRequest? request = queue.FirstUnordered; request is not null; request = request.Next)
        {
            if (request.Ordered)
            {
                continue;
            }
            long due = request.OrderableMicros == 0 ? 0 : request.OrderableMicros + MissingBodies.WaitMicros;
            if (due <= core.NowMicros && PacedTraffic.IsPaced(request))
            {
                due = pacer.NextDueMicros();
            }
            if (due <= core.NowMicros)
            {
                return true;
            }
            DeadlineMicros = Math.Min(DeadlineMicros, due);
        }
        return false;
    }

    private BatchBuilder BeginNext()
    {
        LastProposed = LastProposed.Next;
        return new BatchBuilder(core.Config, core.Format, core.Log.GetOrAdd(LastProposed, core.View.Current));
    }

    private void ProposeBatch()
    {
        BatchBuilder batch = BeginNext();
        int max = core.Config.MaxBatchRequests, share = Math.Max(1, max / ShareOfBatch);
        Array.Clear(_itemsOfClient);
        _bulkWaits = false;
        bool suspectsFirst = _spacing.IsSuspectsTurn(LastProposed);
        if (suspectsFirst)
        {
            Fill(ref batch, pending.Suspects, share, int.MaxValue, ShareOfBatch);
        }
        bool suspectsTookRoom = batch.SeparateBytes > 0 && _spacing.AllowsBulk(LastProposed);
        if (pending.Queue.UnorderedCount > max - batch.Entry.ItemCount)
        {
            Fill(ref batch, pending.Queue, max, share, 1);
        }
        Fill(ref batch, pending.Queue, max, int.MaxValue, 1);
        if (!suspectsFirst)
        {
            Fill(ref batch, pending.Suspects, share, int.MaxValue, ShareOfBatch);
        }
        if (batch.Entry.ItemCount == 0 && !_bulkWaits)
        {
            // None of the waiting requests may be ordered.
            LastProposed -= 1;
            return;
        }
        if (batch.Entry.HasBulk)
        {
            _spacing.NoteBulk(LastProposed, batch.SeparateBytes);
        }
        if (suspectsTookRoom && (_bulkWaits || batch.Entry.HasBulk))
        {
            _spacing.NoteSuspectsWentFirst(LastProposed, ShareOfBatch);
        }
        Send(ref batch, MustBeRevocable() ? PrePrepareFlags.Revocable : PrePrepareFlags.None);
    }

    /// <summary>Otherwise a client with wrong MACs could end the view while a backup is down.</summary>
    private bool MustBeRevocable() => core.Quorums.Lying > 0 && !core.Format.Signed
        && !core.Turnout.IsFullSince(core.NowMicros - core.Timeouts.TimeoutMicros)
        && machine.TryRead(static m => m.Replies.Version) >= ProtocolFeatures.RevocableProposals;

    /// <summary>Adds requests in order of arrival while there is room. One always fits an empty batch.</summary>
    /// <param name="maxOfClient">Skips the requests of a client that has so many in the batch.</param>
    /// <param name="part">Fills at most one part in so many of the bytes.</param>
    private void Fill(ref BatchBuilder batch, RequestQueue queue, int maxItems, int maxOfClient, int part)
    {
        StoredRequest? next = queue.FirstUnordered;
        while (next is { } request && batch.Entry.ItemCount < maxItems)
        {
            next = request.Next;
            if (request.Ordered || _itemsOfClient[request.ClientIndex] >= maxOfClient
                || request.OrderableMicros > core.NowMicros
                || (PacedTraffic.IsPaced(request) && pacer.NextDueMicros() > core.NowMicros))
            {
                continue;
            }
            if (!authenticator.MayOrder(request))
            {
                core.Inbox.Drop(DropReason.Unsigned, core.Config.RequesterAt(request.ClientIndex));
                pending.Remove(request);
                continue;
            }
            if (request.IsBulk && !_spacing.AllowsBulk(batch.Entry.Seq))
            {
                // Others use the numbers in between.
                _bulkWaits = true;
                continue;
            }
            if (!Fits(batch, request, part))
            {
                _bulkWaits |= request.IsBulk;
                return;
            }
            _itemsOfClient[request.ClientIndex]++;
            Add(ref batch, request);
            queue.MarkOrdered(request);
        }
    }

    private bool Fits(in BatchBuilder batch, StoredRequest request, int part)
    {
        int size = BatchBuilder.SizeOf(request);
        if (batch.PayloadBytes + batch.SeparateBytes + size > MaxBatchBytes)
        {
            return false;
        }
        return batch.Entry.ItemCount == 0 || (request.IsBulk && batch.SeparateBytes == 0) || (batch.IsSeparate(request)
            ? batch.SeparateBytes + size <= _spacing.SeparateBytes / part
            : batch.InlineBytes + size <= core.Config.MaxBatchInlineBytes / part);
    }

    private void Add(ref BatchBuilder batch, StoredRequest request)
    {
        if (batch.IsSeparate(request) && authenticator.PenaltyOf(request.ClientIndex).Withholds(core.NowMicros))
        {
            core.Outbox.Forward(request.Message);
        }
        batch.Add(request);
    }

    private void Send(ref BatchBuilder batch, PrePrepareFlags flags)
    {
        LogEntry entry = batch.Entry;
        long timeNanos = time.Propose(core.Clock.Now);
        time.Accept(timeNanos, core.Clock.Now);
        Digest digest = _digest.Of(entry, timeNanos);
        Span<byte> message = entry.PrePrepareBuffer(PrePrepare.SizeFor(batch.PayloadBytes, core.Format));
        int size = PrePrepare.WriteHeader(message, core.Format, core.View.Current, entry.Seq, timeNanos, digest,
            entry.ItemCount, core.Id, batch.PayloadBytes, flags);
        entry.SetPrePrepare(size, digest, timeNanos);
        entry.AdoptFlags(flags);
        entry.MarkPrePrepared();
        core.Outbox.Authenticate(message[..size], PrePrepare.HeaderBytes);
        pacer.OnProposed(entry);
        agreement.CastFirstVote(Ballot.Proposal, entry);
        agreement.Advance(entry);
    }
}
