using BfsCore.Engine.Administration;
using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Engine.Execution;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Restart;

/// <summary>
/// Replays the write-ahead log at startup. Committed batches are executed again, from the saved image on. If the log
/// may have lost its tail, other replicas may have lost more. The batches after the last stable checkpoint are then
/// retained without being executed, in case a new view selects them.
/// </summary>
internal sealed class LogReplay(ReplicaCore core, PagedState pages, StateMachine machine, RetainedBatches retained,
    StableCertificates certificates, DecidedBatches decided, DurabilityMark mark, MemberOperation members,
    StableCheckpoints stable, BatchExecutor executor, CatchUp catchUp, VoteReplay votes, CheckpointDoubt doubt)
{
    /// <summary>Committed batches that have been read and not executed yet.</summary>
    private readonly RetainedBatches _committed = new();

    /// <returns>What is wrong with the log, or null. Damaged records are skipped and counted.</returns>
    public string? Run()
    {
        (bool lostVotes, bool blank) = (!core.Mode.IsVoting, core.Mode.IsBlank);
        SeqNum image = core.Marks.Stable;
        int damaged = 0, records = 0;
        core.Mode.BeginReplay();
        core.Ports.Log.Read(record =>
        {
            records++;
            if (!VoteRecord.TryParse(record, out VoteRecord parsed) || !Apply(parsed))
            {
                damaged++;
            }
        });
        // A checkpoint is logged as stable before it is saved: a log that lacks the image's is an old copy.
        bool isOldLog = records > 0 && core.Marks.Floor < image;
        // Under --vote in a Byzantine cluster, a replica that lacks its state starts non-voting. Only then does it
        // believe a single other replica, which may have the last copy of the state.
        bool needsSurvivor = core.Mode.IsForced && core.Quorums.Lying > 0
            && (machine.Diverged || core.Marks.Floor > machine.LastCommitted);
        if (lostVotes || isOldLog || needsSurvivor)
        {
            core.Mode.StopVoting();
            if (blank || records == 0)
            {
                core.Mode.BecomeBlank();
            }
        }
        Finish();
        return damaged > 0 ? $"{damaged} of {records} records of the vote log make no sense" : null;
    }

    private void Finish()
    {
        if (core.Mode.IsVoting)
        {
            catchUp.ExecuteLogged(_committed, _committed.Last);
        }
        else
        {
            retained.Take(_committed);
            core.Mode.SetProvisional(default);
        }
        retained.DropThrough(machine.LastCommitted);
        // Cap the mark at the batches known here. The record that lowered it may be lost, and logs of earlier builds
        // have no such record.
        SeqNum known = SeqNum.Max(retained.Last, SeqNum.Max(machine.LastCommitted, core.Marks.Low));
        mark.Restore(SeqNum.Min(mark.Seq, known), mark.View);
        // Restore a doubt only if no batches are retained: it would block them, and they may be the last copy. The next
        // view judges the state again.
        if (retained.Last <= machine.LastCommitted)
        {
            doubt.EndReplay();
        }
        votes.FillMessageLog();
        while (executor.TryAdvance())
        {
        }
        votes.CheckStoredView();
        core.Mode.EndReplay();
        if (!core.Mode.IsVoting)
        {
            core.Wal.NonVoting();
        }
        decided.PrePrepareAll();
    }

    private bool Apply(in VoteRecord record)
    {
        if (record.Kind is VoteRecordKind.Base or VoteRecordKind.Prepared or VoteRecordKind.Committed
            or VoteRecordKind.Stable)
        {
            machine.RaiseReadsFrom(record.Seq);
        }
        switch (record.Kind)
        {
            case VoteRecordKind.PrePrepared:
                return votes.OnPrePrepared(record);
            case VoteRecordKind.OldBatch:
                return votes.OnOldBatch(record);
            case VoteRecordKind.Left or VoteRecordKind.HeldBack:
                return votes.OnLeft(record);
            case VoteRecordKind.Entered:
                return votes.OnEntered(record, retained);
            case VoteRecordKind.Member:
                return members.Replay(record);
            default:
                ApplyMark(record);
                return true;
        }
    }

    private void ApplyMark(in VoteRecord record)
    {
        var batch = new ViewChangeEntry(record.Seq, record.Digest, record.View);
        switch (record.Kind)
        {
            case VoteRecordKind.Base:
                OnBase(record);
                break;
            case VoteRecordKind.Prepared:
                votes.OnPrepared(record);
                break;
            case VoteRecordKind.Retreated:
                votes.OnRetreated(record.View);
                break;
            case VoteRecordKind.LastEntered:
                core.View.RestoreLastEntered(record.View, record.Seq);
                if (core.ReceiptKey.IsInUse && record.Proof(sizeof(long)) is { Length: > 0 } start)
                {
                    core.View.RestoreStart(new SeqNum(BitConverter.ToInt64(start)), record.Digest);
                }
                break;
            case VoteRecordKind.Committed:
                _committed.Add(batch);
                break;
            case VoteRecordKind.Retained:
                retained.Add(batch);
                break;
            case VoteRecordKind.Undone:
                _committed.DropAbove(record.Seq);
                break;
            case VoteRecordKind.Checkpoint:
                (_committed.TryFind(record.Seq, out _) ? _committed : retained)
                    .AddCheckpoint(record.Seq, record.Digest);
                break;
            case VoteRecordKind.Stable:
                OnStable(record);
                break;
            case VoteRecordKind.ReceiptEra:
                core.ReceiptEra.Restore(record.Seq);
                break;
            case VoteRecordKind.Durable:
                mark.Restore(record.Seq, record.View);
                break;
            default:
                ApplyMode(record);
                break;
        }
    }

    private void ApplyMode(in VoteRecord record)
    {
        switch (record.Kind)
        {
            case VoteRecordKind.Blank:
                core.Mode.BecomeBlank();
                break;
            case VoteRecordKind.NonVoting:
                retained.Take(_committed);
                core.Mode.StopVoting(record.Seq);
                break;
            case VoteRecordKind.NonVotingThrough:
                core.Mode.StopVoting(record.Seq);
                break;
            case VoteRecordKind.Voting or VoteRecordKind.ColdRestart:
                core.Mode.ResumeVoting();
                core.Mode.Enter(record.Kind == VoteRecordKind.Voting ? ColdRestart.None : ColdRestart.AwaitingCommit);
                break;
            case VoteRecordKind.FetchedStart:
                doubt.NoteFetchOfStart(record.Seq);
                break;
            case VoteRecordKind.InDoubt:
                doubt.Replay(record);
                break;
            default:
                BfsAssert.That(record.Kind == VoteRecordKind.Provisional);
                core.Mode.SetProvisional(record.Seq);
                break;
        }
    }

    private void OnBase(in VoteRecord record)
    {
        SeqNum seq = record.Seq;
        votes.OnBase(record.View);
        core.Marks.RaiseFloor(seq);
        certificates.Replay(record);
        if (seq == core.Marks.Stable && seq == machine.LastExecuted && seq.Value > 0)
        {
            // The log begins at the image's checkpoint, so its first record has the digest that the image must have.
            if (!record.Digest.IsZero && record.Digest != pages.CheckpointDigest(seq))
            {
                machine.MarkDiverged();
            }
        }
        else if (machine.Diverged && seq.Value == 0 && !pages.IsTrusted && !pages.IsPartial && !pages.Audit.IsLarge)
        {
            // The image is unusable, but the log has everything since the initial state, which is all zeros: start from
            // there. A large image cannot stem from such a log. It was being fetched and is mostly right, so it is
            // kept.
            pages.Blank();
            machine.BecomeWhole();
        }
    }

    private void OnStable(in VoteRecord record)
    {
        SeqNum seq = record.Seq;
        certificates.Replay(record);
        core.Marks.RaiseFloor(seq);
        catchUp.ExecuteLogged(_committed, seq);
        _committed.DropThrough(seq);
        retained.DropThrough(seq);
        votes.OnStable(seq);
        if (seq <= core.Marks.Stable || seq > machine.LastCommitted || !pages.HasCheckpoint(seq))
        {
            return;
        }
        if (pages.CheckpointDigest(seq) == record.Digest)
        {
            stable.MakeStable(seq);
        }
        else
        {
            machine.MarkDiverged();
        }
    }
}
