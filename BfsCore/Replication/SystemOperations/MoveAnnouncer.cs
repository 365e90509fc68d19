using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Tells a replica of this one's move when nobody else can. Its queries go to the old address, so if the other replicas
/// are down it never learns of the new one. It still answers queries, and the answers show which changes it lacks.
/// </summary>
internal sealed class MoveAnnouncer(ReplicaId self, int replicas, Outbox outbox)
{
    /// <summary>Rounds for which a replica may lack the move: it usually finds out by itself.</summary>
    private const int Patience = 10;

    /// <summary>Bounds what a forged answer can cause.</summary>
    private const int MaxChanges = 16;

    /// <summary>The last change that each replica has named in this round; null if it has not answered.</summary>
    private readonly long?[] _named = new long?[replicas];
    private readonly int[] _roundsBehind = new int[replicas];

    /// <summary>What each replica had named when it was last sent changes; null if it was sent none.</summary>
    private readonly long?[] _sentAfter = new long?[replicas];

    /// <summary>The message need not be authentic: a replica that lacks the move may lack the keys too.</summary>
    public void Hear(in MemberMessage message)
    {
        ref long? named = ref _named[message.Replica.Value];
        named = Math.Max(named ?? 0, Math.Max(message.LastNumber, ChangeEncoding.NumberOf(message.Change)));
    }

    /// <summary>Ends a round of queries.</summary>
    public void OnRound(ClusterConfig applied)
    {
        long move = applied.Changes.LastOrDefault(GaveThisAddress)?.Number ?? 0;
        for (int replica = 0; replica < replicas; replica++)
        {
            if (_named[replica] is not { } named || replica == self.Value)
            {
                continue;
            }
            _roundsBehind[replica] = named < move ? _roundsBehind[replica] + 1 : 0;
            // A replica keeps only the changes that arrive in order, so a long chain takes many rounds.
            bool isLearning = named < move && named > _sentAfter[replica];
            if (_roundsBehind[replica] == Patience || isLearning)
            {
                (_roundsBehind[replica], _sentAfter[replica]) = (0, named);
                Send(new ReplicaId(replica), applied.Changes.Where(change => change.Number > named).Take(MaxChanges));
            }
        }
        Array.Clear(_named);
    }

    /// <summary>A successor has a new address too.</summary>
    private bool GaveThisAddress(MemberChange change) =>
        change.Principal == self.Value && (change.Kind == ChangeKind.Address || change.IsOfReplica);

    /// <summary>Without vouching: the recipient verifies the signatures, and then tries the new address.</summary>
    private void Send(ReplicaId to, IEnumerable<MemberChange> changes)
    {
        foreach (MemberChange change in changes)
        {
            int size = MemberMessage.Write(outbox.Buffer, self, lastNumber: 0, last: default, change.Bytes.Span);
            outbox.Forward(to, outbox.Buffer.AsSpan(0, size));
        }
    }
}
