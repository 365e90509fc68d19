using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Core;

internal enum ViewStatus
{
    /// <summary>Batches are ordered. Every view but the first has a NEW-VIEW.</summary>
    Active,

    /// <summary>The previous view was left, and this one is not decided or not verified yet.</summary>
    Changing,
}

/// <summary>The view that a replica is in, or is changing to.</summary>
internal sealed class ViewState(ReplicaId id, ClusterConfig config)
{
    private readonly int _n = config.N;

    public View Current { get; private set; }
    public ViewStatus Status { get; private set; }
    public bool IsActive => Status == ViewStatus.Active;
    public ReplicaId Primary => Current.Primary(_n);
    public bool IsPrimary => Primary == id;

    /// <summary>A mask that leaves the other backups.</summary>
    public ulong SelfAndPrimary => (1UL << id.Value) | (1UL << Primary.Value);

    /// <summary>The last view that was active here: committed batches belong to its history.</summary>
    public View LastEntered { get; private set; }

    /// <summary>The current view's NEW-VIEW; while the view is changing, it is not verified yet.</summary>
    public byte[]? NewViewMessage { get; private set; }

    /// <summary>The checkpoint that the last entered view started from.</summary>
    public SeqNum Start { get; private set; }
    public Digest StartDigest { get; private set; }

    /// <summary>The last number that the NEW-VIEW of the last entered view decided.</summary>
    public SeqNum DecidedThrough { get; private set; }

    /// <summary>
    /// A recovery went back to this view. The replica may have decided it before, and must not again.
    /// </summary>
    public bool IsRevisited => Current == _revisited;

    private View _revisited = new(-1);

    /// <summary>Whether messages of this view are processed.</summary>
    public bool Accepts(View view) => view == Current && IsActive;

    public bool TryGetNewView(out NewView newView)
    {
        newView = default;
        return NewViewMessage is not null && NewView.TryParse(NewViewMessage, config, out newView);
    }

    public void LeaveFor(View view) => (Current, Status, NewViewMessage) = (view, ViewStatus.Changing, null);

    public void SetNewView(byte[] message) => NewViewMessage = message;

    public void Enter()
    {
        BfsAssert.That(Current.Value == 0 || NewViewMessage is not null);
        (Status, LastEntered) = (ViewStatus.Active, Current);
    }

    public void TakeOver(in NewView newView) =>
        (Start, StartDigest, DecidedThrough) =
            (newView.Checkpoint, newView.CheckpointDigest, newView.Checkpoint + newView.BatchCount);

    public void RestoreStart(SeqNum start, in Digest digest) => (Start, StartDigest) = (start, digest);

    public void RestoreLastEntered(View view, SeqNum decidedThrough = default) =>
        (LastEntered, DecidedThrough) = (view, decidedThrough);

    /// <summary>Goes back to an earlier view, whose NEW-VIEW has to arrive again; the first view needs none.</summary>
    public void RetreatTo(View view)
    {
        LeaveFor(_revisited = view);
        LastEntered = View.Min(LastEntered, view);
        Status = view.Value == 0 ? ViewStatus.Active : ViewStatus.Changing;
        DecidedThrough = default;
    }
}
