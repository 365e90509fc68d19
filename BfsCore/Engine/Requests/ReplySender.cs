using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Requests;

/// <summary>Writes and sends REPLY messages (§5.1.1).</summary>
internal sealed class ReplySender(ReplicaCore core, StateMachine machine)
{
    /// <summary>Only the designated replier sends a result above the threshold.</summary>
    public ReplyFlags ChooseForm(ushort replier, int resultBytes) =>
        resultBytes <= core.Settings.DigestReplyThresholdBytes || replier == core.Id.Value
        || replier == Request.AllReplicas ? ReplyFlags.None : ReplyFlags.DigestOnly;

    /// <param name="state">See <see cref="Reply.State"/>.</param>
    public void Send(int client, int slot, ulong session, ulong timestamp, ReplyFlags flags, in Digest digest,
        SeqNum state = default, ReadOnlySpan<byte> result = default)
    {
        if (!core.Keys.IsOfHolder(client, session))
        {
            // A replica that lags may execute requests of the place's earlier holder.
            return;
        }
        // The next view may begin without batches that this state has, so a reply in its name would pass for a lie.
        View view = (flags & ReplyFlags.Tentative) != 0 ? machine.TentativeView : core.View.LastEntered;
        byte[] buffer = core.Outbox.Buffer;
        int size = Reply.Write(buffer, core.Format, flags, view, session, timestamp, core.Config.Clients[client].Id,
            slot, core.Id, digest, state, result);
        core.Outbox.Reply(client, buffer.AsSpan(0, size), Reply.HeaderBytes, core.Format.ReplyProofBytes);
    }

    /// <summary>Sends the result that the reply table has for a slot.</summary>
    /// <param name="onOwnDisk">The reply speaks for this replica's disk alone.</param>
    public void SendLast(int client, int slot, ulong session, ulong timestamp, bool onOwnDisk)
    {
        if (onOwnDisk && !core.View.IsActive)
        {
            // It would count for the next view, which may have the request in another batch than this disk has.
            return;
        }
        ReplyFlags flags = onOwnDisk ? ReplyFlags.OwnDisk : ReplyFlags.None;
        if (machine.IsTentativeReply(client, slot))
        {
            flags |= ReplyFlags.Tentative;
        }
        ReplyTable replies = machine.Replies;
        Send(client, slot, session, timestamp, flags, replies.Last(client, slot).ResultDigest,
            new SeqNum(replies.VerifierOf(client, slot)), replies.Result(client, slot));
    }
}
