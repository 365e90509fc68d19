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

    /// <summary>For each replica and round. It bounds what a forged answer can cause.</summary>
    private const int MaxChanges = 16;

    private readonly Recipient[] _recipients = [.. Enumerable.Range(0, replicas).Select(_ => new Recipient())];

    /// <summary>The message need not be authentic: a replica that lacks the move may lack the keys too.</summary>
    public void Hear(in MemberMessage message) => _recipients[message.Replica.Value]
        .Hear(Math.Max(message.LastNumber, ChangeEncoding.NumberOf(message.Change)));

    /// <summary>Ends a round of queries.</summary>
    public void OnRound(ClusterConfig applied)
    {
        long move = applied.Changes.LastOrDefault(GaveThisAddress)?.Number ?? 0;
        for (int replica = 0; replica < replicas; replica++)
        {
            if (replica != self.Value)
            {
                Send(new ReplicaId(replica), _recipients[replica].TakeDue(applied.Changes, move));
            }
        }
    }

    /// <summary>A successor has a new address too.</summary>
    private bool GaveThisAddress(MemberChange change) =>
        change.Principal == self.Value && (change.Kind == ChangeKind.Address || change.IsOfReplica);

    /// <summary>
    /// Without a MAC, and so without vouching: the recipient verifies the signatures, and then tries the new address.
    /// Each message names the last change, so that the recipient waits for that one before it follows any.
    /// </summary>
    private void Send(ReplicaId to, MemberChange[] changes)
    {
        foreach (MemberChange change in changes)
        {
            int size = MemberMessage.Write(outbox.Buffer, self, changes[^1].Number, changes[^1].Digest,
                change.Bytes.Span);
            outbox.Forward(to, outbox.Buffer.AsSpan(0, size));
        }
    }

    /// <summary>
    /// A pass sends a replica all changes after the one that it names. The pass goes on although the replica names no
    /// later one, because only a change further on may confirm the others.
    /// </summary>
    private sealed class Recipient
    {
        /// <summary>The last change that it has named in this round; null if it has not answered.</summary>
        private long? _named;
        private int _idleRounds;

        /// <summary>What it had named when the last pass began, and how far that has come; null without one.</summary>
        private (long After, long Through)? _pass;

        public void Hear(long number) => _named = Math.Max(_named ?? 0, number);

        /// <summary>Ends a round.</summary>
        public MemberChange[] TakeDue(IReadOnlyList<MemberChange> changes, long move)
        {
            if (_named is not { } named)
            {
                return [];
            }
            _named = null;
            if (named >= move)
            {
                (_idleRounds, _pass) = (0, null);
                return [];
            }
            // A replica that follows some changes forgets those that are not confirmed yet.
            if (++_idleRounds == Patience || named > _pass?.After)
            {
                _pass = (named, named);
            }
            if (_pass is not { } pass)
            {
                return [];
            }
            MemberChange[] due = [.. changes.Where(change => change.Number > pass.Through).Take(MaxChanges)];
            if (due.Length > 0)
            {
                (_idleRounds, _pass) = (0, (pass.After, due[^1].Number));
            }
            return due;
        }
    }
}
