using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsDrive.Protocol;

namespace BfsDrive.Encryption;

/// <summary>
/// The keys of an encrypted directory, wrapped for its clients and its recovery key (docs/internals/encryption.md, "The
/// keyring"). Immutable.
/// </summary>
internal sealed class Keyring
{
    private readonly byte[] _bytes;

    private Keyring(byte[] bytes) => _bytes = bytes;

    public ReadOnlySpan<byte> Bytes => _bytes;

    public KeyringLayout Layout => new(_bytes);

    public bool IsFull => Layout.Keys + Layout.Grants == KeyringLayout.MaxEntries;

    private static ReadOnlySpan<byte> Associated => "key"u8;

    private static ReadOnlySpan<byte> Agreement => "agreement"u8;

    /// <returns>Null if it is malformed. Only opening it shows whether it is authentic.</returns>
    public static Keyring? Parse(ReadOnlySpan<byte> bytes) =>
        new KeyringLayout(bytes).IsWellFormed ? new Keyring(bytes.ToArray()) : null;

    public static byte[] FingerprintOf(ReadOnlySpan<byte> publicKey) =>
        SHA256.HashData(publicKey)[..KeyringLayout.FingerprintBytes];

    /// <param name="clients">Their public keys, which must be valid, as in the other methods.</param>
    public static Keyring Create(DirectoryKey first, ReadOnlySpan<byte> recoveryPublicKey,
        IEnumerable<byte[]> clients) =>
        Build(first, serial: 1, history: recoveryPublicKey, recoveryPublicKey, keptGrants: [], clients);

    public bool Grants(ReadOnlySpan<byte> publicKey) => Layout.Find(FingerprintOf(publicKey)) >= 0;

    public Keyring WithGrant(KeyChain keys, byte[] client) =>
        Build(keys.Newest, Layout.Serial + 1, Layout.History, Layout.RecoveryPublicKey, Layout.AllGrants, [client]);

    /// <summary>Adds a key, which only these clients and the recovery key get.</summary>
    /// <param name="recoveryPublicKey">Replaces the recovery key, unless it is null.</param>
    public Keyring WithKey(KeyChain keys, DirectoryKey next, IEnumerable<byte[]> clients,
        byte[]? recoveryPublicKey = null) =>
        Build(next, Layout.Serial + 1, [.. Layout.History, .. Wrap(CipherOfPrevious(next), keys.Newest)],
            recoveryPublicKey ?? Layout.RecoveryPublicKey, keptGrants: [], clients);

    /// <summary>The arguments of SetKeyring that follow the root's handle.</summary>
    /// <param name="present">The newest key of the keyring that this replaces; for a new root, its first key.</param>
    public byte[] ToArguments(FileHandle root, in EncryptionMark mark, DirectoryKey present) =>
        [.. mark.ToArchive(), .. _bytes, .. KeyDerivation.Sign(present.Secret, Agreement, Layout.SignedFor(root))];

    /// <returns>Null unless the client has a grant, and the keyring is authentic and belongs to this root.</returns>
    public KeyChain? Open(in EncryptionMark root, ReadOnlySpan<byte> publicKey, ISigner client) =>
        Layout.Find(FingerprintOf(publicKey)) is >= 0 and var grant
            ? Open(root, publicKey, client, Layout.Wrapped(grant)) : null;

    /// <returns>Null also if it is another directory's recovery key.</returns>
    public KeyChain? Open(in EncryptionMark root, RecoveryKey recovery)
    {
        using KeySigner pair = recovery.CreatePair();
        return Open(root, pair.PublicKey, pair, Layout.WrappedForRecovery);
    }

    /// <summary>True if the MAC verifies under the newest of these keys, which revoked clients lack.</summary>
    public bool IsAuthentic(KeyChain keys) => keys.Count == Layout.Keys
        && CryptographicOperations.FixedTimeEquals(MacOf(keys.Newest, Layout.Authenticated), Layout.Mac);

