using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Messages.Authentication;

namespace BfsCore.Engine.Views;

/// <summary>
/// BFT-PK (§2.3.5): the signatures in VIEW-CHANGE and NEW-VIEW messages. With MACs their facts are only claimed, and
/// every check here passes.
/// </summary>
internal sealed class ViewChangeProofs(MessageFormat format, ViewState view, ReplicaKeys keys)
{
    public bool ProvesItsFacts(in ViewChange message)
    {
        if (!format.Signed)
        {
            return true;
        }
        if (message.CheckpointCount > 0 && !Certificate.ProvesCheckpoint(message.CheckpointCertificate(format),
            message.StableCheckpoint, message.Checkpoint(0).Digest, format, keys.VerifyReplica))
        {
            return false;
        }
        for (int i = 0; i < message.PreparedCount; i++)
        {
            if (!Certificate.ProvesPrepared(message.PreparedCertificate(i, format), message.Prepared(i),
                format, keys.VerifyReplica))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>The new primary's signatures of the PRE-PREPAREs in O and N.</summary>
    public byte[] SignPrePrepares(SeqNum checkpoint, List<ViewChangeEntry> batches)
    {
        if (!format.Signed)
        {
            return [];
        }
        byte[] signatures = new byte[batches.Count * MessageFormat.SignatureBytes];
        Span<byte> header = stackalloc byte[PrePrepare.HeaderBytes];
        for (int i = 0; i < batches.Count; i++)
        {
            NewView.PrePrepareHeader(header, format, view.Current, checkpoint + 1 + i, batches[i].Digest);
            keys.Authenticate(header,
                signatures.AsSpan(i * MessageFormat.SignatureBytes, MessageFormat.SignatureBytes));
        }
        return signatures;
    }

    /// <summary>Without these signatures a backup could not prove that the new view's batches prepared.</summary>
    public bool PrePreparesAreSigned(in NewView newView)
    {
        Span<byte> header = stackalloc byte[PrePrepare.HeaderBytes];
        for (int i = 0; format.Signed && i < newView.BatchCount; i++)
        {
            NewView.PrePrepareHeader(header, format, newView.View, newView.Checkpoint + 1 + i, newView.BatchAt(i));
            if (!keys.VerifyReplica(newView.Primary, header, newView.PrePrepareSignature(i)))
            {
                return false;
            }
        }
        return true;
    }
}
