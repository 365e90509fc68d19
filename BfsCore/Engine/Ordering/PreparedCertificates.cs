using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// BFT-PK (§2.3.3): the signed PRE-PREPARE and 2f PREPAREs that prove to others that a batch prepared.
/// </summary>
internal static class PreparedCertificates
{
    public static byte[] Make(ReplicaCore core, LogEntry entry)
    {
        if (entry.Prepares.Has(core.Id) && !entry.Prepares.TryGetSignature(core.Id, entry.Digest, out _))
        {
            // A vote from before a restart; signing it again says nothing new.
            core.Outbox.WritePrepare(entry);
        }
        byte[] certificate = new byte[Certificate.PreparedBytes(core.Format)];
        int at = WritePrePrepare(core, entry, certificate);
        for (int j = 0, votes = 0; j < core.N && votes < Certificate.PreparedVotes(core.Format); j++)
        {
            var replica = new ReplicaId(j);
            if (entry.Prepares.TryGetSignature(replica, entry.Digest, out ReadOnlySpan<byte> signature))
            {
                at = Certificate.WriteVote(certificate, at, replica, signature);
                votes++;
            }
        }
        BfsAssert.That(at == certificate.Length);
        return certificate;
    }

    /// <summary>The primary's own message, or the one that it signed with the NEW-VIEW.</summary>
    private static int WritePrePrepare(ReplicaCore core, LogEntry entry, Span<byte> certificate)
    {
        if (entry.Seq > core.View.DecidedThrough
            && PrePrepare.TryParse(entry.PrePrepareMessage, core.Format, out PrePrepare prePrepare)
            && prePrepare.View == entry.View)
        {
            return Certificate.WritePrePrepare(certificate, prePrepare.Header, prePrepare.Authenticator);
        }
        bool isDecided = core.View.TryGetNewView(out NewView newView);
        BfsAssert.That(isDecided && newView.View == entry.View);
        Span<byte> header = stackalloc byte[PrePrepare.HeaderBytes];
        NewView.PrePrepareHeader(header, core.Format, entry.View, entry.Seq, entry.Digest);
        return Certificate.WritePrePrepare(certificate, header,
            newView.PrePrepareSignature((int)(entry.Seq - newView.Checkpoint) - 1));
    }
}
