namespace BfsCore;

/// <summary>
/// Public-key work of NEW-KEY messages (§4.3.1), of signed requests (§3.2.2) and of BFT-PK (§2.3):
/// <see cref="Crypto.KeyExchange"/> in a process, a fast deterministic stand-in in the simulator.
/// </summary>
public interface IKeyExchange
{
    /// <summary>As <see cref="ISigner.NextCounter"/>.</summary>
    ulong NextCounter();

    /// <summary>
    /// Writes and signs a NEW-KEY with <paramref name="keys"/> (n × 16 bytes; the entry of the sender itself is
    /// unused).
    /// </summary>
    /// <returns>Its size in bytes.</returns>
    int Create(Span<byte> buffer, int principal, ulong counter, ulong session, ReadOnlySpan<byte> keys);

    /// <summary>Checks the signature and unwraps the key (16 bytes) that is meant for this replica.</summary>
    bool TryOpen(in Messages.NewKey message, ReplicaId self, Span<byte> key);

    /// <summary>
    /// Signs the header of a message of this principal: a request (§3.2.2), or in BFT-PK any message (64 bytes).
    /// </summary>
    /// <param name="self">A replica's index or a client's identifier.</param>
    void Sign(int self, ReadOnlySpan<byte> header, Span<byte> signature);

    /// <summary>Checks a principal's signature of a header. Any bytes are allowed.</summary>
    bool Verify(int principal, ReadOnlySpan<byte> header, ReadOnlySpan<byte> signature);

    /// <summary>
    /// Checks a signature against a given key. Execution uses the key in the replicated state, not the current one.
    /// </summary>
    bool Verify(int principal, ReadOnlySpan<byte> publicKey, ReadOnlySpan<byte> header, ReadOnlySpan<byte> signature) =>
        Crypto.PublicKeys.Verify(publicKey, header, signature);

    /// <summary>Replaces a principal's long-term key; the previous one becomes invalid.</summary>
    void Replace(int principal, ReadOnlyMemory<byte> publicKey) =>
        throw new NotSupportedException("the members of this cluster never change");
}
