using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>
/// Detects that this replica is partitioned. A replica that does not hear 2f others cannot complete a view change
/// (§2.3.5): it would leave alone, and be useless in its own view once the partition heals. So it waits instead.
/// Correct replicas that can reach each other always send something (§5.2), so each eventually hears 2f others.
/// </summary>
internal sealed class FailureDetector(ReplicaId id, int n, Quorums quorums)
{
    private readonly long[] _heardMicros = new long[n];

    // Only messages after this time count; zero until the current wait has timed out.
    private long _sinceMicros;

    /// <summary>This replica waits to hear from its peers again, and blames no primary meanwhile.</summary>
    public bool IsPartitioned { get; private set; }

    public void Heard(ReplicaId replica, long nowMicros) => _heardMicros[replica.Value] = nowMicros;

    /// <summary>Whether 2f others were heard after the given time.</summary>
    public bool HeardEnoughSince(long micros)
    {
        int count = 0;
        for (int i = 0; i < n; i++)
        {
            count += i != id.Value && _heardMicros[i] > micros ? 1 : 0;
        }
        return count >= quorums.RestOfQuorum;
    }

    /// <summary>
    /// Called at a timeout: whether too few peers were heard since the given time. If so, this replica keeps waiting.
    /// The time then stays fixed, so one message from each peer suffices, however seldom idle peers send.
    /// </summary>
    public bool DetectPartition(long sinceMicros)
    {
        if (_sinceMicros == 0)
        {
            _sinceMicros = sinceMicros;
        }
        return IsPartitioned = !HeardEnoughSince(_sinceMicros);
    }

    public void Restart() => _sinceMicros = 0;

    /// <summary>Ends the partitioned state if enough peers were heard again.</summary>
    public bool TryReconnect()
    {
        if (!IsPartitioned || !HeardEnoughSince(_sinceMicros))
        {
            return false;
        }
        IsPartitioned = false;
        return true;
    }
}
