using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Model;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// The log record which says that a quorum has all batches through a number on disk. If all replicas lose power and one
/// stays down, only this record shows that those batches must be kept
/// (docs/internals/durability.md, "What is on the disks"). It costs a second sync, so it is first delayed briefly: if
/// the last replicas answer, the fast path makes it unnecessary.
/// </summary>
internal sealed class DurabilityMark(Quorums quorums, ReplicaClock clock, ViewState views, WriteAheadLog wal,
    StateMachine machine, DiskProgress disk)
{
    /// <summary>How long the last replicas are waited for.</summary>
    public const long LaggardMicros = 3_000;

    /// <summary>Replicas that were late last time and are not waited for; one bit each.</summary>
    private ulong _laggards;

    /// <summary>The number that <see cref="DeadlineMicros"/> is for.</summary>
    private SeqNum _awaited;

    public SeqNum Seq { get; private set; }

    /// <summary>
    /// The view in which the quorum reported the mark. Each of those replicas has that view, or a later one, on disk.
    /// </summary>
    public View View { get; private set; }

    /// <summary>
    /// The mark if it is of the current view; otherwise zero. A mark of an earlier view still binds new views, but
    /// makes no batch durable: since then, a faulty primary may have had another batch pre-prepared under the same
    /// number.
    /// </summary>
    public SeqNum InCurrentView => views.Accepts(View) ? Seq : default;

    public bool HasLaggards => _laggards != 0;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    public void NoteCaughtUp(ReplicaId replica) => _laggards &= ~(1UL << replica.Value);

    /// <summary>Raises the mark if a quorum has the awaited batch, and the others have had their time.</summary>
    /// <param name="awaited">The lowest number that somebody waits for.</param>
    public void Advance(SeqNum? awaited)
    {
        if (!quorums.NeedsMark)
        {
            return;
        }
        // Mark only batches that have committed here. For others, we could not tell later whether a new view kept them.
        SeqNum quorum = SeqNum.Min(disk.Quorum, machine.LastCommitted);
        SeqNum next = awaited ?? quorum.Next;
        if (next != _awaited)
        {
            (_awaited, DeadlineMicros) = (next, long.MaxValue);
        }
        if (next > quorum || quorum < Seq || InCurrentView >= next || !views.IsActive)
        {
            DeadlineMicros = long.MaxValue;
            return;
        }
        ulong lacking = disk.Lacking(next);
        if ((lacking & ~_laggards) != 0 && clock.Micros < DeadlineMicros)
        {
            DeadlineMicros = Math.Min(DeadlineMicros, clock.Micros + LaggardMicros);
            return;
        }
        _laggards |= lacking;
        (Seq, View, DeadlineMicros) = (quorum, views.Current, long.MaxValue);
        Log();
    }

    /// <summary>
    /// Lowers the mark, because the batches above this number are no longer those that the disks reported.
    /// </summary>
    public void LowerTo(SeqNum seq)
    {
        disk.ResetDurableAbove(seq);
        if (Seq > seq)
        {
            Seq = seq;
            Log();
        }
    }

    public void Restore(SeqNum seq, View view) => (Seq, View) = (seq, view);

    public void Log() => wal.MarkIn(View, VoteRecordKind.Durable, Seq);
}
