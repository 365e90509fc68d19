using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>BFT-PK (§2.3.4): the signed votes that prove stable checkpoints to others.</summary>
/// <param name="keepsDigests">Without liars, the digest of a stable checkpoint is all the proof that it needs.</param>
internal sealed class StableCertificates(MessageFormat format, WaterMarks marks, bool keepsDigests)
{
    private readonly SortedDictionary<long, (Digest Digest, byte[] Certificate)> _certificates = [];

    /// <summary>A VIEW-CHANGE must prove its low water mark; the initial checkpoint needs no proof.</summary>
    public bool CanProveLowMark => !format.Signed || marks.Low.Value == 0 || _certificates.ContainsKey(marks.Low.Value);

    /// <summary>A zero digest and no certificate if the checkpoint is not proven.</summary>
    public (Digest Digest, byte[]? Certificate) Find(SeqNum seq) => _certificates.GetValueOrDefault(seq.Value);

    /// <summary>Makes the certificate of a checkpoint, if the votes suffice.</summary>
    public void Certify(SeqNum seq, in Digest digest, CheckpointVotes votes)
    {
        byte[] certificate = format.Signed ? new byte[Certificate.CheckpointBytes(format)] : [];
        if (keepsDigests || (format.Signed && !_certificates.ContainsKey(seq.Value)
            && votes.TryProve(seq, digest, Certificate.CheckpointVotes(format), certificate)))
        {
            _certificates[seq.Value] = (digest, certificate);
        }
        _certificates.RemoveThrough(marks.Low.Value - 1);
    }

    /// <summary>Takes the certificate of a verified VIEW-CHANGE.</summary>
    /// <returns>Whether the low water mark has become provable by it.</returns>
    public bool Learn(in ViewChange message)
    {
        if (!format.Signed || message.CheckpointCount == 0 || message.StableCheckpoint < marks.Low)
        {
            return false;
        }
        bool could = CanProveLowMark;
        _certificates.TryAdd(message.StableCheckpoint.Value,
            (message.Checkpoint(0).Digest, message.CheckpointCertificate(format).ToArray()));
        return !could && CanProveLowMark;
    }

    public void Replay(in VoteRecord record)
    {
        if (keepsDigests && !record.Digest.IsZero)
        {
            _certificates[record.Seq.Value] = (record.Digest, []);
        }
        if (format.Signed && record.Proof(Certificate.CheckpointBytes(format)) is { Length: > 0 } certificate)
        {
            _certificates[record.Seq.Value] = (record.Digest, certificate);
        }
    }
}