    private static Keyring Build(DirectoryKey newest, uint serial, ReadOnlySpan<byte> history,
        ReadOnlySpan<byte> recovery, ReadOnlySpan<byte> keptGrants, IEnumerable<byte[]> clients)
    {
        using KeySigner agreement = KeyDerivation.Pair(newest.Secret, Agreement);
        ReadOnlySpan<byte> laterRecovery = history.StartsWith(recovery) ? [] : recovery;
        byte format = laterRecovery.IsEmpty ? KeyringLayout.Format : KeyringLayout.FormatWithLaterRecovery;
        byte[] grants = [.. keptGrants, .. clients.SelectMany(client => FingerprintOf(client).Concat(WrapFor(client)))];
        byte[] authenticated =
        [
            format, (byte)newest.Number, (byte)(grants.Length / KeyringLayout.GrantBytes), 0,
            .. BitConverter.GetBytes(serial), .. history, .. laterRecovery, .. agreement.PublicKey,
            .. WrapFor(recovery), .. grants,
        ];
        return new Keyring([.. authenticated, .. MacOf(newest, authenticated)]);

        byte[] WrapFor(ReadOnlySpan<byte> recipient) => Wrap(
            CipherOfGrant(agreement, recipient, agreement.PublicKey, recipient)
                ?? throw new CryptographicException("the public key is not a point of P-256"), newest);
    }

    private static byte[] MacOf(DirectoryKey key, ReadOnlySpan<byte> authenticated) =>
        HMACSHA256.HashData(key.Derive("keyring"u8, 32), authenticated);

    private static AesSiv CipherOfPrevious(DirectoryKey key) => new(key.Derive("previous"u8, AesSiv.KeyBytes));

    /// <param name="own">Has the private half of one of the two keys; the peer is the other.</param>
    private static AesSiv? CipherOfGrant(ISigner own, ReadOnlySpan<byte> peer, ReadOnlySpan<byte> agreement,
        ReadOnlySpan<byte> recipient)
    {
        byte[] shared = new byte[32];
        return !own.TryAgree(peer, shared) ? null : new AesSiv(HKDF.DeriveKey(HashAlgorithmName.SHA256, shared,
            AesSiv.KeyBytes, info: [.. "bfs grant"u8, 0, .. agreement, .. recipient]));
    }

    private static byte[] Wrap(AesSiv cipher, DirectoryKey key)
    {
        byte[] wrapped = new byte[KeyringLayout.WrappedBytes];
        cipher.Encrypt(Associated, key.Secret, wrapped);
        return wrapped;
    }

    private static DirectoryKey? Unwrap(AesSiv? cipher, ReadOnlySpan<byte> wrapped, int number)
    {
        byte[] secret = new byte[DirectoryKey.SecretBytes];
        return cipher?.TryDecrypt(Associated, wrapped, secret) == true ? new DirectoryKey(number, secret) : null;
    }

    /// <summary>
    /// Anybody can wrap a key for a client. Only the chain back to key 1 shows that it is the root's.
    /// </summary>
    private KeyChain? Open(in EncryptionMark root, ReadOnlySpan<byte> publicKey, ISigner own,
        ReadOnlySpan<byte> wrapped)
    {
        KeyringLayout layout = Layout;
        var keys = new DirectoryKey[layout.Keys];
        DirectoryKey? key = Unwrap(CipherOfGrant(own, layout.AgreementPublicKey, layout.AgreementPublicKey, publicKey),
            wrapped, layout.Keys);
        while (key is { Number: > 1 })
        {
            keys[key.Number - 1] = key;
            key = Unwrap(CipherOfPrevious(key), layout.WrappedBefore(key.Number), key.Number - 1);
        }
        if (key is null || !key.RootMark(layout.FirstRecoveryPublicKey).IsAlike(root))
        {
            return null;
        }
        keys[0] = key;
        KeyChain chain = new(keys);
        return IsAuthentic(chain) ? chain : null;
    }
}
