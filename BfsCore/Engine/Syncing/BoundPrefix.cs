using BfsCore.Engine.Core;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Tracks through which batch this replica's synced log binds a new view, that is, forces it to keep the batches. P,
/// the durability mark and a stable checkpoint bind. A batch that has committed without preparing here is on the disk
/// too, but a view may begin without it (docs/internals/durability.md, "What is on the disks").
/// </summary>
internal sealed class BoundPrefix(ViewState view, WaterMarks marks)
{
    /// <summary>The last batch that has committed here without having prepared here.</summary>
    private SeqNum _lastLearned;

    /// <summary>The last batch that has committed here without having prepared here in the current view.</summary>
    private SeqNum _lastUnprepared;

    /// <summary>What will hold when the sync in flight ends.</summary>
    private (SeqNum Through, bool IsOfView) _syncing;

    /// <summary>The synced log binds all batches through this number.</summary>
    public SeqNum Through { get; private set; }

    /// <summary>True if the last sync binds all its batches as batches of the current view.</summary>
    public bool IsOfView { get; private set; }

    /// <summary>A sync would bind more, because a checkpoint has become stable since.</summary>
    public bool LacksStable => Through < marks.Low && _syncing.Through < marks.Low;

    public void Start(SeqNum marked) => Through = SeqNum.Max(marks.Low, marked);

    public void NoteLearned(SeqNum seq) => _lastLearned = _lastUnprepared = seq;

    public void EnterView(SeqNum committed) => _lastUnprepared = committed;

    public void LeaveView() => (IsOfView, _syncing.IsOfView) = (false, false);

    /// <param name="marked">The durability mark in the log.</param>
    /// <param name="markedInView">The same mark if it is of the current view; otherwise zero.</param>
    public void BeginSync(SeqNum committed, SeqNum marked, SeqNum markedInView)
    {
        SeqNum covered = SeqNum.Max(marks.Low, marked);
        _syncing = (_lastLearned <= covered ? SeqNum.Max(committed, covered) : covered,
            view.IsActive && _lastUnprepared <= SeqNum.Max(marks.Low, markedInView));
    }

    public void EndSync() => (Through, IsOfView) = (SeqNum.Max(Through, _syncing.Through), _syncing.IsOfView);

    public void ForgetAbove(SeqNum seq) =>
        (Through, _syncing.Through) = (SeqNum.Min(Through, seq), SeqNum.Min(_syncing.Through, seq));
}
