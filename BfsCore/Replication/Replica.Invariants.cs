using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>What holds between any two inputs. The simulator asks after each.</summary>
public sealed partial class Replica
{
    /// <summary>Which fact about the whole replica does not hold; null when all do.</summary>
    internal string? FirstBrokenInvariant()
    {
        if (_departure is not null || _reconsider)
        {
            return "something that is due has not taken effect";
        }
        if (LastExecuted < LastCommitted || LastExecuted > LastCommitted.Next)
        {
            return $"executed up to {LastExecuted}, committed up to {LastCommitted}: more than one is tentative";
        }
        if (StateIsWhole && (_stable > LastCommitted || !_pages.HasCheckpoint(_stable)))
        {
            return $"the stable checkpoint {_stable} is not held, or above what committed";
        }
        if (_viewActive && _view.Value > 0 && _newView is null)
        {
            return $"{_view} was entered without a decision";
        }
        if (!_viewActive && _leaving[Id.Value].View > _view)
        {
            return $"it told others that it left for {_leaving[Id.Value].View}, and is in {_view}";
        }
        if (_viewActive && StateIsWhole && _assuredInLog > LowWaterMark && !TryFindOwnBatch(_assuredInLog, out _))
        {
            return $"its mark says that {_assuredInLog} is on the disks, and it knows no such batch";
        }
        for (int i = 0; i < _n && _execution.IsReady; i++)
        {
            if (_pending[(_config.Clients.Count + i) * _config.SlotsPerClient] is { } waiting
                && Request.TryParse(waiting.Message, _format, out Request request)
                && MemberRequest.TryParse(request.Operation, out ReadOnlySpan<byte> change)
                && MemberChange.DigestOf(change) == _members.Last)
            {
                return $"it waits for a request of replica {i} for a member change that is in force";
            }
        }
        int incomplete = 0;
        for (SeqNum seq = LastCommitted.Next; _viewActive && seq <= HighWaterMark; seq = seq.Next)
        {
            if (_log.Find(seq) is not { } entry || entry.View != _view)
            {
                continue;
            }
            incomplete += entry is { HasPrePrepare: true, PrePrepared: false } ? 1 : 0;
            if (entry.Prepared && !entry.PrePrepared)
            {
                return $"{seq} prepared without a pre-prepare";
            }
        }
        return _viewActive && incomplete > _incompleteBatches
            ? $"{incomplete} batches lack requests, and it looks for those of {_incompleteBatches}" : null;
    }
}
