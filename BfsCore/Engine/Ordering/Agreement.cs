using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Agreement on a batch (§2.3.3, §3.2.2): accepts PRE-PREPAREs and counts votes. The rule says when they suffice.
/// </summary>
internal sealed class Agreement(ReplicaCore core, StateMachine machine, RequestAuthenticator authenticator,
    BatchReader batches, AgreedTime time, RequestsAwaitingKeys awaitingKeys, MissingBodies bodies, ICommitRule rule,
    Reservations reservations, StatusSchedule schedule)
{
    /// <summary>
    /// A batch that is voted for must fit one message in a later view, with this room for signed copies of its
    /// requests. Correct primaries stay far below.
    /// </summary>
    private const int SpareBytes = 64 * 1024;

    /// <summary>At least the number of PRE-PREPAREs in the log that lack a request or its authentication.</summary>
    public int IncompleteBatches { get; private set; }

    public void OnPrePrepare(ReadOnlySpan<byte> message)
    {
        if (!PrePrepare.TryParse(message, core.Format, out PrePrepare prePrepare)
            || prePrepare.RequestCount > core.Config.MaxBatchRequests)
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        ReplicaId from = prePrepare.Primary;
        if (!core.View.Accepts(prePrepare.View))
        {
            core.Inbox.Drop(DropReason.WrongView, from);
            return;
        }
        if (from != core.View.Primary || core.View.IsPrimary)
        {
            core.Inbox.Drop(DropReason.NotFromPrimary, from);
            return;
        }
        if (!core.Inbox.Verify(from, prePrepare.Header, prePrepare.Authenticator)
            || !IsInsideWaterMarks(prePrepare.Seq, from))
        {
            return;
        }
        if (prePrepare.Seq <= core.View.DecidedThrough)
        {
            core.Inbox.Drop(DropReason.Conflicting, from);
            return;
        }
        OnProposal(core.Log.GetOrAdd(prePrepare.Seq, core.View.Current), prePrepare);
    }

    public void OnPrepare(ReadOnlySpan<byte> message)
    {
        if (AcceptVote(message, MessageTag.Prepare, out Vote vote) is not { } entry)
        {
            return;
        }
        if (vote.Replica == core.View.Primary || !entry.Prepares.Add(vote.Replica, vote.Digest, vote.Authenticator))
        {
            DropSecondVote(entry.Prepares, MessageTag.Prepare, vote);
            return;
        }
        Receipts.Collect(entry.Receipts, vote.Replica, vote.Authenticator);
        core.Turnout.NoteVote(vote.Replica, vote.Seq, core.NowMicros);
        if (entry.HasPrePrepare && vote.Digest != entry.Digest)
        {
            rule.NoteOtherPrepare(entry, vote.Replica);
        }
        PrepareIfAuthentic(entry);
        Advance(entry);
    }

    public void OnCommit(ReadOnlySpan<byte> message)
    {
        if (AcceptVote(message, MessageTag.Commit, out Vote vote) is not { } entry)
        {
            return;
        }
        if (!entry.Commits.Add(vote.Replica, vote.Digest))
        {
            DropSecondVote(entry.Commits, MessageTag.Commit, vote);
            return;
        }
        if (entry.Committed && vote.Digest != entry.Digest)
        {
            core.Observations.CheckCommits(entry, 1UL << vote.Replica.Value);
        }
        Advance(entry);
    }

    /// <summary>Proposes or prepares a batch.</summary>
    public void CastFirstVote(Ballot ballot, LogEntry entry, bool piggyback = true)
    {
        rule.NoteAccepted(entry);
        core.Voter.Cast(ballot, entry, piggyback);
    }

    /// <summary>Completes the certificates that an entry's votes allow.</summary>
    public void Advance(LogEntry entry) => rule.Advance(entry);

    /// <summary>Gives a request to the batches that lack it, or its authentication (condition 3 of §3.2.2).</summary>
    public void Supply(in Request request, int requester, bool authentic)
    {
        for (SeqNum seq = machine.LastCommitted.Next; seq <= core.Marks.High; seq = seq.Next)
        {
            if (FindIncomplete(seq) is { } entry && TrySupply(entry, request, requester, authentic))
            {
                bodies.NoteSupplied(seq, request);
                PrepareIfAuthentic(entry);
                EndDisputeIfAuthentic(entry);
            }
        }
    }

    /// <summary>A MAC that was wrong under a client's old keys may be right under its new ones.</summary>
    public void OnNewClientKeys(int client)
    {
        awaitingKeys.OnNewKeys(client);
        for (SeqNum seq = machine.LastCommitted.Next; seq <= core.Marks.High && IncompleteBatches > 0; seq = seq.Next)
        {
            if (FindIncomplete(seq) is not { } entry)
            {
                continue;
            }
            foreach (ref BatchItem item in entry.Items)
            {
                item.Authentic |= item.ClientIndex == client && item.Present
                    && entry.TryGetRequest(item, core.Format, out Request request)
                    && authenticator.HasRightMac(request, client);
            }
            PrepareIfAuthentic(entry);
            EndDisputeIfAuthentic(entry);
        }
    }

    /// <summary>The replica resumes voting, first for the batches that it followed without a vote.</summary>
    public void VoteForFollowedBatches()
    {
        for (SeqNum seq = core.Marks.Low.Next; core.View.IsActive && seq <= core.Marks.High; seq = seq.Next)
        {
            if (core.EntryInView(seq) is { PrePrepared: true } entry)
            {
                CastFirstVote(Ballot.Prepare, entry, piggyback: false);
                if (entry.Prepared)
                {
                    core.Voter.Cast(Ballot.Commit, entry, piggyback: false);
                }
                Advance(entry);
            }
        }
    }

    /// <summary>After a key refresh: discards others' votes, unless their certificate is complete (§4.3.1).</summary>
    public void DiscardIncompleteCertificates()
    {
        for (SeqNum seq = core.Marks.Low.Next; seq <= core.Marks.High; seq = seq.Next)
        {
            if (core.EntryInView(seq) is { } entry)
            {
                DiscardIncompleteCertificates(entry);
            }
        }
    }

    public void LeaveView() => IncompleteBatches = 0;

    /// <summary>After the log or the state was replaced.</summary>
    public void Recount() => IncompleteBatches = CountIncomplete();

    public int CountIncomplete()
    {
        int count = 0;
        SeqNum last = SeqNum.Min(core.Marks.High, core.Log.Highest);
        for (SeqNum seq = machine.LastCommitted.Next; seq <= last; seq = seq.Next)
        {
            count += FindIncomplete(seq) is null ? 0 : 1;
        }
        return count;
    }

    private LogEntry? FindIncomplete(SeqNum seq) =>
        core.EntryInView(seq) is { HasPrePrepare: true, PrePrepared: false } entry ? entry : null;

    private void OnProposal(LogEntry entry, in PrePrepare prePrepare)
    {
        bool other = entry.HasPrePrepare && entry.Digest != prePrepare.Digest;
        bool reproposed = prePrepare.IsReproposal;
        if (entry.Unconfirmed && !other)
        {
            entry.Confirm();
            Advance(entry);
            return;
        }
        if (entry.PrePrepared || (other && !reproposed))
        {
            core.Inbox.Drop(other ? DropReason.Conflicting : DropReason.Duplicate, prePrepare.Primary);
            if (other && !reproposed && !entry.IsReproposal)
            {
                core.Observations.OnEquivocation(prePrepare.Primary, MessageTag.PrePrepare, entry.View, entry.Seq);
            }
            return;
        }
        if (other)
        {
            // This replica has not prepared the first proposal and now never will (§3.2.2).
            entry.DropPrePrepare(core.Pool);
            IncompleteBatches--;
        }
        if (entry.HasPrePrepare)
        {
            Reauthenticate(entry, prePrepare);
        }
        else if (IsTimeAcceptable(entry, prePrepare))
        {
            Accept(entry, prePrepare);
        }
        else
        {
            core.Inbox.Drop(DropReason.BadTime, ShowsClockSkew(prePrepare) ? prePrepare.Primary.Value : null);
        }
    }

    /// <summary>
    /// The same batch again, perhaps with right MACs, or with requests that a changed copy hid. The primary is not
    /// about to replace it.
    /// </summary>
    private void Reauthenticate(LogEntry entry, in PrePrepare prePrepare)
    {
        entry.EndDispute();
        PrePrepare.EntryReader reader = prePrepare.Entries(core.Format);
        for (int i = 0; i < entry.ItemCount && reader.Next(); i++)
        {
            ref BatchItem item = ref entry.Items[i];
            // No digest covers the client that the first copy named, so its key must not authenticate this one.
            int requester = core.Config.RequesterIndex(reader.Client, reader.Slot);
            if (item.Authentic || reader.Digest != item.Digest || requester < 0)
            {
                continue;
            }
            if (reader.InlineBytes > 0)
            {
                SupplyInline(entry, prePrepare.Payload.Slice(reader.InlineOffset, reader.InlineBytes), requester);
            }
            else if (!item.Present)
            {
                (item.ClientIndex, item.Slot) = (requester, reader.Slot);
                batches.FindBody(entry, ref item);
            }
        }
        PrepareIfAuthentic(entry);
    }

    /// <summary>
    /// The proposed time must agree with this replica's clocks (§5.4, pitfall 11). A batch with f+1 votes satisfied a
    /// correct replica when it was new, and may be older by now. The primary counts among them only for a time that
    /// lags: it can make one backup lenient, by leaving it out for a while.
    /// </summary>
    private bool IsTimeAcceptable(LogEntry entry, in PrePrepare prePrepare)
    {
        bool lags = time.Lags(prePrepare.TimeNanos, core.Clock.Now);
        int prepares = lags ? Math.Max(1, core.Quorums.RestOfWeak) : core.Quorums.Weak;
        return time.IsAcceptable(prePrepare.TimeNanos, core.Clock.Now)
            || entry.Prepares.Count(prePrepare.Digest) >= prepares
            || entry.Commits.Count(prePrepare.Digest) >= core.Quorums.Weak;
    }

    /// <summary>
    /// A replica that catches up also refuses times of correct clocks: those of retransmitted proposals, and current
    /// ones that seem to jump ahead of them.
    /// </summary>
    private bool ShowsClockSkew(in PrePrepare prePrepare)
    {
        long now = core.Clock.Now.WallNanos, skew = core.Settings.MaxClockSkewMillis * 1_000_000L;
        return (prePrepare.TimeNanos < now - skew || prePrepare.TimeNanos > now + skew)
            && !core.PeerMonitor.HasCommitted(prePrepare.Primary, prePrepare.Seq);
    }

    private void Accept(LogEntry entry, in PrePrepare prePrepare)
    {
        BfsAssert.That(!entry.HasPrePrepare && !entry.PrePrepared);
        if (!batches.TryRead(entry, prePrepare))
        {
            entry.DropPrePrepare(core.Pool);
            core.Inbox.Drop(DropReason.Malformed, prePrepare.Primary);
            return;
        }
        if (entry.Seq > machine.LastCommitted)
        {
            // A batch that arrives again after its commit says nothing about the primary's clock.
            time.Accept(prePrepare.TimeNanos, core.Clock.Now);
        }
        entry.AdoptFlags(prePrepare.Flags);
        Receipts.Collect(entry.Receipts, prePrepare.Primary, prePrepare.Authenticator);
        IncompleteBatches++;
        awaitingKeys.AddFrom(entry);
        PrepareIfAuthentic(entry);
        bodies.Watch(entry);
    }

    private void SupplyInline(LogEntry entry, ReadOnlySpan<byte> message, int requester)
    {
        Request request = Request.Parse(message, core.Format);
        if (request.DigestIsRight())
        {
            _ = TrySupply(entry, request, requester, authenticator.IsAuthenticInBatch(request, requester));
        }
    }

    private bool TrySupply(LogEntry entry, in Request request, int requester, bool authentic)
    {
        bool found = false;
        foreach (ref BatchItem item in entry.Items)
        {
            if (item.Digest != request.Digest || (item.Present && item.Authentic)
                || (!item.Present && !entry.HasRoomFor(request.Message.Length)))
            {
                continue;
            }
            found = true;
            item.Authentic |= authentic;
            if (!item.Present)
            {
                // No digest covers the client that the PRE-PREPARE names: a faulty primary may vary it per backup.
                (item.ClientIndex, item.Slot) = (requester, request.Slot);
                item.Body = core.Pool.Keep(request, requester, authentic);
            }
        }
        return found;
    }

    /// <summary>
    /// A backup prepares once the whole batch is here and authentic: each request by condition 1 or 3 of §3.2.2, or all
    /// by condition 2, because f other backups have prepared it.
    /// </summary>
    private void PrepareIfAuthentic(LogEntry entry)
    {
        if (!core.View.Accepts(entry.View) || !entry.HasPrePrepare || entry.PrePrepared || core.View.IsPrimary
            || !entry.Complete || !((entry.ItemsAuthentic && !entry.IsDisputed) || IsVouchedFor(entry))
            || BatchMessage.HeaderBytes + entry.WholeBytes + SpareBytes
                > (entry.HasBulk ? BulkLimits.MaxMessageBytes : Limits.MaxMessageBytes)
            || !reservations.MayVoteFor(entry))
        {
            return;
        }
        entry.MarkPrePrepared(core.NowMicros);
        IncompleteBatches--;
        awaitingKeys.AddFrom(entry);
        CastFirstVote(Ballot.Prepare, entry);
        Advance(entry);
    }

    /// <summary>The primary repeats the proposal after the next status, whose backoff may outlast the timer.</summary>
    private void EndDisputeIfAuthentic(LogEntry entry)
    {
        if (entry.IsDisputed && !entry.PrePrepared && entry.Complete && entry.ItemsAuthentic)
        {
            schedule.Hasten();
        }
    }

    private bool IsVouchedFor(LogEntry entry) =>
        entry.Prepares.Count(entry.Digest, except: core.View.SelfAndPrimary) >= core.Quorums.RestOfWeak;

    private LogEntry? AcceptVote(ReadOnlySpan<byte> message, MessageTag tag, out Vote vote)
    {
        if (!Vote.TryParse(message, tag, core.Format, out vote))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return null;
        }
        if (!core.View.Accepts(vote.View))
        {
            core.Inbox.Drop(DropReason.WrongView, vote.Replica);
            return null;
        }
        return core.Inbox.Verify(vote.Replica, vote.Header, vote.Authenticator)
            && IsInsideWaterMarks(vote.Seq, vote.Replica) ? core.Log.GetOrAdd(vote.Seq, core.View.Current) : null;
    }

    private void DropSecondVote(VoteSet votes, MessageTag tag, in Vote vote)
    {
        core.Inbox.Drop(DropReason.Duplicate, vote.Replica);
        if (votes.Contradicts(vote.Replica, vote.Digest))
        {
            core.Observations.OnEquivocation(vote.Replica, tag, vote.View, vote.Seq);
        }
    }

    private bool IsInsideWaterMarks(SeqNum seq, ReplicaId sender)
    {
        if (core.Marks.Contain(seq))
        {
            return true;
        }
        core.Inbox.Drop(DropReason.OutsideWaterMarks, sender);
        return false;
    }

    private void DiscardIncompleteCertificates(LogEntry entry)
    {
        if (!entry.Prepared)
        {
            entry.Prepares.KeepOnly(core.Id);
            // The PRE-PREPARE is the primary's vote. What a NEW-VIEW decided has a certificate of its own.
            if (entry.HasPrePrepare && !core.View.IsPrimary && entry.Seq > core.View.DecidedThrough)
            {
                if (entry.PrePrepared)
                {
                    entry.AwaitConfirmation();
                }
                else
                {
                    entry.DropPrePrepare(core.Pool);
                    IncompleteBatches--;
                }
            }
        }
        if (!entry.Committed)
        {
            entry.Commits.KeepOnly(core.Id);
        }
    }
}
