using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;
using BfsCore.Messages.Members;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Makes the state's last member change durable, and only then confirms it and applies it to keys, addresses and the
/// host's files. Also applies the chain of changes that other replicas confirm.
/// </summary>
internal sealed class MemberConfirmation(ReplicaCore core, StateMachine machine, Members members,
    PendingRequests pending, DiskProgress disk, DurableReplies durable, VersionOperation versions, RollCall rollCall)
{
    private readonly MemberFollower _follower = new(core.Id, core.Config, core.Keys, core.Outbox,
        new AddressTrial(core.Id, core.Peers, core.Ports.Network, core.Agenda));
    private readonly MemberAnswers _answers = new(core.Id, core.Config, core.Keys, core.Outbox);
    private readonly RegistryConfirmation _registry = new(core, machine, members, disk, durable);

    /// <summary>The last change of the state that is known to be durable.</summary>
    private MemberChange? _confirmed;
    private Digest _confirmedDigest;

    /// <summary>
    /// The chain, named by its last change, and the number through which its changes are known to be applied.
    /// </summary>
    private (Digest Chain, long Number) _appliedThrough;

    /// <inheritdoc cref="MemberFollower.HasHeardOfSuccessor"/>
    public bool HasHeardOfSuccessor => _follower.HasHeardOfSuccessor(core.NowMicros);

    public void FollowState()
    {
        FollowChain();
        _registry.FollowState();
    }

    private void FollowChain()
    {
        if (members.Last == _confirmedDigest || !machine.IsReady)
        {
            return;
        }
        ReplyTable.MemberState state = machine.Replies.Members;
        var seq = new SeqNum(state.Seq);
        if (state.Number == 0 || (seq <= machine.LastCommitted && seq <= disk.Durable))
        {
            (_confirmed, _confirmedDigest) = (members.Find(state.Digest), state.Digest);
            ApplyThrough(state.Number);
            return;
        }
        // The last change is not known to be durable yet. Apply those that a later change of the administrators
        // confirms; an acceptance confirms nothing. Apply all once they are in a stable checkpoint, because the water
        // marks then pass the numbers for which a replaced replica's votes may count.
        ApplyThrough(seq <= core.Marks.Stable && !core.Mode.IsProvisional ? state.Number : members.LastNamed);
        durable.AwaitMemberChange(seq);
    }

    public void Tick() => _follower.Tick(core.NowMicros);

    public void OnQuery(ReadOnlySpan<byte> message)
    {
        if (!MemberQuery.TryParse(message, out Digest wanted))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (RegistryPage.IndexIn(MemberQuery.NumberOf(message)) is { } page)
        {
            _answers.Answer(message, core.Inbox.Source, _confirmed, _registry.Page(page));
            return;
        }
        MemberChange? change = MemberQuery.NumberOf(message) switch
        {
            0 => wanted.IsZero ? LastFor(message) : members.Find(wanted),
            long number => core.Peers.Applied.FindChange(number),
        };
        _answers.Answer(message, core.Inbox.Source, _confirmed, change is null ? default : change.Bytes.Span);
    }

    /// <summary>
    /// Applies a chain that the other replicas confirm, unless it contradicts the chain in the state.
    /// </summary>
    public void OnAnswer(in MemberMessage answer)
    {
        bool seeksSurvivor = core.Mode.IsListening && core.Mode.IsBlank;
        IReadOnlyList<MemberChange> chain = _follower.Hear(answer, seeksSurvivor ? rollCall : null, core.NowMicros);
        if (chain.Zip(members.InForce.Changes).Any(pair => pair.First.Digest != pair.Second.Digest))
        {
            _follower.Reset(core.Peers.Applied);
            return;
        }
        for (int i = 0; i < chain.Count; i++)
        {
            Apply(chain[i]);
        }
    }

    /// <summary>
    /// The change to send to an asker. After a restart, no change is known to be durable until there is a quorum, and
    /// that quorum may need a replica which has missed changes. So a replica gets the last applied change, although
    /// this replica does not vouch for it.
    /// </summary>
    private MemberChange? LastFor(ReadOnlySpan<byte> query) =>
        MemberQuery.ProofOf(query) == MemberQuery.Proof.Mac && MemberQuery.AskerOf(query) < core.N
        && core.Peers.Applied.Changes is [.., var last] && last.Number > (_confirmed?.Number ?? 0) ? last : _confirmed;

    private void ApplyThrough(long number)
    {
        if (_appliedThrough == (members.Last, number))
        {
            return;
        }
        _appliedThrough = (members.Last, number);
        foreach (MemberChange change in members.InForce.Changes)
        {
            if (change.Number <= number)
            {
                Apply(change);
            }
        }
    }

    private void Apply(MemberChange change)
    {
        if (core.Peers.IsApplied(change))
        {
            return;
        }
        ClusterConfig before = core.Peers.Applied;
        List<ReplicaId> replaced = core.Peers.Apply(change);
        foreach (ReplicaId replica in replaced)
        {
            versions.NoteReplaced(replica);
            pending.Remove(pending.Of(replica));
        }
        if (replaced.Count > 0 || MemberChain.Moved(before, core.Peers.Applied).Any())
        {
            // Refresh the keys: a predecessor's votes may count only in complete certificates, and a channel to a new
            // address needs new keys.
            core.Agenda.PostKeyRefresh();
        }
        _follower.Reset(core.Peers.Applied);
        core.Host.MembersChanged?.Invoke(change);
    }
}
