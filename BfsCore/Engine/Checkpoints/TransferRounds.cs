using BfsCore.Model;
using BfsCore.State;
using static BfsCore.Engine.Checkpoints.StateTransfer;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Leads a transfer through a state that the others keep changing (docs/internals/state.md, "State transfer"). A
/// <em>round</em> passes over all pages once. When its checkpoint is about to be discarded, it continues from the same
/// page with a later one. Each round fetches only what has changed during the last, until one ends at its checkpoint.
/// </summary>
internal sealed class TransferRounds
{
    private Walk _walk;

    /// <summary>The checkpoint that the next walk compares with.</summary>
    private (SeqNum Checkpoint, Digest Root) _latest;

    /// <summary>During a clearing walk: where the round continues, and the estimate of its rest.</summary>
    private (long Page, long PagesLeft) _interrupted;

    /// <summary>The local root when the walk began.</summary>
    private Digest _rootBefore;

    public TransferRounds(PagedState pages, SeqNum checkpoint, in Digest root)
    {
        BfsAssert.That(pages.ModifiedPagesInEpoch == 0);
        Transfer = new StateTransfer(pages, new LocalPartitions(pages));
        _latest = (checkpoint, root);
        BeginRound();
    }

    public StateTransfer Transfer { get; }

    public bool IsClearing => _walk.OnlyClears;

    /// <summary>The checkpoint of this round's last clearing walk; zero if it had none.</summary>
    public SeqNum ClearedFor { get; private set; }

    public bool HasLaterTarget => _latest.Checkpoint > _walk.Checkpoint;

    public long PagesLeft => IsClearing ? _interrupted.PagesLeft : Transfer.PagesLeft;

    /// <summary>
    /// No further walk can change anything: the local root is the checkpoint's, or a whole walk has found no
    /// difference, so that the local tree contradicts itself.
    /// </summary>
    public bool IsOver => Transfer.Done && (Transfer.Local.Root == _walk.Root
        || (_walk is { FromPage: 0, OnlyClears: false } && Transfer.Local.Root == _rootBefore));

    /// <summary>The next walk compares with this checkpoint.</summary>
    public void Aim(SeqNum checkpoint, in Digest root) => _latest = (checkpoint, root);

    /// <summary>Continues from the present position with the latest checkpoint.</summary>
    public void Retarget() => Begin(Transfer.Position, IsClearing);

    /// <summary>Interrupts the round to free all pages that are zero at the latest checkpoint.</summary>
    public void BeginClearing()
    {
        _interrupted = (Transfer.Position, Transfer.PagesLeft);
        Begin(fromPage: 0, onlyClears: true);
        ClearedFor = _walk.Checkpoint;
    }

    /// <summary>The walk is done, and the transfer is not over.</summary>
    public void Continue()
    {
        if (IsClearing)
        {
            Begin(_interrupted.Page, onlyClears: false);
        }
        else
        {
            BeginRound();
        }
    }

    public void BeginRound()
    {
        ClearedFor = default;
        Transfer.Estimate.Clear();
        Begin(fromPage: 0, onlyClears: false);
    }

    private void Begin(long fromPage, bool onlyClears)
    {
        _walk = new Walk(_latest.Checkpoint, _latest.Root, fromPage, onlyClears);
        _rootBefore = Transfer.Local.Root;
        Transfer.Begin(_walk);
    }
}
