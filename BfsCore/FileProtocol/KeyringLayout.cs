using System.Buffers.Binary;

namespace BfsCore.FileProtocol;

/// <summary>
/// The fields of a keyring, which needs no key to read (docs/internals/encryption.md, "The keyring").
/// </summary>
/// <param name="bytes">Only <see cref="IsWellFormed"/> takes any bytes.</param>
internal readonly ref struct KeyringLayout(ReadOnlySpan<byte> bytes)
{
    public const byte Format = 1;
    public const int HeaderBytes = 8;
    public const int PointBytes = 65;
    public const int WrappedBytes = 48;
    public const int FingerprintBytes = 16;
    public const int GrantBytes = FingerprintBytes + WrappedBytes;
    public const int MacBytes = 32;

    /// <summary>
    /// Keys and grants together, so that a keyring fits the block of extended attributes. A revocation replaces a grant
    /// by a key, and so always fits.
    /// </summary>
    public const int MaxEntries = 57;

    private readonly ReadOnlySpan<byte> _bytes = bytes;

    /// <summary>The extended attribute of the root that holds it. No listing shows it.</summary>
    public static ReadOnlySpan<byte> AttributeName => "system.bfs.keyring"u8;

    public bool IsWellFormed => _bytes.Length > HeaderBytes && _bytes[0] == Format && _bytes[3] == 0 && Keys > 0
        && Keys + Grants <= MaxEntries && _bytes.Length == SizeOf(Keys, Grants);

    public int Keys => _bytes[1];

    public int Grants => _bytes[2];

    public uint Serial => BinaryPrimitives.ReadUInt32LittleEndian(_bytes[4..]);

    /// <summary>The recovery key's public key and the wrapped earlier keys, to which changes may only append.</summary>
    public ReadOnlySpan<byte> History => _bytes[HeaderBytes..AgreementAt];

    public ReadOnlySpan<byte> RecoveryPublicKey => History[..PointBytes];

    public ReadOnlySpan<byte> AgreementPublicKey => _bytes.Slice(AgreementAt, PointBytes);

    public ReadOnlySpan<byte> WrappedForRecovery => _bytes.Slice(AgreementAt + PointBytes, WrappedBytes);

    public ReadOnlySpan<byte> AllGrants => _bytes[(AgreementAt + PointBytes + WrappedBytes)..^MacBytes];

    public ReadOnlySpan<byte> Authenticated => _bytes[..^MacBytes];

    public ReadOnlySpan<byte> Mac => _bytes[^MacBytes..];

    private int AgreementAt => HeaderBytes + PointBytes + ((Keys - 1) * WrappedBytes);

    public static int SizeOf(int keys, int grants) =>
        HeaderBytes + (2 * PointBytes) + (keys * WrappedBytes) + (grants * GrantBytes) + MacBytes;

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
}
