using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>Runs a state transfer (§5.3.2): chooses among the targets, and lets it fetch, clear and save.</summary>
internal sealed class StateFetch(ReplicaCore core, PagedState pages, StateMachine machine, FetchRequests requests,
    TransferSaves saves)
{
    /// <summary>A target is left when the others are this many checkpoints ahead, before they discard it.</summary>
    private const int MaxLag = CheckpointPins.MaxCheckpoints * 3 / 4;

    /// <summary>The pages that are cleared between two inputs.</summary>
    private const int ClearedPerStep = 1024;

    private TransferRounds? _rounds;
    private long _startMicros;
    private bool _isRepair;

    /// <summary>When <see cref="Tick"/> is next due.</summary>
    public long DeadlineMicros => _rounds switch
    {
        null => long.MaxValue,
        { Transfer.Local.IsClearing: true } when saves.HasRoom(_rounds, requests.Holders) => core.NowMicros + 1,
        _ => requests.DeadlineMicros,
    };

    /// <summary>The checkpoint that is being fetched; zero when none is.</summary>
    public SeqNum Checkpoint => _rounds?.Transfer.Checkpoint ?? default;

    /// <summary>Pages that were fetched so far.</summary>
    public long Pages => _rounds?.Transfer.PagesInstalled ?? 0;

    /// <summary>Grows while the transfer makes progress, also if it only compares or clears.</summary>
    public long Work => _rounds?.Transfer is { } transfer
        ? transfer.PagesInstalled + transfer.PagesCleared + transfer.MetaDataReceived : 0;

    /// <summary>Pages that are known to differ and have not arrived yet.</summary>
    public long PagesMissing => _rounds?.Transfer.PagesMissing ?? 0;

    /// <summary>Partitions that have not been compared yet; more pages may be missing there.</summary>
    public long PartitionsUnknown => _rounds?.Transfer.PartitionsUnknown ?? 0;

    /// <summary>An estimate of the pages that this round has yet to fetch.</summary>
    public long PagesLeft => _rounds?.PagesLeft ?? 0;

    /// <inheritdoc cref="FetchRequests.IsStalled"/>
    public bool IsStalled => _rounds is not null && requests.IsStalled;

    /// <inheritdoc cref="FetchRequests.IsHopeless"/>
    public bool ShouldGiveUp => _rounds is not null && requests.IsHopeless;

    /// <summary>Whether the state is damaged or has diverged, and is not only behind.</summary>
    public bool NeedsRepair => machine.Diverged && !pages.IsPartial;

    /// <summary>Cancels the transfer, in order to return to the previous state.</summary>
    public void Abandon() => _rounds = null;

    public void Begin(SeqNum checkpoint, in Digest digest)
    {
        (_startMicros, _isRepair) = (core.NowMicros, false);
        core.Counters.StateTransfers++;
        _rounds = new TransferRounds(pages, checkpoint, digest);
        requests.Begin(_rounds.Transfer);
    }

    /// <summary>
    /// Others have this checkpoint. A round keeps its target while they supply it, or none would ever end. A stalled
    /// one takes any other, since a power failure may have destroyed its target.
    /// </summary>
    /// <param name="isUrgent">A view waits for it.</param>
    public void Offer(SeqNum checkpoint, in Digest digest, bool isUrgent)
    {
        StateTransfer transfer = _rounds!.Transfer;
        long ahead = checkpoint - transfer.Checkpoint;
        bool changes = ahead switch
        {
            > 0 => isUrgent || IsStalled || ahead >= (long)MaxLag * core.Config.CheckpointPeriod,
            0 => digest != transfer.Root,
            _ => IsStalled,
        };
        if (changes || ahead >= 0)
        {
            _rounds.Aim(checkpoint, digest);
        }
        if (changes)
        {
            _rounds.Retarget();
            requests.Follow();
        }
    }

    public void Tick()
    {
        if (_rounds is not null)
        {
            requests.Tick();
        }
    }

    public void OnMetaData(in MetaData metaData)
    {
        if (_rounds is not null)
        {
            requests.Account(_rounds.Transfer.OnMetaData(metaData), 1);
        }
    }

    public void OnData(in Data data)
    {
        if (_rounds is not null)
        {
            requests.Account(_rounds.Transfer.OnData(data), BitOperations.PopCount(data.Mask));
        }
    }

    /// <summary>Does what is possible now, and completes the transfer if the pages are a checkpoint's.</summary>
    public bool TryFinish(out StateTransferReport report)
    {
        report = default;
        if (_rounds is not { } rounds || !Advance(rounds))
        {
            return false;
        }
        StateTransfer transfer = rounds.Transfer;
        _rounds = null;
        report = new StateTransferReport(transfer.Checkpoint, transfer.PagesInstalled, transfer.PagesCleared,
            _isRepair, core.NowMicros - _startMicros);
        core.Counters.PagesFetched += transfer.PagesInstalled;
        core.Counters.PagesCleared += transfer.PagesCleared;
        return true;
    }

    /// <returns>Whether the state is the target's.</returns>
    private bool Advance(TransferRounds rounds)
    {
        StateTransfer transfer = rounds.Transfer;
        while (true)
        {
            _isRepair |= NeedsRepair;
            if (saves.HasRoom(rounds, requests.Holders))
            {
                transfer.Local.ClearSome(ClearedPerStep);
            }
            if (rounds.IsOver)
            {
                if (pages.TryCompleteTransfer(transfer.Checkpoint, transfer.Root))
                {
                    return true;
                }
                // Pages have turned out to be damaged, and are fetched again.
                machine.MarkDiverged();
                transfer.Local.OnTreeUpdated();
                rounds.BeginRound();
            }
            else if (transfer.Done)
            {
                rounds.Continue();
            }
            else if (saves.TakeClearingDue(rounds, requests.Holders))
            {
                rounds.BeginClearing();
            }
            else
            {
                saves.SaveIfDue(rounds, requests.Holders);
                requests.Send(saves.HasRoom(rounds, requests.Holders));
                return false;
            }
            requests.Follow();
        }
    }
}
