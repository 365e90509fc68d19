using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>Decides when a state is fetched, and when that is abandoned (§5.3.2).</summary>
internal sealed class StateTransfers(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointVotes votes,
    StateFetch fetch, ProvisionalCheckpoint provisional, Scrubber scrubber, StateInstaller installer,
    ICheckpointRule rule, CheckpointDoubt doubt)
{
    /// <summary>
    /// Where the last new view starts. f+1 replicas named it, so that view keeps it whatever they say later.
    /// </summary>
    private (SeqNum Seq, Digest Digest) _viewStart;

    /// <summary>The checkpoint that is being fetched; zero if none is.</summary>
    public SeqNum Target => fetch.Checkpoint;

    /// <summary>Only a cold restart throws fetched pages away, and the former state must still be of use.</summary>
    public bool MayAbandon => (core.Mode.IsAfterColdRestart || fetch.Pages == 0) && !machine.Diverged
        && core.Marks.Floor <= core.Marks.Stable;

    /// <summary>
    /// Starts a transfer if f+1 replicas announce a checkpoint that the log cannot reach: above the high water mark, or
    /// any later one if this replica is stuck; or if a new view starts from one that is not here (§3.2.4).
    /// </summary>
    public void Consider(bool stuck)
    {
        doubt.Review();
        SeqNum beyond = stuck || machine.IsInDoubt ? machine.LastCommitted : core.Marks.High;
        if (machine.Diverged || core.Marks.Floor > machine.LastCommitted)
        {
            beyond = new SeqNum(Math.Max(core.Marks.Low.Value - 1, 0));
        }
        bool found = rule.TryFindTarget(beyond, out SeqNum seq, out Digest digest);
        if (!found && core.Config.Origin is { } origin && beyond < Origin.Checkpoint
            && votes.Announcers(Origin.Checkpoint, origin.Root) != 0)
        {
            // The cluster file vouches for it.
            (found, seq, digest) = (true, Origin.Checkpoint, origin.Root);
        }
        bool startsView = _viewStart.Seq > machine.LastCommitted && _viewStart.Seq > Target;
        if (_viewStart.Seq > seq)
        {
            (found, seq, digest) = (true, _viewStart.Seq, _viewStart.Digest);
        }
        if (!found)
        {
            return;
        }
        if (machine.IsBeingReplaced)
        {
            fetch.Offer(seq, digest, isUrgent: startsView);
        }
        else
        {
            Prepare();
            core.Events.StateTransferStarted(seq, fetch.NeedsRepair);
            fetch.Begin(seq, digest);
        }
        InstallIfComplete();
    }

    /// <summary>Fetches the checkpoint that a view starts from, from the replicas whose VIEW-CHANGE names it.</summary>
    public void FetchViewStart(SeqNum checkpoint, in Digest digest, IEnumerable<ReplicaId> holders)
    {
        foreach (ReplicaId holder in holders)
        {
            votes.AddNamed(checkpoint, holder, digest, core.Marks.Low);
        }
        _viewStart = (checkpoint, digest);
        doubt.NoteFetchOfStart(checkpoint);
        Consider(stuck: true);
    }

    public void ForgetViewStart() => _viewStart = default;

    /// <summary>
    /// Its holders may have discarded the checkpoint after a power failure. If one still has it, it is announced again.
    /// </summary>
    public void Abandon()
    {
        core.Events.StateTransferAbandoned(fetch.Checkpoint);
        fetch.Abandon();
        machine.RollBack(core.Marks.Stable);
        machine.BecomeWhole();
        votes.KeepOnly(core.Id);
    }

    public void OnMetaData(ReadOnlySpan<byte> message)
    {
        if (!MetaData.TryParse(message, core.N, out MetaData metaData))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        fetch.OnMetaData(metaData);
        InstallIfComplete();
    }

    public void OnData(ReadOnlySpan<byte> message)
    {
        if (!Data.TryParse(message, out Data data))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        fetch.OnData(data);
        InstallIfComplete();
    }

    public void Tick()
    {
        if (fetch.ShouldGiveUp && MayAbandon)
        {
            Abandon();
            return;
        }
        if (fetch.IsStalled)
        {
            Consider(stuck: true);
        }
        fetch.Tick();
        InstallIfComplete();
    }

    /// <summary>The digest tree must describe the pages: rolls back, and rehashes a diverged state (§5.3.3).</summary>
    private void Prepare()
    {
        machine.BeginReplacement();
        machine.RollBack(core.Marks.Stable);
        provisional.DiscardAbove(core.Marks.Stable);
        if (pages.IsDamaged)
        {
            scrubber.DiscardDamaged();
        }
        else if (machine.Diverged && pages.IsTrusted)
        {
            core.Counters.PagesDamaged += pages.RecomputeDigestsOfMemory();
        }
    }

    private void InstallIfComplete()
    {
        if (fetch.TryFinish(out StateTransferReport report))
        {
            doubt.Judge(report.Checkpoint);
            installer.Install(report);
        }
    }
}
