using System.Buffers.Binary;

namespace BfsDrive.Protocol;

/// <summary>
/// The fields of a keyring, which needs no key to read (docs/internals/encryption.md, "The keyring").
/// </summary>
/// <param name="bytes">Only <see cref="IsWellFormed"/> takes any bytes.</param>
internal readonly ref struct KeyringLayout(ReadOnlySpan<byte> bytes)
{
    public const byte Format = 1;

    /// <summary>The format of a keyring whose recovery key was replaced. The new one follows the history.</summary>
    public const byte FormatWithLaterRecovery = 2;

    public const int HeaderBytes = 8;
    public const int PointBytes = 65;
    public const int WrappedBytes = 48;
    public const int FingerprintBytes = 16;
    public const int GrantBytes = FingerprintBytes + WrappedBytes;
    public const int MacBytes = 32;
    public const int SignatureBytes = 64;

    /// <summary>
    /// Keys and grants together, so that a keyring fits the block of extended attributes. A revocation replaces a grant
    /// by a key, and so always fits.
    /// </summary>
    public const int MaxEntries = 57;

    private readonly ReadOnlySpan<byte> _bytes = bytes;

    /// <summary>The extended attribute of the root that holds it. No listing shows it.</summary>
    public static ReadOnlySpan<byte> AttributeName => "system.bfs.keyring"u8;

    public ReadOnlySpan<byte> Bytes => _bytes;

    public bool IsWellFormed => _bytes.Length > HeaderBytes && _bytes[0] is Format or FormatWithLaterRecovery
        && _bytes[3] == 0 && Keys > 0 && Keys + Grants <= MaxEntries
        && _bytes.Length == AgreementAt + PointBytes + WrappedBytes + (Grants * GrantBytes) + MacBytes;

    public bool HasLaterRecovery => _bytes[0] == FormatWithLaterRecovery;

    public int Keys => _bytes[1];

    public int Grants => _bytes[2];

    public uint Serial => BinaryPrimitives.ReadUInt32LittleEndian(_bytes[4..]);

    /// <summary>The first recovery key's public key and the wrapped earlier keys. Changes only append to it.</summary>
    public ReadOnlySpan<byte> History => HistoryOf(Keys);

    /// <summary>A part of the root's identity.</summary>
    public ReadOnlySpan<byte> FirstRecoveryPublicKey => History[..PointBytes];

    public ReadOnlySpan<byte> RecoveryPublicKey =>
        HasLaterRecovery ? _bytes.Slice(HeaderBytes + History.Length, PointBytes) : FirstRecoveryPublicKey;

    /// <summary>Its private half derives from the newest key. It wraps that key, and signs the next keyring.</summary>
    public ReadOnlySpan<byte> AgreementPublicKey => _bytes.Slice(AgreementAt, PointBytes);

    public ReadOnlySpan<byte> WrappedForRecovery => _bytes.Slice(AgreementAt + PointBytes, WrappedBytes);

    public ReadOnlySpan<byte> AllGrants => _bytes[(AgreementAt + PointBytes + WrappedBytes)..^MacBytes];

    public ReadOnlySpan<byte> Authenticated => _bytes[..^MacBytes];

    public ReadOnlySpan<byte> Mac => _bytes[^MacBytes..];

    private int AgreementAt => HeaderBytes + HistoryBytes(Keys) + (HasLaterRecovery ? PointBytes : 0);

    /// <summary>What a holder of the key signs in order to give this keyring to a directory.</summary>
    public byte[] SignedFor(FileHandle root) =>
        [.. "bfs keyring"u8, 0, .. BitConverter.GetBytes(root.Packed), .. _bytes];

    /// <summary>The history as it was when the keyring had this many keys.</summary>
    public ReadOnlySpan<byte> HistoryOf(int keys) => _bytes.Slice(HeaderBytes, HistoryBytes(keys));

    /// <summary>The key before this one, wrapped under it.</summary>
    public ReadOnlySpan<byte> WrappedBefore(int key) =>
        History.Slice(PointBytes + ((key - 2) * WrappedBytes), WrappedBytes);

    public ReadOnlySpan<byte> Fingerprint(int grant) => AllGrants.Slice(grant * GrantBytes, FingerprintBytes);

    public ReadOnlySpan<byte> Wrapped(int grant) =>
        AllGrants.Slice((grant * GrantBytes) + FingerprintBytes, WrappedBytes);

    /// <returns>The index of the grant; -1 if there is none.</returns>
    public int Find(ReadOnlySpan<byte> fingerprint)
    {
        for (int grant = 0; grant < Grants; grant++)
        {
            if (Fingerprint(grant).SequenceEqual(fingerprint))
            {
                return grant;
            }
        }
        return -1;
    }

    /// <summary>Whether it may replace another keyring, or a missing one.</summary>
    public bool Continues(KeyringLayout earlier) => !earlier.IsWellFormed || History.StartsWith(earlier.History);

    private static int HistoryBytes(int keys) => PointBytes + ((keys - 1) * WrappedBytes);
}
