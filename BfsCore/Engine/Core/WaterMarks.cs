namespace BfsCore.Engine.Core;

/// <summary>The stable checkpoint, and the sequence numbers that may be voted for (§2.3.4).</summary>
internal sealed class WaterMarks(ClusterConfig config, SeqNum stable)
{
    /// <summary>H_M of a recovery (§4.3.2), until a checkpoint there is stable; zero when there is none.</summary>
    private SeqNum _recoveryBound;

    /// <summary>The last stable checkpoint whose state is here.</summary>
    public SeqNum Stable { get; private set; } = stable;

    /// <summary>
    /// The last stable checkpoint that the write-ahead log names. Votes up to it are discarded, so it is the low water
    /// mark even while the state is below it.
    /// </summary>
    public SeqNum Floor { get; private set; } = config.FirstCheckpoint;

    /// <summary>h: nothing at or below it is voted for.</summary>
    public SeqNum Low => SeqNum.Max(Stable, Floor);

    /// <summary>H = h + L, or the bound of a recovery.</summary>
    public SeqNum High =>
        _recoveryBound.Value > 0 ? SeqNum.Min(_recoveryBound, Low + config.LogSize) : Low + config.LogSize;

    public bool Contain(SeqNum seq) => seq > Low && seq <= High;

    public bool IsCheckpoint(SeqNum seq) => seq.Value % config.CheckpointPeriod == 0;

    public SeqNum CheckpointAfter(SeqNum seq) =>
        new(((seq.Value / config.CheckpointPeriod) + 1) * config.CheckpointPeriod);

    /// <summary>H_R = floor(n_R / K) K + L: no log has anything above it when the request at n_R is executed.</summary>
    public SeqNum RecoveryPoint(SeqNum request) =>
        new((request.Value / config.CheckpointPeriod * config.CheckpointPeriod) + config.LogSize);

    public void MakeStable(SeqNum checkpoint) => Stable = checkpoint;

    public void RaiseFloor(SeqNum checkpoint) => Floor = SeqNum.Max(Floor, checkpoint);

    /// <summary>The state and the log were an attacker's: their checkpoints mean nothing.</summary>
    public void Reset() => (Stable, Floor) = (default, config.FirstCheckpoint);

    public void Bound(SeqNum bound) => _recoveryBound = bound;

    public void LiftBound() => _recoveryBound = default;

    /// <summary>A certificate under the new keys has made a checkpoint at the bound stable.</summary>
    public void LiftBoundIfStable()
    {
        if (Stable >= _recoveryBound)
        {
            _recoveryBound = default;
        }
    }
}
