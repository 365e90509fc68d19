using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>
/// The second half of a view change (§3.2.4): the new primary decides what the view starts with, and backups verify
/// that decision. Both apply the same pure rule.
/// </summary>
internal sealed class NewViews(ReplicaCore core, OldBatches oldBatches, DecidedBatches decided, ViewChangeProofs proofs,
    ViewChangeStore store, ViewChangeStatus status, IViewStart start, ViewEntry entry, ICommitRule commitRule,
    INewViewRule rule)
{
    /// <summary>This replica's NEW-VIEW for the current view, if it may be sent.</summary>
    public byte[]? OwnDecision => core.View.IsPrimary && !(commitRule.ProposalIsFinal && decided.Missing.Count > 0)
        ? core.View.NewViewMessage : null;

    /// <summary>Takes the view change as far as the messages that have arrived allow.</summary>
    public void Advance()
    {
        if (core.View.IsActive)
        {
            return;
        }
        if (store.CountLeft >= core.Quorums.Quorum)
        {
            core.Timeouts.ExpectNewView(core.NowMicros);
        }
        if (core.View.IsPrimary && core.Mode.IsVoting && !core.View.IsRevisited)
        {
            TryDecide([.. Enumerable.Range(0, core.N).Where(IsCertified)]);
        }
        else
        {
            TryVerify();
        }
    }

    public void OnNewView(ReadOnlySpan<byte> message)
    {
        if (!NewView.TryParse(message, core.Config, out NewView newView)
            || newView.Primary != newView.View.Primary(core.N))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (newView.View != core.View.Current || core.View.IsActive || core.View.IsPrimary
            || core.View.NewViewMessage is not null)
        {
            core.Inbox.Drop(DropReason.WrongView, newView.Primary);
            return;
        }
        if (core.Inbox.Verify(newView.Primary, newView.Header, newView.Authenticator(core.Format)))
        {
            core.View.SetNewView(message.ToArray());
            core.Agenda.PostViewChangeInput();
        }
    }

    /// <summary>A VIEW-CHANGE counts with 2f-1 acknowledgments of others (§3.2.4), or a signature (§2.3.5).</summary>
    private bool IsCertified(int replica) => store[replica] is var record && record.IsFor(core.View.Current)
        && (core.Format.Signed || replica == core.Id.Value
            || record.Acks.Count(record.Identity, except: (1UL << replica) | (1UL << core.Id.Value))
                >= core.Quorums.ViewChangeAcks);

    private void TryDecide(int[] certified)
    {
        List<ViewChangeFacts> s = [.. certified.Select(j => store[j].Facts!)];
        if (s.Count < core.Quorums.Quorum || !rule.TryChooseCheckpoint(s, out SeqNum checkpoint, out Digest state))
        {
            return;
        }
        decided.WantNothing();
        SeqNum last = rule.HighestUseful(s, checkpoint, core.Config.LogSize);
        if (last > core.Marks.High)
        {
            // The decision is this replica's PRE-PREPARE for all its batches, and it could not log those above its
            // marks: a later view might find nobody to vouch for what prepared.
            start.Fetch(s, checkpoint, state);
            if (start.MayNeedActiveView(checkpoint, state))
            {
                TryDecideInsideMarks(certified);
            }
            return;
        }
        if (ChooseBatches(s, checkpoint, last) is not { } batches)
        {
            return;
        }
        List<ViewChangeEntry> named =
            [.. certified.Select(j => new ViewChangeEntry(new SeqNum(j), store[j].Identity, default))];
        byte[] message = new byte[NewView.SizeFor(named.Count, batches.Count, core.Format)];
        NewView.Write(message, core.Format, core.View.Current, checkpoint, state, core.Id, named, batches,
            proofs.SignPrePrepares(checkpoint, batches));
        SyncEntry();
        if (!commitRule.ProposalIsFinal)
        {
            core.Outbox.Multicast(message, NewView.HeaderBytes);
        }
        core.View.SetNewView(message);
        bool isValid = core.View.TryGetNewView(out NewView newView);
        BfsAssert.That(isValid);
        entry.Enter(newView, s);
        if (commitRule.ProposalIsFinal && OwnDecision is not null)
        {
            core.Outbox.Multicast(message, NewView.HeaderBytes);
        }
    }

    /// <summary>A liar may have invented the entries above the marks. Any quorum's decision is safe.</summary>
    private void TryDecideInsideMarks(int[] certified)
    {
        int[] inside = [.. certified.Where(j => store[j].Facts!.Prepared.All(p => p.Seq <= core.Marks.High))];
        if (inside.Length < certified.Length)
        {
            TryDecide(inside);
        }
    }

    /// <returns>Null while more VIEW-CHANGEs or batches are needed.</returns>
    private List<ViewChangeEntry>? ChooseBatches(List<ViewChangeFacts> s, SeqNum checkpoint, SeqNum last)
    {
        var batches = new List<ViewChangeEntry>();
        for (SeqNum seq = checkpoint.Next; seq <= last; seq = seq.Next)
        {
            if (rule.TryChoose(s, seq, oldBatches.Has, out Digest digest))
            {
                batches.Add(new ViewChangeEntry(seq, digest, default));
            }
            else if (rule.TryFindWanted(s, seq, out digest))
            {
                decided.Want(seq, digest);
            }
            else
            {
                return null;
            }
        }
        status.RequestMissingBatches();
        return decided.Missing.Count == 0 ? batches : null;
    }

    /// <summary>
    /// Enters the view when the named VIEW-CHANGEs are here and support the decision; if not, leaves it.
    /// </summary>
    private void TryVerify()
    {
        if (!core.View.TryGetNewView(out NewView newView))
        {
            return;
        }
        var s = new List<ViewChangeFacts>();
        for (int i = 0; i < newView.ViewChangeCount; i++)
        {
            (ReplicaId replica, Digest identity) = newView.ViewChangeAt(i);
            if (store.FindNamed(replica, identity) is not { } facts)
            {
                return;
            }
            s.Add(facts);
        }
        if (IsSupported(newView, s))
        {
            SyncEntry();
            entry.Enter(newView, s);
        }
        else
        {
            core.Agenda.PostLeave(core.View.Current.Next, ViewChangeReason.BadNewView);
        }
    }

    /// <summary>
    /// Nothing leaves before the entry into a view is on disk. A NEW-VIEW has no receipts, and a replica must not
    /// forget what a view in which it has voted dropped from its P.
    /// </summary>
    private void SyncEntry()
    {
        if (core.ReceiptKey.IsInUse || core.Config.SyncVotes)
        {
            core.Gate.Close();
        }
    }

    private bool IsSupported(in NewView newView, List<ViewChangeFacts> s)
    {
        if (s.Count < core.Quorums.Quorum || !rule.TryChooseCheckpoint(s, out SeqNum checkpoint, out Digest state)
            || checkpoint != newView.Checkpoint || state != newView.CheckpointDigest
            || rule.HighestUseful(s, checkpoint, core.Config.LogSize) - checkpoint != newView.BatchCount)
        {
            return false;
        }
        for (int i = 0; i < newView.BatchCount; i++)
        {
            if (!rule.Supports(s, checkpoint + 1 + i, newView.BatchAt(i)))
            {
                return false;
            }
        }
        return proofs.PrePreparesAreSigned(newView);
    }
}
