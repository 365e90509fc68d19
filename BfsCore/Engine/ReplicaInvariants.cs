using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine;

/// <summary>What holds across components between any two inputs. The simulator checks it after each.</summary>
internal sealed class ReplicaInvariants(ReplicaComponents parts, PagedState pages)
{
    private readonly ReplicaCore _core = parts.Core;
    private readonly StateMachine _machine = parts.Machine;

    /// <summary>Null if all hold.</summary>
    public string? FirstBroken() => _core.Mode.FirstIllegalCombination() ?? OfExecution() ?? OfView() ?? OfMembers()
        ?? (_core.View.IsActive ? OfLog() : null);

    private string? OfExecution()
    {
        (SeqNum executed, SeqNum committed, SeqNum stable) =
            (_machine.LastExecuted, _machine.LastCommitted, _core.Marks.Stable);
        if (executed < committed || executed > committed.Next)
        {
            return $"executed up to {executed}, committed up to {committed}: more than one is tentative";
        }
        return _machine.IsWhole && (stable > committed || !pages.HasCheckpoint(stable))
            ? $"the stable checkpoint {stable} is not held, or above what committed" : null;
    }

    private string? OfView()
    {
        ViewState view = _core.View;
        SeqNum mark = parts.Mark.Seq;
        if (_core.Agenda.HasViewWork)
        {
            return "something that is due has not taken effect";
        }
        if (view.IsActive && view.Current.Value > 0 && view.NewViewMessage is null)
        {
            return $"{view.Current} was entered without a decision";
        }
        if (!view.IsActive && parts.ViewChanges.Own.View > view.Current)
        {
            return $"it told others that it left for {parts.ViewChanges.Own.View}, and is in {view.Current}";
        }
        return view.IsActive && _machine.IsWhole && mark > _core.Marks.Low && !parts.Executor.TryFindOwn(mark, out _)
            ? $"its mark says that {mark} is on the disks, and it knows no such batch" : null;
    }

    private string? OfMembers()
    {
        for (int i = 0; i < _core.N && _machine.IsReady; i++)
        {
            if (parts.Pending.Of(new ReplicaId(i)) is { } waiting
                && MemberRequest.TryParse(waiting.Operation, out ReadOnlySpan<byte> change)
                && MemberChange.DigestOf(change) == parts.Members.Last)
            {
                return $"it waits for a request of replica {i} for a member change that is in force";
            }
        }
        return null;
    }

    private string? OfLog()
    {
        SeqNum last = SeqNum.Min(_core.Marks.High, _core.Log.Highest);
        for (SeqNum seq = _machine.LastCommitted.Next; seq <= last; seq = seq.Next)
        {
            if (_core.EntryInView(seq) is { Prepared: true, PrePrepared: false })
            {
                return $"{seq} prepared without a pre-prepare";
            }
        }
        (int incomplete, int counted) = (parts.Agreement.CountIncomplete(), parts.Agreement.IncompleteBatches);
        return incomplete > counted ? $"{incomplete} batches lack requests, and it looks for those of {counted}" : null;
    }
}
