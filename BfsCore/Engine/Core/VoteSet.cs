using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>The votes of one kind for one sequence number: each replica's first digest in the current view.</summary>
/// <param name="signed">Stores signatures too, for transferable certificates (BFT-PK).</param>
internal sealed class VoteSet(int n, bool signed = false)
{
    private readonly Digest[] _digests = new Digest[n];
    private readonly byte[] _signatures = new byte[signed ? n * MessageFormat.SignatureBytes : 0];
    private ulong _received;

    public bool Has(ReplicaId replica) => (_received & (1UL << replica.Value)) != 0;

    /// <summary>
    /// Records a vote; only a replica's first counts (§5.5: one message per replica, view and number).
    /// </summary>
    public bool Add(ReplicaId replica, in Digest digest, ReadOnlySpan<byte> signature = default)
    {
        if (Has(replica))
        {
            return false;
        }
        _received |= 1UL << replica.Value;
        _digests[replica.Value] = digest;
        if (_signatures.Length > 0)
        {
            Sign(replica, signature);
        }
        return true;
    }

    /// <summary>Records a vote, replacing the replica's previous one.</summary>
    public void Change(ReplicaId replica, in Digest digest)
    {
        _received |= 1UL << replica.Value;
        _digests[replica.Value] = digest;
    }

    /// <summary>Stores the signature of a recorded vote; an empty one marks the vote as unsigned.</summary>
    public void Sign(ReplicaId replica, ReadOnlySpan<byte> signature)
    {
        Span<byte> target = _signatures.AsSpan(replica.Value * MessageFormat.SignatureBytes,
            MessageFormat.SignatureBytes);
        target.Clear();
        signature.CopyTo(target);
    }

    /// <summary>The signature of a replica's vote for this digest, if that vote exists and was signed.</summary>
    public bool TryGetSignature(ReplicaId replica, in Digest digest, out ReadOnlySpan<byte> signature)
    {
        signature = _signatures.AsSpan(replica.Value * MessageFormat.SignatureBytes, MessageFormat.SignatureBytes);
        return Has(replica) && _digests[replica.Value] == digest && signature.ContainsAnyExcept((byte)0);
    }

    /// <summary>How many replicas, other than those in the mask, voted for this digest.</summary>
    public int Count(in Digest digest, ulong except = 0)
    {
        int count = 0;
        for (ulong rest = _received & ~except; rest != 0; rest &= rest - 1)
        {
            count += _digests[BitOperations.TrailingZeroCount(rest)] == digest ? 1 : 0;
        }
        return count;
    }

    /// <summary>The digest that at least <paramref name="count"/> replicas voted for.</summary>
    public bool TryFind(int count, out Digest digest)
    {
        for (ulong rest = _received; rest != 0; rest &= rest - 1)
        {
            digest = _digests[BitOperations.TrailingZeroCount(rest)];
            if (Count(digest) >= count)
            {
                return true;
            }
        }
        digest = default;
        return false;
    }

    /// <summary>Whether <paramref name="quorum"/> replicas agree on a digest other than this one.</summary>
    public bool HasOther(in Digest digest, int quorum)
    {
        for (ulong rest = _received; rest != 0; rest &= rest - 1)
        {
            ref readonly Digest candidate = ref _digests[BitOperations.TrailingZeroCount(rest)];
            if (candidate != digest && Count(candidate) >= quorum)
            {
                return true;
            }
        }
        return false;
    }

    internal bool Has(ReplicaId replica, in Digest digest) => Has(replica) && _digests[replica.Value] == digest;

    internal bool Contradicts(ReplicaId replica, in Digest digest) => Has(replica) && _digests[replica.Value] != digest;

    /// <summary>The replicas that have voted for another digest, one bit for each.</summary>
    internal ulong Dissenters(in Digest digest)
    {
        ulong replicas = 0;
        for (ulong rest = _received; rest != 0; rest &= rest - 1)
        {
            replicas |= _digests[BitOperations.TrailingZeroCount(rest)] != digest ? rest & (0 - rest) : 0;
        }
        return replicas;
    }

    public bool Any => _received != 0;

    public void Clear() => _received = 0;

    /// <summary>Discards the votes of all other replicas.</summary>
    public void KeepOnly(ReplicaId replica) => _received &= 1UL << replica.Value;
}
