using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>Tracks which replicas have sent their status since an operator forced this replica to vote.</summary>
internal sealed class RollCall(ReplicaId self, int n)
{
    /// <summary>
    /// How long a replica may be silent before it is looked for among the unconfirmed member changes.
    /// </summary>
    private const long PatienceMicros = 10_000_000;

    private ulong _heard = 1UL << self.Value;
    private long? _startMicros;
    private long _highestChange;

    public bool IsComplete => _heard == ulong.MaxValue >> (64 - n);

    /// <summary>
    /// When the known chain of changes last grew. A later change may still reveal the successor or new address of a
    /// silent replica.
    /// </summary>
    public long ChainGrewMicros { get; private set; }

    public void Start(long nowMicros) => _startMicros = nowMicros;

    public void NoteStatus(ReplicaId replica) => _heard |= 1UL << replica.Value;

    /// <summary>The authorized chain is known through this number. Each number counts only once.</summary>
    public void NoteChain(long number, long nowMicros)
    {
        if (number > _highestChange)
        {
            (_highestChange, ChainGrewMicros) = (number, nowMicros);
        }
    }

    /// <summary>
    /// Whether unconfirmed changes may explain a replica's silence, by naming its successor or new address. Anybody can
    /// present signed changes that were never executed. So they must concern a silent replica, and must not retire one
    /// that has answered.
    /// </summary>
    public bool MayExplainSilence(IReadOnlyList<MemberChange> changes, long nowMicros)
    {
        // A recovering replica begins to listen later, without a call of Start.
        _startMicros ??= nowMicros;
        return nowMicros - _startMicros >= PatienceMicros
            && changes.Any(change => (change.IsOfReplica || change.Kind == ChangeKind.Address) && !HasAnswered(change))
            && !changes.Any(change => change.IsOfReplica && HasAnswered(change));
    }

    private bool HasAnswered(MemberChange change) => (_heard & (1UL << change.Principal)) != 0;
}
