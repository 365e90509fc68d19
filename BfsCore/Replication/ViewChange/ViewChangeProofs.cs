using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// BFT-PK (§2.3.5): the signatures in VIEW-CHANGE and NEW-VIEW messages. With MACs their facts are only claimed, and
/// every check here passes.
/// </summary>
internal sealed class ViewChangeProofs(ReplicaCore core)
{
    public bool ProvesItsFacts(in ViewChange message)
    {
        if (!core.Format.Signed)
        {
            return true;
        }
        if (message.CheckpointCount > 0 && !Certificate.ProvesCheckpoint(message.CheckpointCertificate(core.Format),
            message.StableCheckpoint, message.Checkpoint(0).Digest, core.Format, core.Keys.VerifyReplica))
        {
            return false;
        }
        for (int i = 0; i < message.PreparedCount; i++)
        {
            if (!Certificate.ProvesPrepared(message.PreparedCertificate(i, core.Format), message.Prepared(i),
                core.Format, core.Keys.VerifyReplica))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>The new primary's signatures of the PRE-PREPAREs in O and N.</summary>
    public byte[] SignPrePrepares(SeqNum checkpoint, List<ViewChangeEntry> batches)
    {
        if (!core.Format.Signed)
        {
            return [];
        }
        byte[] signatures = new byte[batches.Count * MessageFormat.SignatureBytes];
        Span<byte> header = stackalloc byte[PrePrepare.HeaderBytes];
        for (int i = 0; i < batches.Count; i++)
        {
            NewView.PrePrepareHeader(header, core.Format, core.View.Current, checkpoint + 1 + i, batches[i].Digest);
            core.Keys.Authenticate(header,
                signatures.AsSpan(i * MessageFormat.SignatureBytes, MessageFormat.SignatureBytes));
        }
        return signatures;
    }

    /// <summary>Without these signatures a backup could not prove that the new view's batches prepared.</summary>
    public bool PrePreparesAreSigned(in NewView newView)
    {
        Span<byte> header = stackalloc byte[PrePrepare.HeaderBytes];
        for (int i = 0; core.Format.Signed && i < newView.BatchCount; i++)
        {
            NewView.PrePrepareHeader(header, core.Format, newView.View, newView.Checkpoint + 1 + i, newView.BatchAt(i));
            if (!core.Keys.VerifyReplica(newView.Primary, header, newView.PrePrepareSignature(i)))
            {
                return false;
            }
        }
        return true;
    }
}
