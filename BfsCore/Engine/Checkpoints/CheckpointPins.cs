using BfsCore.Engine.Core;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>Retains, within bounds, the checkpoints that other replicas are fetching (pitfall 29).</summary>
internal sealed class CheckpointPins(ClusterConfig config, ReplicaClock clock, PagedState pages)
{
    /// <summary>The most checkpoints that are held up to the stable one.</summary>
    public const int MaxCheckpoints = 16;

    /// <summary>How long a checkpoint stays pinned after a replica's last FETCH for it.</summary>
    private const long PinMicros = 3_000_000;

    /// <summary>Pinning stops at this many copied pages (256 MB); a save would copy lazily cleared ones too.</summary>
    private const long MaxCopies = 65_536;

    private readonly (SeqNum Checkpoint, long UntilMicros)[] _pins = new (SeqNum, long)[config.N];

    public void Pin(ReplicaId replica, SeqNum checkpoint) =>
        _pins[replica.Value] = (checkpoint, clock.Micros + PinMicros);

    /// <summary>The oldest checkpoint to retain: the stable one, or an earlier one that is pinned.</summary>
    public SeqNum OldestNeeded(SeqNum stable)
    {
        if (pages.CopiesHeld + pages.ClearedPages >= MaxCopies)
        {
            return stable;
        }
        SeqNum oldest = stable;
        foreach ((SeqNum checkpoint, long untilMicros) in _pins)
        {
            if (untilMicros > clock.Micros)
            {
                oldest = SeqNum.Min(oldest, checkpoint);
            }
        }
        return new SeqNum(Math.Max(oldest.Value, stable.Value - ((MaxCheckpoints - 1L) * config.CheckpointPeriod)));
    }
}
