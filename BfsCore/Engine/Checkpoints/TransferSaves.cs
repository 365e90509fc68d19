using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Saves a large transfer in steps, as partial states, so that its memory is bounded and a restart continues it. The
/// first step destroys the previous state, so it waits until the others are known to hold a later one.
/// </summary>
internal sealed class TransferSaves(ReplicaCore core, PagedState pages, StateMachine machine, ICheckpointRule rule)
{
    /// <summary>4 MB.</summary>
    private const long MinStepPages = 1024;

    /// <summary>
    /// A step is this fraction (1/n) of what the process has fetched. Larger steps are faster, but a crash can lose two
    /// of them.
    /// </summary>
    private const int StepPart = 24;

    /// <summary>How many of the host's failed saves <see cref="TakeClearingDue"/> has already seen.</summary>
    private int _failuresSeen;

    private IPartialSaves? Host => core.Host.PartialSaves;

    /// <summary>Whether the transfer may change more pages.</summary>
    public bool HasRoom(TransferRounds rounds, ulong holders)
    {
        if (Host is not { } host || host.ContinuesInMemory)
        {
            return true;
        }
        bool awaitsRetry = pages.IsPartial && host.Failures > 0 && !rounds.IsClearing;
        return !awaitsRetry && !IsStepFull(rounds.Transfer, holders);
    }

    /// <summary>
    /// Whether to free the pages that the checkpoint lacks before fetching more, so that the disk need not hold both
    /// states: once in a large round, and again if the disk has filled up all the same.
    /// </summary>
    public bool TakeClearingDue(TransferRounds rounds, ulong holders)
    {
        if (Host is not { } host || rounds.IsClearing)
        {
            return false;
        }
        bool hasFailed = pages.IsPartial && host.Failures > _failuresSeen;
        _failuresSeen = host.Failures;
        if (rounds.ClearedFor.Value == 0)
        {
            return hasFailed || IsStepFull(rounds.Transfer, holders);
        }
        return hasFailed && (rounds.HasLaterTarget || rounds.Transfer.Checkpoint != rounds.ClearedFor);
    }

    public void SaveIfDue(TransferRounds rounds, ulong holders)
    {
        if (Host is not { CanSave: true } host)
        {
            return;
        }
        bool retries = pages.IsPartial && host.Failures > 0 && !rounds.IsClearing;
        if (retries || IsStepFull(rounds.Transfer, holders))
        {
            machine.MarkDiverged();
            pages.KeepPartial();
            rounds.Transfer.Local.OnTreeUpdated();
            core.Counters.PartialSaves++;
            host.Save();
        }
    }

    private bool IsStepFull(StateTransfer transfer, ulong holders)
    {
        long step = Math.Min(Math.Max(MinStepPages, transfer.PagesInstalled / StepPart), Host!.MaxStepPages);
        return transfer.Local.UnsavedPages >= step && MayGiveUpState(transfer.Checkpoint, holders);
    }

    /// <param name="holders">The other replicas that have announced the target, one bit each.</param>
    private bool MayGiveUpState(SeqNum target, ulong holders)
    {
        SeqNum own = core.Marks.Stable;
        if (pages.IsPartial || (!pages.IsTrusted && own.Value == 0) || own < core.Config.FirstCheckpoint)
        {
            // The pages are no checkpoint of this cluster.
            return true;
        }
        int count = BitOperations.PopCount(holders);
        if (core.Mode.BelievesAnyOne)
        {
            // The operator says that no quorum is left, even if one held the target earlier.
            bool canBeginView = own == core.Marks.Low && !(core.Mode.IsBlank && own.Value == 0);
            return count >= core.Quorums.Quorum || !canBeginView;
        }
        return rule.ShowsThatQuorumIsAhead(target, holders);
    }
}
