using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Membership.Joining;
using BfsCore.Storage;

namespace BfsClient.Commands.Joining;

/// <summary>
/// The founders' cards that one machine has collected. The other founders' first keys are stored and never change, nor
/// do its own once it has confirmed. So it confirms at most one cluster, also across interruptions.
/// </summary>
internal sealed class FounderRoll(FoundingInvitation invitation, PendingJoin pending)
{
    private const string StartOver = "Start over with a new invitation (bfs cluster create)";

    private readonly FounderCard?[] _cards = [.. invitation.Outline().Replicas.Select(r =>
        File.Exists(pending.Card(r.Id))
            ? FounderCard.Read(invitation, r.Id, File.ReadAllBytes(pending.Card(r.Id)))
            : null)];

    /// <summary>Null until all keys are known.</summary>
    public ClusterConfig? Cluster => Array.TrueForAll(_cards, card => card is not null)
        ? field ??= invitation.Cluster(_cards!) : null;

    public FounderCard? this[ReplicaId replica] => _cards[replica.Value];

    /// <summary>Whether a founder has said that it has assembled the same cluster.</summary>
    public bool HasConfirmed(ReplicaId replica) =>
        Cluster is { } cluster && this[replica]!.Fingerprint == ClusterFingerprint.Of(cluster);

    /// <summary>
    /// Gives up the places that an earlier run took and this one does not, as after a mistyped --replica. Their keys
    /// stay, since this run may be the mistaken one, and others may know them.
    /// </summary>
    /// <returns>The places that were given up.</returns>
    /// <exception cref="CommandException">A place is another machine's, or can no longer be given up.</exception>
    public ReplicaId[] Claim(ReplicaId[] own)
    {
        FounderCard[] cards = [.. _cards.OfType<FounderCard>()];
        if (Array.Find(cards, card => own.Contains(card.Replica) && !IsOwn(card)) is { } taken)
        {
            throw new CommandException($"{Name(taken)} has joined with a key that is not on this machine: check "
                + "--replica. If the key is lost, start over with a new invitation (bfs cluster create)");
        }
        FounderCard[] left = Array.FindAll(cards, card => !own.Contains(card.Replica) && IsOwn(card));
        if (left is [var first, ..] && Array.Exists(cards, card => IsOwn(card) && !card.Fingerprint.IsZero))
        {
            throw new CommandException($"this machine has confirmed the cluster as {Name(first)}: repeat the command "
                + "with the same --replica and --listen. If they were wrong, start over with a new invitation (bfs "
                + "cluster create)");
        }
        foreach (FounderCard card in left)
        {
            File.Delete(pending.Card(card.Replica));
            _cards[card.Replica.Value] = null;
        }
        return Array.ConvertAll(left, card => card.Replica);
    }

    /// <param name="card">From its replica's address.</param>
    /// <exception cref="CommandException">The founder has changed its keys, or has another founder's.</exception>
    public void Take(FounderCard card)
    {
        FounderCard? known = this[card.Replica];
        if (known?.HasKeysOf(card) == false)
        {
            throw new CommandException($"{Name(card)} has another key than before, and a place is taken only once. Its "
                + $"files may have been removed, or somebody else answers there. {StartOver}");
        }
        if (Array.Find(_cards, other => other is not null && other.Replica != card.Replica
            && other.ReplicaKey.AsSpan().SequenceEqual(card.ReplicaKey)) is { } twin)
        {
            throw new CommandException($"{Name(card)} and {Name(twin)} have the same key. {StartOver}");
        }
        if (known is null || (known.Fingerprint.IsZero && !card.Fingerprint.IsZero))
        {
            DurableFile.Replace(pending.Card(card.Replica), card.Bytes);
            _cards[card.Replica.Value] = card;
        }
    }

    /// <summary>Why no cluster can come of these cards; null if one still can.</summary>
    public string? Conflict()
    {
        if (Cluster is not { } cluster)
        {
            return null;
        }
        string[] others = [.. _cards.Where(card => !card!.Fingerprint.IsZero && !HasConfirmed(card.Replica))
            .Select(card => Name(card!))];
        if (others.Length > 0)
        {
            return $"the cluster differs from this machine's at {string.Join(", ", others)}. Either the invitation has "
                + "been used already, or the machines have different invitations or versions of BFS, or a founder has "
                + $"given out different keys. {StartOver}";
        }
        return cluster.Administrators.FirstProblem() is { } problem
            ? $"each machine makes one administrator's key, and {problem}. {StartOver}" : null;
    }

    private bool IsOwn(FounderCard card) => PendingKeys.Holds(pending.Files.ReplicaKey(card.Replica), card.ReplicaKey);

    private string Name(FounderCard card) =>
        $"replica {card.Replica.Value} ({invitation.Plan.Hosts[card.Replica.Value]})";
}
