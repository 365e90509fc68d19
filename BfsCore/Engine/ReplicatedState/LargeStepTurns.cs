using System.Runtime.InteropServices;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// Decides which requests get a large step of background work; part of the replicated state. Each replica has one turn
/// in a round, and a round ends when a quorum has asked. So faulty replicas can neither set the pace nor stop it.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct LargeStepTurns
{
    /// <summary>A bit for each replica that has asked in this round.</summary>
    private ulong _asked;

    /// <summary>The last batch with a large step.</summary>
    private long _lastSeq;

    /// <summary>A batch has at most one, which bounds its duration and the work between two checkpoints.</summary>
    public readonly bool IsTakenIn(SeqNum seq) => _lastSeq == seq.Value;

    public bool TryTake(ReplicaId replica, SeqNum seq, int quorum)
    {
        ulong bit = 1UL << replica.Value;
        bool hasTurn = (_asked & bit) == 0;
        _asked |= bit;
        if (ulong.PopCount(_asked) >= (ulong)quorum)
        {
            _asked = 0;
        }
        if (!hasTurn || IsTakenIn(seq))
        {
            return false;
        }
        _lastSeq = seq.Value;
        return true;
    }
}
