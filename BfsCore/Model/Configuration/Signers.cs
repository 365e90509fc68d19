using BfsCore.Crypto;

namespace BfsCore.Model.Configuration;

/// <summary>A signature of a change.</summary>
/// <param name="Signer">An index into <see cref="Signers.Keys"/>.</param>
internal sealed record ChangeSignature(int Signer, ReadOnlyMemory<byte> Bytes);

/// <summary>Who may sign a change, and how many of them must.</summary>
internal sealed record Signers(IReadOnlyList<Administrator> Keys, int Needed)
{
    public static Signers Nobody { get; } = new([], 1);

    public bool Includes(ReadOnlySpan<byte> publicKey) => IndexOf(publicKey) >= 0;

    /// <returns>The first place of this key; negative if it has none.</returns>
    public int IndexOf(ReadOnlySpan<byte> publicKey)
    {
        for (int i = 0; i < Keys.Count; i++)
        {
            if (Keys[i].PublicKey.Span.SequenceEqual(publicKey))
            {
                return i;
            }
        }
        return -1;
    }

    /// <summary>Those whose signatures of the change are valid.</summary>
    public IReadOnlyList<Administrator> WhoSigned(MemberChange change) =>
        [.. Valid(change).Select(s => Keys[s.Signer])];

    /// <summary>How many valid signatures the change lacks.</summary>
    public int Missing(MemberChange change) => Math.Max(0, Needed - Valid(change).Count());

    /// <summary>Whether there are enough signatures, and all are valid. Stops at the first that is not.</summary>
    public bool Authorize(MemberChange change) => change.Signatures.Count >= Needed && AreAllValid(change);

    public bool AreAllValid(MemberChange change)
    {
        byte[] statement = ChangeEncoding.Statement(change);
        return change.Signatures.All(signature => IsValid(signature, statement));
    }

    public IEnumerable<ChangeSignature> Valid(MemberChange change)
    {
        byte[] statement = ChangeEncoding.Statement(change);
        return change.Signatures.Where(signature => IsValid(signature, statement));
    }

    /// <summary>A key that is listed twice, as two replicas' may be, counts in its first place only.</summary>
    private bool IsValid(ChangeSignature signature, byte[] statement) => signature.Signer < Keys.Count
        && IndexOf(Keys[signature.Signer].PublicKey.Span) == signature.Signer
        && PublicKeys.Verify(Keys[signature.Signer].PublicKey.Span, statement, signature.Bytes.Span);
}
