using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// When backups cannot authenticate a request of a batch, the primary re-proposes the number without it (§3.2.2). No
/// correct replica is to blame, so the view stays.
///
/// Two batches for one number must never both prepare. A correct backup votes for one, so two sets of 2f backups
/// suffice only if the primary is correct and counts for both. It counts for a first proposal that is final, so the
/// second needs 2f+1 backups. It counts for a revocable proposal only by its COMMIT, after which it replaces nothing.
/// The first proposal stays in the primary's Q.
/// </summary>
internal sealed class Reproposals(ReplicaCore core, StateMachine machine, PendingRequests pending,
    RequestAuthenticator authenticator, ViewChangeSets sets, OldBatches oldBatches, Proposer proposer,
    ICommitRule rule)
{
    /// <summary>How long a client has to sign once a quorum cannot authenticate its request.</summary>
    private const long GraceMicros = 30_000;

    private readonly List<(SeqNum Seq, Digest Digest)> _abandoned = [];

    /// <summary>First proposals of the current view that were replaced.</summary>
    public IReadOnlyList<(SeqNum Seq, Digest Digest)> Abandoned => _abandoned;

    /// <summary>
    /// A backup's status names the requests that it cannot authenticate. It then withholds its vote until the primary
    /// repeats the proposal or others vouch for it, so a client that authenticates late cannot split the votes.
    /// </summary>
    public void OnStatus(in StatusActive status)
    {
        BfsAssert.That(core.View.IsPrimary && core.View.IsActive);
        core.Turnout.NoteStatus(status.Replica, proposer.LastProposed,
            core.NowMicros + StatusSchedule.IdleStatusMicros);
        for (SeqNum seq = machine.LastCommitted.Next; seq <= proposer.LastProposed; seq = seq.Next)
        {
            if (core.EntryInView(seq) is not { PrePrepared: true, Prepared: false } entry)
            {
                continue;
            }
            foreach (ref BatchItem item in entry.Items)
            {
                item.DoubtedBy &= ~(1UL << status.Replica.Value);
            }
            for (int i = 0; i < status.MissingCount; i++)
            {
                if (status.IsDoubted(i))
                {
                    NoteUnauthenticated(entry, status.MissingDigest(i), status.Replica);
                }
            }
            ReproposeIfStuck(entry);
        }
    }

    public void Abandon(SeqNum seq, in Digest digest) => _abandoned.Add((seq, digest));

    public void DiscardThrough(SeqNum stable)
    {
        for (int i = _abandoned.Count - 1; i >= 0; i--)
        {
            if (_abandoned[i].Seq <= stable)
            {
                _abandoned.RemoveAt(i);
            }
        }
    }

    public void Clear() => _abandoned.Clear();

    private void NoteUnauthenticated(LogEntry entry, in Digest request, ReplicaId by)
    {
        foreach (ref BatchItem item in entry.Items)
        {
            if (item.Digest != request)
            {
                continue;
            }
            item.DoubtedBy |= 1UL << by.Value;
            if (BitOperations.PopCount(item.DoubtedBy) >= core.Quorums.Weak)
            {
                Suspect(entry, item);
            }
        }
    }

    private void Suspect(LogEntry entry, in BatchItem item)
    {
        if (entry.TryGetRequest(item, core.Format, out Request doubted))
        {
            authenticator.Suspect(item.ClientIndex, doubted);
        }
    }

    private void ReproposeIfStuck(LogEntry entry)
    {
        if (rule.ProposalIsFinal
            || BitOperations.PopCount(entry.Doubters) < core.Quorums.Prepares(withPrimary: entry.IsRevocable))
        {
            return;
        }
        if (entry.RejectedSinceMicros == 0)
        {
            entry.NoteRejected(core.NowMicros);
        }
        else if (core.NowMicros - entry.RejectedSinceMicros >= GraceMicros)
        {
            SuspectAllDoubted(entry);
            sets.Add(entry);
            oldBatches.Keep(entry);
            Abandon(entry.Seq, entry.Digest);
            proposer.Repropose(entry, SiftRequests(entry));
        }
    }

    /// <summary>Requests that each fail at another backup stop a batch too, and would stop the next one.</summary>
    private void SuspectAllDoubted(LogEntry entry)
    {
        foreach (ref BatchItem item in entry.Items)
        {
            if (item.DoubtedBy != 0)
            {
                Suspect(entry, item);
            }
        }
    }

    /// <summary>Drops all unsigned requests of suspects, because a status names only a few.</summary>
    /// <returns>The requests that stay in the batch.</returns>
    private List<StoredRequest> SiftRequests(LogEntry entry)
    {
        var staying = new List<StoredRequest>();
        foreach (ref BatchItem item in entry.Items)
        {
            if (pending.At(item.ClientIndex, item.Slot) is not { } waiting || waiting.Digest != item.Digest)
            {
                continue;
            }
            if (authenticator.MayOrder(waiting))
            {
                staying.Add(waiting);
            }
            else
            {
                pending.Remove(waiting);
            }
        }
        return staying;
    }
}
