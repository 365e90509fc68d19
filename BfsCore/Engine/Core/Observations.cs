using System.Numerics;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;

namespace BfsCore.Engine.Core;

/// <summary>What this replica has seen others do wrong. It is for operators, and never affects the protocol.</summary>
internal sealed class Observations(ReplicaId id, ClusterConfig config, ReplicaClock clock, ReplicaMode mode,
    MessageLog log, Peers peers, IReplicaEvents events)
{
    private readonly ForgeryFilter _forgeries = new(config.N);

    /// <summary>As of the last key refresh: until the next, the log may hold votes of a replaced replica.</summary>
    private ClusterConfig _members = config;

    /// <summary>The last number that had an entry in the first log when this process began to vote.</summary>
    private SeqNum _inheritedThrough;

    public AccusationTally Tally { get; } = new(config.N);

    public void OnNewKeys()
    {
        _members = peers.Applied;
        _forgeries.OnNewKeys();
    }

    /// <summary>At the start, and when the replica resumes voting.</summary>
    public void OnVotingBegins()
    {
        for (var seq = new SeqNum(1); seq.Value <= _members.LogSize; seq = seq.Next)
        {
            if (log.Find(seq) is not null)
            {
                _inheritedThrough = SeqNum.Max(_inheritedThrough, seq);
            }
        }
    }

    public void OnAuthentic(ReplicaId sender) => _forgeries.OnAuthentic(sender, clock.Micros);

    /// <param name="proof">One MAC, an authenticator or a signature.</param>
    public void OnBadMac(ReplicaId named, ReadOnlySpan<byte> header, ReadOnlySpan<byte> proof)
    {
        ReadOnlySpan<byte> own = _members.Format.Signed || proof.Length == MessageHeader.TagBytes
            ? proof : proof.Slice(id.Value * MessageHeader.TagBytes, MessageHeader.TagBytes);
        // A restarted replica writes zeros until it has the key. A new primary forwards VIEW-CHANGEs of any age.
        if (_forgeries.IsForged(named, clock.Micros) && own.ContainsAnyExcept((byte)0)
            && MessageHeader.TagOf(header) != MessageTag.ViewChange)
        {
            Add(named, Offense.ForgedMessage);
        }
    }

    /// <summary>A replica has cast two votes of one kind for different batches.</summary>
    public void OnEquivocation(ReplicaId voter, MessageTag tag, View view, SeqNum seq)
    {
        if (!MayBeOfEarlierStart(view, seq))
        {
            Add(voter, Offense.ConflictingVote);
            events.ConflictingVote(voter, tag, view, seq);
        }
    }

    /// <summary>
    /// Only one batch can prepare for a number in a view, so a COMMIT for another is a lie. A PREPARE for another
    /// proves nothing: a faulty primary may have proposed that batch to its sender.
    /// </summary>
    /// <param name="voters">One bit for each replica whose COMMIT has not been checked yet.</param>
    public void CheckCommits(LogEntry entry, ulong voters = ulong.MaxValue)
    {
        ulong dissenters = entry.Commits.Dissenters(entry.Digest) & voters;
        if (dissenters != 0 && entry.Commits.Count(entry.Digest) >= _members.Quorum
            && !MayBeOfEarlierStart(entry.View, entry.Seq))
        {
            AddAll(dissenters, Offense.ConflictingVote);
        }
    }

    /// <param name="replicas">One bit for each.</param>
    public void AddAll(ulong replicas, Offense offense)
    {
        for (ulong rest = replicas; rest != 0; rest &= rest - 1)
        {
            Add(new ReplicaId(BitOperations.TrailingZeroCount(rest)), offense);
        }
    }

    public void Add(ReplicaId accused, Offense offense, long count = 1) =>
        Tally.Add(_members.Replicas[accused.Value], offense, count, clock.Now.WallNanos);

    /// <summary>
    /// If the power fails before a new cluster has synced anything, 2f+1 replicas may be blank again, and vote again in
    /// the first view. That is the only time that a correct replica votes twice. The others are not voting then.
    /// </summary>
    private bool MayBeOfEarlierStart(View view, SeqNum seq) =>
        view.Value == 0 && (!mode.IsVoting || seq <= _inheritedThrough);
}
