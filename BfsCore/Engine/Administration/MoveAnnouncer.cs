using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Tells another replica of this replica's move when nobody else can. That replica sends its queries to the old
/// address, so if the others are down, it never learns the new one. But it still answers queries, and its answers show
/// which changes it lacks.
/// </summary>
internal sealed class MoveAnnouncer(ReplicaId self, int replicas, Outbox outbox)
{
    /// <summary>How many rounds to wait before telling a replica, which usually finds out by itself.</summary>
    private const int Patience = 10;

    /// <summary>
    /// The most changes sent to one replica in a round. This bounds the traffic that a forged answer can cause.
    /// </summary>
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

    /// <summary>A replacement counts too, because it gives the successor a new address.</summary>
    private bool GaveThisAddress(MemberChange change) =>
        change.Principal == self.Value && (change.Kind == ChangeKind.Address || change.IsOfReplica);

    /// <summary>
    /// Sends changes without a MAC, and so without vouching for them: the recipient verifies the signatures, and then
    /// tries the new address. Each message names the last of these changes, so that the recipient waits for it before
    /// it follows any.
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
    /// The progress of one recipient. A pass sends it all changes after the last one that it has named. The pass
    /// continues even if it names no later one, because it may take a change further on to confirm the earlier ones.
    /// </summary>
    private sealed class Recipient
    {
        /// <summary>
        /// The number of the last change that the replica has named in this round; null if it has not answered.
        /// </summary>
        private long? _named;
        private int _idleRounds;

        /// <summary>
        /// The change that the replica had named when the last pass began, and the last change sent since; null without
        /// a pass.
        /// </summary>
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
            // Restart the pass if the replica has advanced: when it follows some changes, it forgets the unconfirmed
            // rest.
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
