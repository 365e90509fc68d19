using System.Collections.Concurrent;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>
/// A <see cref="KeyExchange"/> without its slow steps. Session keys are wrapped with a hash of the receiver's public
/// key instead of by ECDH. Signatures are real, but those that are known to be right are not verified.
/// </summary>
/// <param name="signed">Names each signature that was made in the cluster, with its key and its message.</param>
internal sealed class QuickKeyExchange(ClusterConfig config, KeySigner signer,
    ConcurrentDictionary<Digest, bool> signed) : IKeyExchange
{
    private readonly Dictionary<int, ReadOnlyMemory<byte>> _keys = new([
        .. config.Replicas.Select(r => KeyValuePair.Create(r.Id.Value, r.PublicKey)),
        .. config.Clients.Select(c => KeyValuePair.Create(c.Id.Value, c.PublicKey))]);

    public ulong NextCounter() => signer.NextCounter();

    public int Create(Span<byte> buffer, int principal, ulong counter, ulong session, ReadOnlySpan<byte> keys)
    {
        int size = NewKey.WriteHeader(buffer, config.N, principal, counter, session, signer.PublicKey);
        for (int j = 0; j < config.N; j++)
        {
            byte[] wrapped = Pad(_keys[j].Span, principal, counter);
            Xor(wrapped, keys.Slice(j * MacKey.KeyBytes, MacKey.KeyBytes));
            wrapped.CopyTo(buffer[(NewKey.HeaderBytes + (j * NewKey.WrappedKeyBytes))..]);
        }
        Sign(principal, buffer[..(size - NewKey.SignatureBytes)], buffer[(size - NewKey.SignatureBytes)..size]);
        return size;
    }

    public bool TryOpen(in NewKey message, ReplicaId self, Span<byte> key)
    {
        byte[] opened = Pad(signer.PublicKey, message.Principal, message.Counter);
        Xor(opened, message.WrappedKey(self));
        opened.AsSpan(0, MacKey.KeyBytes).CopyTo(key);
        // The rest of the pad cancels out only if the key was wrapped for this receiver.
        return !opened.AsSpan(MacKey.KeyBytes).ContainsAnyExcept((byte)0)
            && Verify(message.Principal, message.Signed, message.Signature);
    }

    public void Sign(int self, ReadOnlySpan<byte> header, Span<byte> signature)
    {
        signer.Sign(header, signature);
        signed[NameOf(signer.PublicKey, header, signature[..NewKey.SignatureBytes])] = true;
    }

    public bool Verify(int principal, ReadOnlySpan<byte> header, ReadOnlySpan<byte> signature) =>
        Verify(principal, _keys.GetValueOrDefault(principal).Span, header, signature);

    public bool Verify(int principal, ReadOnlySpan<byte> publicKey, ReadOnlySpan<byte> header,
        ReadOnlySpan<byte> signature) =>
        signed.ContainsKey(NameOf(publicKey, header, signature)) || PublicKeys.Verify(publicKey, header, signature);

    public void Replace(int principal, ReadOnlyMemory<byte> publicKey) => _keys[principal] = publicKey;

    private static Digest NameOf(ReadOnlySpan<byte> key, ReadOnlySpan<byte> header, ReadOnlySpan<byte> signature) =>
        Digest.Read(SHA256.HashData([.. key, .. header, .. signature]));

    private static byte[] Pad(ReadOnlySpan<byte> receiverKey, int sender, ulong counter) =>
        SHA256.HashData([.. receiverKey, .. BitConverter.GetBytes(sender), .. BitConverter.GetBytes(counter)]);

    private static void Xor(Span<byte> target, ReadOnlySpan<byte> bytes)
    {
        for (int i = 0; i < bytes.Length; i++)
        {
            target[i] ^= bytes[i];
        }
    }
}
