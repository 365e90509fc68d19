namespace BfsCore.Replication;

/// <summary>Observes a replica, for the simulator's checkers.</summary>
public interface IReplicaObserver
{
    /// <summary>A batch's prepared certificate is complete at this replica (§2.3.3).</summary>
    void OnPrepared(ReplicaId replica, View view, SeqNum seq, Digest batch) { }

    /// <summary>
    /// The state was rolled back to a checkpoint; later batches are re-executed, or their state is fetched.
    /// </summary>
    void OnRolledBack(ReplicaId replica, SeqNum checkpoint) { }

    void OnExecuted(ReplicaId replica, View view, SeqNum seq, Digest batch, bool tentative);

    void OnCommitted(ReplicaId replica, SeqNum seq, Digest batch);

    void OnCheckpoint(ReplicaId replica, SeqNum seq, Digest state, bool stable);
}
